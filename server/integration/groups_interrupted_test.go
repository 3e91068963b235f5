//go:build integration

package integration

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/state/route"
)

// seated is a raw client's stream at a lock or in a group.
type seated struct {
	perdurepb.Messages_JoinClient
	cancel context.CancelFunc
	place  *perdurepb.Place
}

// sit opens a stream, and waits for its place. Without a lease in m, the lease outlasts the test.
func (n *node) sit(m *perdurepb.JoinRequest) (x seated, err error) {
	ctx, cancel := context.WithCancel(n.ctx())
	n.t.Cleanup(cancel)
	x.cancel, m.Endpoint = cancel, cmp.Or(m.Endpoint, "flights")
	if m.LeaseMs == 0 {
		m.LeaseMs = maxLease
	}
	if x.Messages_JoinClient, err = n.messages.Join(ctx); err != nil {
		return x, err
	}
	_ = x.Send(m) // Recv has the reason if it fails
	return x, x.next()
}

func (n *node) mustSit(m *perdurepb.JoinRequest) seated {
	n.t.Helper()
	x, err := n.sit(m)
	if err != nil {
		n.t.Fatal(err)
	}
	return x
}

// next waits for the next place.
func (x *seated) next() error {
	for {
		r, err := x.Recv()
		if err != nil {
			return err
		}
		if r.Place != nil {
			x.place = r.Place
			return nil
		}
	}
}

// joins returns the open streams of groups and locks, also those that the server relays.
func (n *node) joins() []guard.Stream {
	return slices.DeleteFunc(n.Guard.Streams(), func(c guard.Stream) bool { return !strings.HasSuffix(c.Method, "/Join") })
}

func (n *node) endJoins(why perdurepb.Reason) {
	for _, c := range n.joins() {
		c.End(fault.Newf(why, "the test ends the stream"))
	}
}

// A lock and a place in a group outlast a stream that a server has interrupted. They end with a
// stream that the client has broken, or may not open again.
func TestSeatAfterTheEndOfItsStream(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSeatAfterTheEndOfItsStream)
}

func testSeatAfterTheEndOfItsStream(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	lead := leader(t, nodes)
	relay := nodes[(slices.Index(nodes, lead)+1)%3]
	cut := func(seated) {
		networkOf(t).Set(testnet.OneWay(relay.config.Name, lead.config.Name), testnet.Link{Cut: true})
		networkOf(t).Heal()
	}
	by := func(n *node, why perdurepb.Reason) func(seated) { return func(seated) { n.endJoins(why) } }
	broken := func(x seated) { x.cancel() }
	for i, tc := range []struct {
		what          string
		relayed, kept bool
		end           func(seated)
	}{
		{"credentials expire", false, true, by(lead, perdurepb.Reason_REASON_UNAUTHENTICATED)},
		{"the permission ends", false, false, by(lead, perdurepb.Reason_REASON_PERMISSION_DENIED)},
		{"an operator disconnects", false, false, by(lead, perdurepb.Reason_REASON_DISCONNECTED)},
		{"the client dies", false, false, broken},
		{"credentials expire", true, true, by(relay, perdurepb.Reason_REASON_UNAUTHENTICATED)},
		{"the permission ends", true, false, by(lead, perdurepb.Reason_REASON_PERMISSION_DENIED)},
		{"the client dies", true, false, broken},
		{"the relay is lost", true, true, cut},
		{"the relay stops", true, true, func(seated) { relay.stop() }},
	} {
		for _, lock := range []bool{true, false} {
			at := lead
			if tc.relayed && relay.Process.Stopping() {
				continue
			} else if tc.relayed {
				at = relay.through(lead)
				relay.until("it reaches the leader", func() bool {
					r, err := perdurepb.NewRelayClient(relay.conn).Reach(relay.ctx(), &perdurepb.ReachRequest{Address: lead.ClientAddr()})
					return err == nil && r.Reached
				})
			}
			name := string(rune('a' + i))
			first := at.mustSit(&perdurepb.JoinRequest{Lock: lock, Name: name, Member: 1, Stream: 1})
			tc.end(first)
			lead.until("the stream has ended", func() bool { return len(lead.joins()) == 0 })
			again, err := lead.sit(&perdurepb.JoinRequest{Lock: lock, Name: name, Member: 1, Stream: 2, Resume: true})
			if kept := err == nil && again.place.Token == first.place.Token; kept != tc.kept {
				t.Errorf("%s (relayed: %v, lock: %v): the seat is kept: %v (%v)", tc.what, tc.relayed, lock, kept, err)
			}
			again.cancel()
			lead.until("the second stream has ended", func() bool { return len(lead.joins()) == 0 })
		}
	}
}

// The lock of an interrupted client that does not return passes on after the lease.
func TestKeptSeatEnds(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testKeptSeatEnds)
}

func testKeptSeatEnds(t *testing.T) {
	n := start(t, testRealm)
	n.mustSit(&perdurepb.JoinRequest{Lock: true, Name: "L", Member: 1, Stream: 1, LeaseMs: 1000})
	n.endJoins(perdurepb.Reason_REASON_UNAUTHENTICATED)
	next := n.mustSit(&perdurepb.JoinRequest{Lock: true, Name: "L", Member: 2, Stream: 1})
	for next.place.Ordinal != 1 {
		if err := next.next(); err != nil {
			t.Fatal(err)
		}
	}
}

// A client may give up a stream on which it resumes, because the answer is late. It keeps its lock.
// After its first heartbeat, the end of the stream frees the lock.
func TestSeatOfAnImpatientClient(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSeatOfAnImpatientClient)
}

func testSeatOfAnImpatientClient(t *testing.T) {
	n := start(t, testRealm)
	resume := func(stream uint64) (seated, error) {
		n.until("the last stream has ended", func() bool { return len(n.joins()) == 0 })
		return n.sit(&perdurepb.JoinRequest{Lock: true, Name: "L", Member: 1, Stream: stream, Resume: true})
	}
	n.mustSit(&perdurepb.JoinRequest{Lock: true, Name: "L", Member: 1, Stream: 1})
	n.endJoins(perdurepb.Reason_REASON_UNAUTHENTICATED)
	x, err := resume(2)
	if err != nil {
		t.Fatal(err)
	}
	x.cancel()
	if x, err = resume(3); err != nil {
		t.Fatal(err)
	}
	if err := x.Send(&perdurepb.JoinRequest{}); err != nil {
		t.Fatal(err)
	}
	if err := x.CloseSend(); err != nil {
		t.Fatal(err)
	}
	_, err = resume(4)
	wantReason(t, err, perdurepb.Reason_REASON_FENCED)
}

// A leader without a majority sends no heartbeats, because they tell the client that it has its lock.
func TestNoHeartbeatsWithoutAMajority(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNoHeartbeatsWithoutAMajority)
}

func testNoHeartbeatsWithoutAMajority(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	lead := leader(t, nodes)
	var target *route.Target
	lead.until("it serves the endpoint", func() bool {
		var err error
		target, err = lead.Finder.StreamTarget("flights", 0)
		return err == nil
	})
	for _, n := range nodes {
		if n != lead {
			n.stop()
		}
	}
	if target.StillLeads(t.Context(), time.Nanosecond) {
		t.Error("the leader would send a heartbeat")
	}
}
