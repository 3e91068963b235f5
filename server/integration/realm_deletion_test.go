//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
)

// racingRealm has a further store, if name is not empty.
func racingRealm(name string) []byte {
	document := "realm: r\nclusters:\n  - name: main\n    durability: async\n    stores:\n      - {name: stays, endpoint: true}\n"
	if name != "" {
		document += fmt.Sprintf("      - {name: %s, endpoint: true, durables: [{name: work, type: shared}]}\n", name)
	}
	return []byte(document)
}

// anyClosed reports whether the leader of a cluster has closed stores.
func anyClosed(nodes []*node) (closed bool) {
	for _, n := range nodes {
		for _, h := range n.Services.All() {
			if h.Leads() {
				_ = h.Group.Do(n.ctx(), func(cluster.Now) { _, closed = h.Core.Closed() })
			}
			if closed {
				return true
			}
		}
	}
	return false
}

// Each round publishes a little later in the deletion.
func TestDefinitionDeletesNoMessageThatIsConfirmedMeanwhile(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDefinitionDeletesNoMessageThatIsConfirmedMeanwhile)
}

func testDefinitionDeletesNoMessageThatIsConfirmedMeanwhile(t *testing.T) {
	nodes := three(t)
	c, ctx := clientOf(t, nodes...), t.Context()
	outcomes := map[bool]int{}
	for round := range 40 {
		name := fmt.Sprint("s", round)
		must(c.Admin().ApplyRealm(ctx, racingRealm(name), "", client.AllowDelete()))
		p := must(c.Publisher(ctx, name))
		published := make(chan error)
		go func() {
			time.Sleep(time.Duration(round) * time.Millisecond)
			published <- second(p.Publish(ctx, about("a")))
		}()
		_, err := c.Admin().ApplyRealm(ctx, racingRealm(""), "")
		confirmed := <-published == nil
		if confirmed != errors.Is(err, client.ErrWouldDelete) || !confirmed && err != nil {
			t.Fatalf("round %d: the definition gets %v; the publish is confirmed: %v", round, err, confirmed)
		}
		outcomes[confirmed]++
		_ = p.Close(ctx) // Publish has reported its error
	}
	if len(outcomes) < 2 {
		t.Errorf("there was no race: %v", outcomes)
	}
}

// A server closes a store, and is cut off. The store opens without it. When the server returns, its definition deletes nothing.
func TestClosedStoreOutlivesTheServerThatClosedIt(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClosedStoreOutlivesTheServerThatClosedIt)
}

func testClosedStoreOutlivesTheServerThatClosedIt(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(string(racingRealm("goes")))
	leading := leader(t, nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == leading })
	operator, c, ctx := clientOf(t, others[0]), clientOf(t, leading, others[1]), t.Context()
	applied := make(chan error)
	go func() { applied <- second(operator.Admin().ApplyRealm(ctx, racingRealm(""), "")) }()
	for !anyClosed(nodes) {
		time.Sleep(100 * time.Microsecond)
	}
	networkOf(t).Set(testnet.Around(others[0].config.Name), testnet.Link{Silent: true})
	must(c.Publish(ctx, "stays", about("a")))
	if !anyClosed(nodes) {
		t.Fatal("the store opens while the definition may still come")
	}
	soon, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	must(c.Publish(soon, "goes", about("a")))
	networkOf(t).Set(testnet.Around(others[0].config.Name), testnet.Link{})
	if err := <-applied; !errors.Is(err, client.ErrWouldDelete) {
		t.Errorf("the definition gets %v", err)
	}
	if d := must(c.Admin().Durable(ctx, "goes", "work")); d.Pending != 1 {
		t.Errorf("%+v", d)
	}
}

func TestChangeOfADurableNeedsTheNameOfItsDeletion(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChangeOfADurableNeedsTheNameOfItsDeletion)
}

func testChangeOfADurableNeedsTheNameOfItsDeletion(t *testing.T) {
	c, ctx := clientOf(t, start(t, ownRealm)), t.Context()
	must(c.Admin().EnsureDurable(ctx, "jobs", "work", client.Shared()))
	for range 3 {
		must(c.Publish(ctx, "jobs", about("a")))
	}
	newest := func(limit int) client.SubscribeOption {
		return client.WithRulesText(fmt.Sprintf(`{"message_limit":%d,"discard":"newest"}`, limit))
	}
	wantError(t, second(c.ChangeDurable(ctx, "jobs", "work", newest(1))), client.ErrWouldDelete, "up to 2 messages")
	wantError(t, second(c.ChangeDurable(ctx, "jobs", "work", client.WithRules(client.Rules{MessageTTL: time.Hour}))), client.ErrWouldDelete, "up to 3 messages")
	if d := must(c.ChangeDurable(ctx, "jobs", "work", newest(3))); d.Pending != 3 {
		t.Errorf("%+v", d)
	}
	must(c.ChangeDurable(ctx, "jobs", "work", newest(1), client.AllowDelete()))
	time.Sleep(time.Second)
	if d := must(c.Admin().Durable(ctx, "jobs", "work")); d.Pending != 1 {
		t.Errorf("%+v", d)
	}
}

func TestTighterLimitCutsAHistoryOnlyIfAllowed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTighterLimitCutsAHistoryOnlyIfAllowed)
}

func testTighterLimitCutsAHistoryOnlyIfAllowed(t *testing.T) {
	with := func(keys string) []byte {
		return []byte("realm: r\nclusters: [{name: main, stores: [{name: audit, endpoint: true, " + keys + "}]}]")
	}
	c, ctx := clientOf(t, start(t, string(with("retention: {time: 1h, messages: 100}")))), t.Context()
	for range 5 {
		must(c.Publish(ctx, "audit", about("a")))
	}
	time.Sleep(time.Minute)
	for keys, want := range map[string]uint64{
		"retention: {time: 1h, messages: 100}, message_limit: 4": 5,
		"retention: {time: 1h, messages: 100}, message_limit: 5": 0,
		"retention: {time: 1h, messages: 100}, byte_limit: 10":   5,
		"retention: {time: 1h, messages: 100}, byte_limit: 1MiB": 0,
		"retention: {time: 30s, messages: 100}":                  5,
		"retention: {time: 10m, messages: 100}":                  0,
		"retention: {time: 1h, messages: 3}":                     2,
		"retention: {time: 1h, messages: 100, bytes: 10}":        5,
		"retention: {time: 1h, messages: 100, bytes: 1MiB}":      0,
		"max_message_size: 1KiB":                                 5,
	} {
		if h := must(admin.New(c).PlanRealm(ctx, with(keys), "")).Changes[0].Holds; h == nil || h.Messages != want || !h.UpTo {
			t.Errorf("%s: %+v, want up to %d", keys, h, want)
		}
		if want > 0 {
			wantError(t, second(c.Admin().ApplyRealm(ctx, with(keys), "")), client.ErrWouldDelete, "")
		}
	}
	must(c.Admin().ApplyRealm(ctx, with("retention: {time: 10m, messages: 100}, message_limit: 9"), ""))
	must(c.Publish(ctx, "audit", about("a")))
}
