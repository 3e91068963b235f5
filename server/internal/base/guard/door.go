package guard

import (
	"context"
	"net/netip"
	"strings"

	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/proxies"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// This file has what the server decides from the headers of a call, before it reads a request.

// tap finds the caller behind a trusted proxy. It refuses a call whose headers are too large. gRPC's own limit is higher, because gRPC gives no reason.
func (gd *Guard) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	if p, ok := grpcpeer.FromContext(ctx); ok && len(gd.Proxies) > 0 {
		ctx = gd.Proxies.Mark(ctx, p.Addr.String(), p.LocalAddr, info.Header["x-forwarded-for"])
	}
	n := 0
	for name, values := range info.Header {
		for _, v := range values {
			n += len(name) + len(v) + 32 // as HTTP/2 counts
		}
	}
	if n <= streaming.MaxHeaderList {
		return gd.Meter.Tap(ctx, info)
	}
	if given := info.Header["authorization"]; len(given) > 0 && len(given[0]) > n/2 {
		return ctx, fault.Newf(perdurepb.Reason_REASON_UNAUTHENTICATED,
			"the credentials have %d bytes, and all headers of a call may have %d; have the issuer put fewer groups or claims into the token", len(given[0]), streaming.MaxHeaderList)
	}
	return ctx, invalidRequest("the headers of the call have %d bytes, and the limit is %d; send less metadata", n, streaming.MaxHeaderList)
}

// enter returns the reader for the requests of a call, or why the server reads none.
func (c *caller) enter(ctx context.Context) (*requests, error) {
	m, ok := methodNamed(c.method)
	if !ok {
		return nil, fault.UnknownMethod(c.method)
	}
	in, err := c.guard.requestsOf(ctx, m.sizes)
	if err != nil {
		return nil, err
	}
	c.rule, in.from = m.rule, c
	if m.rule != nil {
		return in, in.held.Admit(func() error {
			err := c.admit(ctx)
			if err == nil {
				in.held.SetUser(c.principal().Name)
			}
			return err
		})
	}
	if !in.held.Public() {
		return nil, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the connection has too many health calls at a time; end some")
	}
	in.timeout = streaming.ConnectionTimeout
	return in, nil
}

// admit returns nil if the client is a user of the realm, or if the realm is open to everyone.
func (c *caller) admit(ctx context.Context) error {
	// The view comes first: without it, identify does not look at credentials.
	if err := c.guard.Closed(is(strings.TrimPrefix(c.method, perdurepb.RelayedPrefix), diagnosis) && ownMachine(ctx)); err != nil && !c.guard.helpsSetup(ctx) {
		return err
	}
	if err := c.identify(ctx); err != nil {
		return err
	}
	return c.guard.PermitUser(c.principal())
}

// Closed returns an error while the server does not know its realm, and so does not know who may do
// what, or while the realm is being set up. The exception is a diagnosis for its own machine.
func (gd *Guard) Closed(ownDiagnosis bool) error {
	if ownDiagnosis {
		return nil
	}
	if err := gd.Realm.Forming(); err != nil {
		return err
	}
	return gd.SettingUp()
}

// ownMachine reports whether the client of a call runs on the machine of this server: it connects from
// a loopback address, or from the address to which it connects. A call that another server relays never does,
// nor one that a trusted proxy has forwarded.
func ownMachine(ctx context.Context) bool {
	p, ok := grpcpeer.FromContext(ctx)
	_, forwarded := proxies.Of(ctx)
	if _, relayed := relayedBy(ctx); relayed || forwarded || !ok {
		return false
	}
	from, err := netip.ParseAddrPort(p.Addr.String())
	if err != nil {
		return false
	}
	if from.Addr().IsLoopback() {
		return true
	}
	if p.LocalAddr == nil {
		return false
	}
	to, err := netip.ParseAddrPort(p.LocalAddr.String())
	return err == nil && to.Addr() == from.Addr()
}
