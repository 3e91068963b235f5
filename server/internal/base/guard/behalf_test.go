package guard

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
)

// A relaying server passes on what it knows of the client, and nothing that the client says of
// itself. Only calls that other servers relay have such a mark.
func TestRelayedOnBehalf(t *testing.T) {
	t.Parallel()

	forged := metadata.Pairs(relayedClient, "forged", relayedPrincipal, "forged", "other", "forged")
	client := grpcpeer.NewContext(t.Context(), &grpcpeer.Peer{Addr: address("10.0.0.9:4711")})
	client = metadata.NewOutgoingContext(metadata.NewIncomingContext(client, forged), forged)
	client = context.WithValue(client, callerKey{}, &caller{})
	if c, ok := relayedBy(client); ok {
		t.Errorf("a client passes for a server: %v", c)
	}
	ctx, err := OnBehalf(client)
	if err != nil {
		t.Fatal(err)
	}
	passed, _ := metadata.FromOutgoingContext(ctx)
	if got := fmt.Sprint(passed); strings.Contains(got, "forged") {
		t.Errorf("passed on: %s", got)
	}
	there := grpcpeer.NewContext(t.Context(), &grpcpeer.Peer{Addr: address("s7")})
	passed.Set(relayedPrincipal, "alice")
	c, ok := relayedBy(marked(metadata.NewIncomingContext(there, passed)))
	if want := (relayedCall{Server: "s7", Client: "10.0.0.9:4711", Principal: "alice"}); !ok || c != want {
		t.Errorf("relayed by %+v, want %+v", c, want)
	}
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
