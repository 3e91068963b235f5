package peers

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
)

// Peers are the other servers. Its methods may be called concurrently.
type Peers struct {
	// Open sets these.
	Host      *cluster.Host // runs the groups of this server
	Transport *peer.Transport

	Announced *Announced
	Shortages Shortages
	// View returns the newest view of the realm, or nil. The part that has the views sets it before Open.
	View func() *catalog.View
	// Level is the highest level that this server announces. Only tests change it, before Open.
	Level uint32

	process  *process.Process
	handlers map[uint8]handler
	meeting  process.Busy[uint64]     // servers that are being asked for their features
	far      atomic.Pointer[[]uint64] // see noteSites
}

// New reads what the data directory remembers of other servers. It connects to none.
func New(pr *process.Process, data string) *Peers {
	ps := &Peers{Level: cluster.NewestLevel, process: pr, Announced: openAnnounced(data, pr.Logger), handlers: map[uint8]handler{}}
	ps.View = func() *catalog.View { return nil }
	ps.serveCalls()
	return ps
}

// Open opens the host of the groups, and the transport with the options that complete returns. The transport answers
// nobody before its Serve. onUp runs when a server has connected.
func (ps *Peers) Open(now func() time.Time, onUp func(), complete func(peer.Options) peer.Options) (err error) {
	pr := ps.process
	ps.Host = cluster.OpenHost(cluster.HostOptions{Server: pr.ServerID(), Incarnation: pr.Incarnation, Logger: loglevel.Of(pr.Logger, loglevel.Raft), OnPeerUp: onUp, Now: now})
	ps.Transport, err = peer.New(complete(peer.Options{
		Server: pr.ServerID(), Name: pr.Name, Incarnation: pr.Incarnation, Now: now, Beat: ps.Host.Beat, Logger: pr.PeerLog,
		OnCall: func(ctx context.Context, from peer.PeerIdentity, kind uint8, body []byte) ([]byte, error) {
			pr.PeerLog.Debug("call of a peer", "peer", from.Server, "kind", kind, "bytes", len(body))
			return ps.onCall(context.WithValue(ctx, callerKey{}, from), from.Server, kind, body)
		},
	}))
	if err == nil {
		ps.Host.SetTransport(ps.Transport)
	}
	return err
}

// Close closes what Open has opened. The caller closes all groups first.
func (ps *Peers) Close() (err error) {
	if ps.Transport != nil {
		err = ps.Transport.Close()
	}
	if ps.Host != nil {
		err = errors.Join(err, ps.Host.Close())
	}
	return err
}
