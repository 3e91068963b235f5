//go:build integration

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// setReadOnly makes the realm, a cluster or a store read-only or read-write.
func (n *node) setReadOnly(cluster, store string, readOnly bool) *perdurepb.SetReadOnlyResponse {
	n.t.Helper()
	r, err := n.admin.SetReadOnly(n.ctx(), &perdurepb.SetReadOnlyRequest{Cluster: cluster, Store: store, ReadOnly: readOnly})
	if err != nil {
		n.t.Fatal(err)
	}
	return r
}

// readOnlyNow returns what the status calls read-only.
func (n *node) readOnlyNow() (parts []string) {
	n.t.Helper()
	r, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})
	if err != nil {
		n.t.Fatal(err)
	}
	add := func(name string, r *perdurepb.ReadOnly) {
		if r != nil {
			parts = append(parts, name)
			if r.Why == "" {
				n.t.Errorf("it is not said why %s is read-only", name)
			}
		}
	}
	add("realm", r.ReadOnly)
	for _, c := range r.Clusters {
		add("cluster "+c.Name, c.ReadOnly)
		for _, s := range c.Stores {
			add(s.Name, s.ReadOnly)
		}
	}
	return parts
}

// TestReadOnlyByHand: nothing new comes in, and everything else continues.
func TestReadOnlyByHand(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		cluster, store string
		now            []string
	}{
		{"", "", []string{"realm", "flights", "small", "loose", "perdure.dead-letters.main"}},
		{"main", "", []string{"cluster main", "flights", "small", "loose", "perdure.dead-letters.main"}},
		{"main", "flights", []string{"flights"}},
	} {
		t.Run(tc.cluster+"/"+tc.store, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				n := start(t, testRealm)
				p, loose := n.mustPublisher("flights"), n.mustPublisher("loose")
				p.stored(1, 1, bodies("a", "b"))
				if r := n.setReadOnly(tc.cluster, tc.store, true); r.Until != "" || len(r.Warnings) > 0 {
					t.Errorf("answer %v", r)
				}
				if now := n.readOnlyNow(); !slices.Equal(now, tc.now) {
					t.Errorf("read-only are %q, want %q", now, tc.now)
				}
				e := p.refused(2, 1, bodies("c"), perdurepb.Reason_REASON_READ_ONLY)
				if e.Retryable || !strings.HasPrefix(e.Message, "nothing is published: an operator has made ") || !strings.HasSuffix(e.Message, " ends that") {
					t.Errorf("refused: %v", e)
				}
				if o := p.publish(1, 1, bodies("a", "b")); o.Error != nil || !o.Duplicate {
					t.Errorf("a batch that was stored before: %v", o)
				}
				if tc.store == "" {
					loose.send(0, 0, bodies("gone"))
					wantReason(t, loose.end(), perdurepb.Reason_REASON_READ_ONLY)
					_, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "loose"})
					wantReason(t, err, perdurepb.Reason_REASON_READ_ONLY)
				} else {
					n.mustPublisher("small").stored(1, 1, bodies("another store"))
				}
				_, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "new", Kind: perdurepb.Kind_KIND_SHARED})
				wantReason(t, err, perdurepb.Reason_REASON_READ_ONLY)
				s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"})
				s.receive(2)
				if err := s.settle(&perdurepb.Settle{Acks: []uint64{1, 2}, Token: 1}); err != nil {
					t.Errorf("acknowledging: %v", err)
				}
				more := replace(t, testRealm, "64KiB", "32KiB")
				_, err = n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(more)})
				wantReason(t, err, perdurepb.Reason_REASON_READ_ONLY)
				plan, err := n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: []byte(more)})
				if err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), "read-only") {
					t.Errorf("plan: %v, %v", plan, err)
				}

				n.setReadOnly(tc.cluster, tc.store, false)
				if now := n.readOnlyNow(); len(now) > 0 {
					t.Errorf("still read-only: %q", now)
				}
				p.stored(2, 2, bodies("c"))
				n.apply(more)
			})
		})
	}
}

// TestReadOnlyAround: a store is read-only as long as the realm or its cluster is.
func TestReadOnlyAround(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadOnlyAround)
}

func testReadOnlyAround(t *testing.T) {
	n := start(t, testRealm)
	n.setReadOnly("", "", true)
	n.setReadOnly("main", "small", true)
	if r := n.setReadOnly("main", "", false); len(r.Warnings) != 2 || !strings.Contains(r.Warnings[0], "perdure realm read-write") || !strings.Contains(r.Warnings[1], "--store small") {
		t.Errorf("warnings %q", r.Warnings)
	}
	if r := n.setReadOnly("", "", false); len(r.Warnings) != 1 || !slices.Equal(n.readOnlyNow(), []string{"small"}) {
		t.Errorf("warnings %q, read-only are %q", r.Warnings, n.readOnlyNow())
	}
	for m, want := range map[*perdurepb.SetReadOnlyRequest]perdurepb.Reason{
		{Cluster: "mian"}:                  perdurepb.Reason_REASON_NO_SUCH_CLUSTER,
		{Cluster: "main", Store: "flight"}: perdurepb.Reason_REASON_NO_SUCH_STORE,
		{Store: "flights"}:                 perdurepb.Reason_REASON_INVALID_ARGUMENT,
	} {
		_, err := n.admin.SetReadOnly(n.ctx(), m)
		wantReason(t, err, want)
	}
	// It outlives a restart.
	n.stop()
	again := open(t, n.config)
	again.until("it is read-only again", func() bool { return slices.Equal(again.readOnlyNow(), []string{"small"}) })
}

// switches returns the entry of the last switch on each server, or nil while they differ.
func switches(nodes []*node) []uint64 {
	var entries []uint64
	for _, n := range nodes {
		for _, h := range n.Services.All() {
			if since := h.ReadOnly.Load(); since != nil {
				entries = append(entries, since.Entry)
			}
		}
	}
	if len(entries) != len(nodes) || slices.Min(entries) != slices.Max(entries) {
		return nil
	}
	return entries
}

// TestReadWriteWindow publishes through the beginning and the end of a window. Every batch is
// stored or refused, and all members switch at the same entry.
func TestReadWriteWindow(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadWriteWindow)
}

func testReadWriteWindow(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	first := leader(t, nodes)
	p := first.mustPublisher("flights")
	begin := time.Now().UTC().Add(4 * time.Second)
	window := fmt.Sprintf("read_write: [{from: %q, to: %q}]\n", begin.Format(time.TimeOnly), begin.Add(3*time.Second).Format(time.TimeOnly))
	nodes[0].apply(window + threeRealm)
	first.until("all members are read-only", func() bool { return switches(nodes) != nil })
	closed := switches(nodes)

	sequence, attempt, stored := uint64(1), uint32(1), 0
	var turns []string // the outcomes, without repetition
	for end := time.Now().Add(patience); len(turns) < 3 && time.Now().Before(end); {
		o := p.publish(sequence, attempt, bodies(fmt.Sprint("m", sequence)))
		turn := "stored"
		if o.Error == nil {
			sequence++
			stored++
		} else {
			attempt++
			turn = o.Error.Reason.String()
			if !strings.Contains(o.Error.Message, "is read-only until ") {
				t.Fatalf("refused: %v", o.Error)
			}
		}
		if len(turns) == 0 || turns[len(turns)-1] != turn {
			turns = append(turns, turn)
		}
	}
	if want := []string{"REASON_READ_ONLY", "stored", "REASON_READ_ONLY"}; !slices.Equal(turns, want) {
		t.Fatalf("outcomes %q, want %q", turns, want)
	}
	first.until("all members have switched at the same entry", func() bool {
		entries := switches(nodes)
		return entries != nil && entries[0] > closed[0]
	})
	if last := first.last("flights"); int(last) != stored {
		t.Errorf("%d messages are stored, %d were confirmed", last, stored)
	}

	// An operator opens the realm until the window does not change that any more. Then the
	// window is removed.
	if r := first.setReadOnly("", "", false); r.Until == "" {
		t.Error("it is not said until when the realm is read-write")
	}
	p.stored(sequence, attempt, bodies("by hand"))
	first.setReadOnly("", "", true)
	first.setReadOnly("", "", false)
	nodes[0].apply(threeRealm)
	p.stored(sequence+1, attempt, bodies("without windows"))
}

// TestReadOnlyNextLeader: the next leader of a cluster continues in the same state.
func TestReadOnlyNextLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadOnlyNextLeader)
}

func testReadOnlyNextLeader(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	first := leader(t, nodes)
	first.setReadOnly("main", "", true)
	first.stop()
	left := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == first })
	second := leader(t, left)
	second.until("it accepts publishers", func() bool {
		p, err := second.publisher(&perdurepb.PublishOpen{Endpoint: "flights"})
		if err != nil {
			return false
		}
		p.refused(1, 1, bodies("a"), perdurepb.Reason_REASON_READ_ONLY)
		return true
	})
	second.setReadOnly("main", "", false)
	second.mustPublisher("flights").stored(1, 1, bodies("a"))
}
