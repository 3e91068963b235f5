//go:build integration

package main

import (
	"context"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/testtier"
)

var memberRounds = flag.Int("member-rounds", 1, "rounds of TestChangesOfMembersEnd")

// threeClasses is a realm whose cluster has three parts. It takes the services.
const threeClasses = `realm: dev
clusters:
  - name: classes
    durability: sync
    services: [%s]
    stores:
      - {name: sync, durables: [{name: d, type: standard}]}
      - {name: async, durability: async, durables: [{name: d, type: standard}]}
      - {name: memory, durability: memory, durables: [{name: d, type: standard}]}
endpoints: [{name: sync, store: sync}, {name: async, store: async}, {name: memory, store: memory}]
`

// A server is replaced, and then a read replica is added. Both changes end in all parts of the
// cluster. The three parts of a server ask for their replicas at the same time, which exposes races.
// In every second round, the old server is dead.
func TestChangesOfMembersEnd(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for round := range *memberRounds {
		t.Run(strconv.Itoa(round+1), func(t *testing.T) { changeMembers(t, round%2 == 1) })
	}
}

func changeMembers(t *testing.T, dead bool) {
	f, c := startServers(t, 5, 0)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	apply := func(services string) {
		if _, err := c.Admin().ApplyRealm(ctx, fmt.Appendf(nil, threeClasses, services), "classes.yaml"); err != nil {
			t.Fatal(err)
		}
	}
	const others = ", {name: m2, server: s2}, {name: m3, server: s3}"
	apply("{name: m1, server: s1}" + others)
	for _, endpoint := range []string{"sync", "async", "memory"} {
		succeed(t, f, "pub", endpoint, "one", "two")
	}
	if dead {
		if err := f.Node("s1").Kill(); err != nil {
			t.Fatal(err)
		}
	}
	var said strings.Builder
	if code := run(ctx, []string{"server", "replace", "s1", "s4", "--connect", f.Connect(), "--timeout", "1m"}, nil, &said, &said, nil); code != cli.ExitOK {
		t.Fatalf("server replace: exit status %d: %s\n%s", code, &said, succeed(t, f, "status"))
	}
	awaitMembers(ctx, t, c, 3)
	apply("{name: m1, server: s4}" + others + ", {name: reader, server: s5, voter: false}")
	awaitMembers(ctx, t, c, 4)
}

// awaitMembers waits until all three parts have so many services, all with the same two messages. A part's second store is the built-in one.
func awaitMembers(ctx context.Context, t *testing.T, c *client.Client, services int) {
	t.Helper()
	var last *client.Status
	for poll := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-poll {
		s, err := c.Admin().Status(ctx)
		if err != nil {
			continue
		}
		last = s
		done := len(s.Clusters) == 3
		for _, part := range s.Clusters {
			done = done && !part.Resizing && len(part.Services) == services && len(part.Stores) == 2 && part.Stores[0].Messages == 2
			for _, svc := range part.Services {
				done = done && svc.Running() && svc.StateHash == part.Services[0].StateHash
			}
		}
		if done {
			return
		}
	}
	t.Fatalf("the parts do not have %d services with their messages: %+v", services, last)
}
