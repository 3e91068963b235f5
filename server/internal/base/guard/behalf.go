package guard

import (
	"context"
	"net"

	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"

	"github.com/perdure/perdure/server/access"
)

// A relaying server says on whose behalf it calls, and so does the admin API.
// Only they can say it: they have a gRPC server of their own here, behind
// the peer listener. The one for clients does not read this metadata.

const (
	relayedPrincipal = "perdure-relay-principal-bin"
	relayedClient    = "perdure-relay-client"
	relayedReserves  = "perdure-relay-gateway"
	relayedRoom      = "perdure-relay-room"
)

// relayedCall says where a call comes from that another server relays.
type relayedCall struct {
	Server    string // that relays it
	Client    string // address from which the client has connected to that server
	Principal string // for whom the client acts, as access.Principal writes it
	Reserves  bool   // that server takes room for the large deliveries of a subscription or take, or relays a watch for a gateway
	Room      string // the bytes that it has reserved for a read; empty if it takes no room for reads
}

type relayedKey struct{}

// relayedBy returns where a relayed call comes from. ok is false for calls of clients that
// are connected to this server.
func relayedBy(ctx context.Context) (c relayedCall, ok bool) {
	c, ok = ctx.Value(relayedKey{}).(relayedCall)
	return c, ok
}

// OnBehalf returns the context of a call to another server, on behalf of the client whose
// call has ctx. Nothing of the client's own metadata is passed on.
func OnBehalf(ctx context.Context) (context.Context, error) {
	c := callerIn(ctx)
	if c == nil {
		return nil, errUnguarded
	}
	return metadata.NewOutgoingContext(ctx, metadata.Pairs(relayedPrincipal, c.principal().String(), relayedClient, addressOf(ctx))), nil
}

// fromServer reports whether another server makes a call of the trusting gRPC server for itself, and not for a client.
func fromServer(ctx context.Context) bool {
	return operatorOf(ctx) == nil && len(metadata.ValueFromIncomingContext(ctx, relayedPrincipal)) == 0
}

// marked adds to a context what the relaying server says of the client.
func marked(ctx context.Context) context.Context {
	if operatorOf(ctx) != nil {
		return ctx
	}
	first := func(key string) string {
		if v := metadata.ValueFromIncomingContext(ctx, key); len(v) > 0 {
			return v[0]
		}
		return ""
	}
	c := relayedCall{Client: first(relayedClient), Principal: first(relayedPrincipal), Reserves: first(relayedReserves) != "", Room: first(relayedRoom)}
	if p, ok := grpcpeer.FromContext(ctx); ok {
		c.Server = p.Addr.String()
	}
	return context.WithValue(ctx, relayedKey{}, c)
}

// operator is the remote address of a connection from Gateway.Dial. No connection from outside the
// process can have an address of this type.
type operator struct {
	who          access.Principal
	disconnected func(why string) // may be nil
}

// Network implements [net.Addr].
func (*operator) Network() string { return "tcp" }

func (o *operator) String() string { return o.who.Address }

// operatorOf returns the user of a call that comes from the admin API, or nil.
func operatorOf(ctx context.Context) *operator {
	remote, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return nil
	}
	o, _ := remote.Addr.(*operator)
	return o
}

// OperatorAddress returns the remote address of a connection within the process, whose calls are those of who.
// disconnected, unless it is nil, learns that an operator has ended or refused a stream, before the client does. It must not block.
func OperatorAddress(who access.Principal, disconnected func(why string)) net.Addr {
	return &operator{who, disconnected}
}
