//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// browsed is what a browser got.
type browsed struct {
	opened *perdurepb.BrowseOpened
	ids    []uint64
	bodies []string
	counts map[uint64]uint32 // deliveries that ended or were possible
}

// browse reads to the end.
func (n *node) browse(m *perdurepb.BrowseRequest) (*browsed, error) {
	n.t.Helper()
	stream, err := n.messages.Browse(n.ctx(), m)
	if err != nil {
		return nil, err
	}
	b := &browsed{counts: map[uint64]uint32{}}
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return b, nil
		}
		if err != nil {
			return b, err
		}
		d := r.GetDelivery()
		if r.GetOpened() != nil {
			b.opened = r.GetOpened()
		}
		if d == nil {
			continue
		}
		batch, err := message.ParseBatch(r.GetBatch())
		if err != nil {
			return b, err
		}
		begin := len(b.ids)
		for i := 0; i < len(d.Ids); i += 2 {
			for id := d.Ids[i]; id <= d.Ids[i+1]; id++ {
				b.ids = append(b.ids, id)
			}
		}
		for i := range batch.Count() {
			body, err := batch.Body(i)
			if err != nil {
				return b, err
			}
			b.bodies = append(b.bodies, string(body))
		}
		for i, at := range d.Counted {
			b.counts[b.ids[begin+int(at)]] = d.Ended[i] + d.Possible[i]
		}
	}
}

func (n *node) mustBrowse(m *perdurepb.BrowseRequest) *browsed {
	n.t.Helper()
	b, err := n.browse(m)
	if err != nil {
		n.t.Fatal(err)
	}
	return b
}

func TestBrowse(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testBrowse)
}

func testBrowse(t *testing.T) {
	n := start(t, testRealm)
	p := n.mustPublisher("flights")
	from := func(origin, body string) *message.Message {
		m := &message.Message{Body: []byte(body)}
		m.SetString("origin", origin)
		return m
	}
	p.stored(1, 1, messagesOf(from("LAS", "1"), from("JFK", "2"), from("LAS", "3")))
	published := time.Now()
	n.until("the next batch gets a later stamp", func() bool { return time.Since(published) > 2*time.Millisecond })
	p.stored(2, 1, messagesOf(from("JFK", "4"), from("LAS", "5")))
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "delays"})
	s.receive(5)
	if e := s.settle(&perdurepb.Settle{Token: 1, Acks: []uint64{2, 3}, Nacks: []*perdurepb.Nack{{First: 4, Last: 4, DelayMs: 1e6}}}); e != nil {
		t.Fatal(e)
	}
	var second int64
	if err := n.Services.All()[0].Group.Do(n.ctx(), func(cluster.Now) {
		b, _ := n.Services.All()[0].Core.Batch(n.Realm.View().Clusters[0].Stores[0].ID, 4)
		second = b.Stamp
	}); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name string
		m    *perdurepb.BrowseRequest
		want string
	}{
		{"everything", &perdurepb.BrowseRequest{}, "1 2 3 4 5"},
		{"a durable", &perdurepb.BrowseRequest{Durable: "delays"}, "1 4 5"},
		{"a durable with a matcher of its own", &perdurepb.BrowseRequest{Durable: "vegas"}, "1 3 5"},
		{"a matcher", &perdurepb.BrowseRequest{Matcher: `{"origin":"JFK"}`}, "2 4"},
		{"a matcher that nothing matches", &perdurepb.BrowseRequest{Matcher: `{"origin":"ZRH"}`}, ""},
		{"from an id", &perdurepb.BrowseRequest{FromId: 3}, "3 4 5"},
		{"from a time", &perdurepb.BrowseRequest{FromStamp: second}, "4 5"},
		{"from a later time", &perdurepb.BrowseRequest{FromStamp: second + 1}, ""},
		{"with a limit", &perdurepb.BrowseRequest{Limit: 4}, "1 2 3 4"},
		{"with all of it", &perdurepb.BrowseRequest{Durable: "vegas", Matcher: `{"origin":"LAS"}`, FromId: 2, Limit: 1, StaleMs: 60_000}, "3"},
		{"an earlier last id", &perdurepb.BrowseRequest{UntilId: 2}, "1 2"},
	} {
		tc.m.Endpoint = "flights"
		got := n.mustBrowse(tc.m)
		var ids []string
		for _, id := range got.ids {
			ids = append(ids, fmt.Sprint(id))
		}
		if text := strings.Join(ids, " "); text != tc.want || !slices.Equal(ids, got.bodies) {
			t.Errorf("%s: ids %s, bodies %s, want %s", tc.name, text, got.bodies, tc.want)
		}
		if got.opened.GetServer() != "s1" || got.opened.GetStore() != "flights" || got.opened.GetLineage() == 0 {
			t.Errorf("%s: opened %v", tc.name, got.opened)
		}
	}
	if got := n.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights", Durable: "delays"}); got.counts[4] != 1 || len(got.counts) != 1 {
		t.Errorf("delivery counts %v, want 1 for message 4", got.counts)
	}
	if got := n.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "small"}); len(got.ids) != 0 || got.opened == nil {
		t.Errorf("an empty store has %v", got.ids)
	}
	for _, tc := range []struct {
		m    *perdurepb.BrowseRequest
		want perdurepb.Reason
	}{
		{&perdurepb.BrowseRequest{Endpoint: "nowhere"}, perdurepb.Reason_REASON_NO_SUCH_ENDPOINT},
		{&perdurepb.BrowseRequest{Endpoint: "flights", Durable: "none"}, perdurepb.Reason_REASON_NO_SUCH_DURABLE},
		{&perdurepb.BrowseRequest{Endpoint: "flights", Matcher: "{"}, perdurepb.Reason_REASON_INVALID_MATCHER},
		{&perdurepb.BrowseRequest{Endpoint: "flights", Lineage: 1}, perdurepb.Reason_REASON_EPOCH_CHANGED},
	} {
		_, err := n.browse(tc.m)
		wantReason(t, err, tc.want)
	}
}

// Every server of a cluster serves browsers, and each shows what was confirmed just before.
// Servers that are cut off refuse, unless the browser allows enough staleness.
func TestEveryMemberServesBrowsers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEveryMemberServesBrowsers)
}

func testEveryMemberServesBrowsers(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	p := leader(t, nodes).mustPublisher("flights")
	for i := range 30 {
		p.stored(uint64(i+1), 1, bodies(fmt.Sprint(i)))
		n := nodes[i%3]
		n.until("it serves a browser", func() bool { // a slow server may refuse, but must not show too little
			got, err := n.browse(&perdurepb.BrowseRequest{Endpoint: "flights"})
			if err == nil && len(got.ids) != i+1 {
				t.Fatalf("server %s shows %d messages, %d are confirmed", n.config.Name, len(got.ids), i+1)
			}
			return err == nil
		})
	}
	last := nodes[2] // it has shown all messages
	for _, n := range nodes[:2] {
		n.stop()
	}
	last.until("it has noticed that it is alone", func() bool {
		_, err := last.browse(&perdurepb.BrowseRequest{Endpoint: "flights"})
		return err != nil
	})
	_, err := last.browse(&perdurepb.BrowseRequest{Endpoint: "flights"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_LEADER)
	last.until("a millisecond is over", func() bool {
		_, err := last.browse(&perdurepb.BrowseRequest{Endpoint: "flights", StaleMs: 1})
		return err != nil
	})
	if got := last.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights", StaleMs: 3600_000}); len(got.ids) != 30 {
		t.Errorf("the last server shows %d of 30 messages", len(got.ids))
	}
}

// A browser that does not read stops neither the cluster nor the server. Messages that are
// settled meanwhile are left out.
func TestSlowBrowser(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testSlowBrowser)
}

func testSlowBrowser(t *testing.T) {
	n := start(t, testRealm)
	p := n.mustPublisher("flights")
	const batches = 400
	for i := range batches {
		p.stored(uint64(i+1), 1, bodies(strings.Repeat("x", 60_000)))
	}
	ctx, cancel := context.WithCancel(n.ctx())
	defer cancel()
	stalled := func() perdurepb.Messages_BrowseClient {
		stream, err := n.messages.Browse(ctx, &perdurepb.BrowseRequest{Endpoint: "flights", Durable: "audit"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
		return stream
	}
	slow := stalled()
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"})
	s.receive(1) // before the first delivery, the leader accepts no acknowledgement
	if e := s.settle(&perdurepb.Settle{Token: 1, Acks: []uint64{1, batches - 1}}); e != nil {
		t.Fatal(e)
	}
	var ids []uint64
	for {
		r, err := slow.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, r.GetDelivery().GetIds()...)
	}
	if !slices.IsSorted(ids) || len(ids) == 2*batches || ids[len(ids)-1] != batches {
		t.Errorf("the slow browser got %d of %d messages, the last was %d", len(ids)/2, batches, ids[len(ids)-1])
	}
	for i := range batches {
		p.stored(uint64(batches+i+1), 1, bodies(strings.Repeat("x", 60_000)))
	}
	stalled()
	n.stop()
}
