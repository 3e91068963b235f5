package guard

import (
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/server/meter"
)

// Share says which connections of clients the lean transport serves. grpc-go serves the others.
type Share uint8

// The shares.
const (
	LeanMarked Share = iota // those of clients that ask for it
	LeanNone
	LeanAll // for tests
)

// sorter makes the handshakes of grpc-go's server, and takes the connections of the lean transport away from it.
type sorter struct {
	*meter.Credentials
	share Share
	lean  *lean.Server
}

// ServerHandshake implements [credentials.TransportCredentials]. grpc-go's deadline for a handshake also bounds the greeting.
func (s sorter) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if s.share == LeanNone {
		return s.Credentials.ServerHandshake(raw)
	}
	socket := lean.NewSocket(raw)
	conn, info, err := s.Join(raw, socket)
	if err != nil {
		return nil, nil, err
	}
	greeting, marked, err := lean.ReadGreeting(conn)
	if err != nil {
		_ = conn.Close() // so it leaves the meter
		return nil, nil, err
	}
	if !marked && s.share != LeanAll {
		return lean.Replay(greeting, conn), info, nil
	}
	told := meter.Told{Conn: conn}
	s.lean.Serve(lean.Replay(greeting, told), socket, info, told)
	return nil, nil, credentials.ErrConnDispatched
}

// Clone implements [credentials.TransportCredentials].
func (s sorter) Clone() credentials.TransportCredentials { return s }
