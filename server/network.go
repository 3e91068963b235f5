package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/perdure/perdure/server/internal/inside"

	"github.com/perdure/perdure/server/inproc"
)

// Network is how a server is reached and reaches other servers. A nil function stands
// for plain TCP. Tests supply connections that they can break.
type Network struct {
	// Listen opens the listener that the configuration has at an address.
	Listen func(address string) (net.Listener, error)
	// Dial connects to another server.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Now reads the wall clock that stamps entries, and that the server compares with the clocks of the
	// others. nil is time.Now.
	Now func() time.Time

	// API returns the handler of /api/ on the operators' listener: see package httpapi. Without it,
	// the listener serves only probes and metrics.
	API func(*Gateway) http.Handler
	// Console serves all other paths, to everyone. It needs API.
	Console http.Handler
	// DataAPI opens the gateway that serves Config.ListenHTTP: see package dataapi.
	DataAPI func(*inproc.Host, inproc.Web) inproc.Gateway
	// AMQP opens the gateway that serves Config.ListenAMQP: see package amqp.
	AMQP func(*inproc.Host) inproc.ConnGateway
	// AMQPAPI opens the gateway that serves Config.ListenAMQPAPI, beside the one that AMQP has returned: see package amqpapi.
	AMQPAPI func(*inproc.Host, inproc.ConnGateway, inproc.Web) inproc.Gateway
	// Backups starts the backups to Config.BackupTo.
	Backups func(*inproc.Host, inproc.BackupPlan) inproc.Backups
	// SetUp carries out the settings of a setup. It returns when the realm is set up, or when its context ends.
	SetUp func(context.Context, *inproc.Setup)

	// Tests is for the tests of this module; programs can ignore it.
	Tests inside.Tests
}

func (n Network) credentialsClock() func() time.Time {
	if n.Tests.Now != nil {
		return n.Tests.Now
	}
	return time.Now
}

func (n Network) listen(address string) (net.Listener, error) {
	if n.Listen != nil {
		return n.Listen(address)
	}
	return net.Listen("tcp", address)
}

// Open starts a server. When it returns, the listeners are open; /readyz reports when
// the server is ready. If Open fails, it undoes what it did.
//
// This server speaks only gRPC, and has probes and metrics. Package embedded starts one with all other parts.
func Open(ctx context.Context, config Config, logger *slog.Logger) (*Server, error) {
	return OpenOn(ctx, Network{}, config, logger)
}
