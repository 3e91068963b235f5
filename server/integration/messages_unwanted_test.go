//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// pickyRealm has stores that want only the subject orders.eu. The store shop sends all its messages to strict.
const pickyRealm = `realm: r
clusters:
  - name: main
    durability: async
    stores:
      - {name: orders, endpoint: {subjects: orders.>}, durables: [{name: eu, type: shared, subjects: orders.eu}]}
      - {name: hasty, endpoint: true, publisher_mode: noconfirm}
      - {name: shop, endpoint: true}
  - name: far
    durability: async
    stores:
      - {name: strict, endpoint: true, unwanted: refuse, durables: [{name: eu, type: shared, subjects: orders.eu}]}
links:
  - {name: up, from: shop, to: strict, byte_limit: 1GiB}
`

func about(subject string) *message.Message { return new(message.Message).SetSubject(subject) }

// clientOf connects a client that knows all nodes.
func clientOf(t *testing.T, nodes ...*node) *client.Client {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.ClientAddr())
	}
	c := must(nodes[0].connectTo(strings.Join(addresses, ",")))
	t.Cleanup(func() { _ = c.Close(context.Background()) }) // its publishers have reported their errors
	return c
}

func TestPublisherDemandsThatMessagesAreWanted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublisherDemandsThatMessagesAreWanted)
}

func testPublisherDemandsThatMessagesAreWanted(t *testing.T) {
	n := start(t, pickyRealm)
	c, ctx := clientOf(t, n), n.ctx()
	refused := func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, client.ErrUnwanted) {
			t.Errorf("%v, want ErrUnwanted", err)
		}
	}
	must(n.publisher(&perdurepb.PublishOpen{Endpoint: "orders", MustBeWanted: true})).refused(1, 1, bodies("no subject"), perdurepb.Reason_REASON_UNWANTED)
	eu, us := about("orders.eu"), about("orders.us")
	p := must(c.Publisher(ctx, "orders", client.MustBeWanted(), client.WithBatchTarget(1)))
	futures := []client.Future{p.PublishAsync(ctx, eu), p.PublishAsync(ctx, us), p.PublishAsync(ctx, eu)}
	refused(futures[1].Wait(ctx))
	if first, second := must(futures[0].Wait(ctx)), must(futures[2].Wait(ctx)); first.ID != 1 || second.ID != 2 {
		t.Errorf("the neighbours have the ids %v and %v", first.ID, second.ID)
	}
	refused(p.PublishBatch(ctx, []*message.Message{eu, us}))
	refused(p.PublishOnce(ctx, "key", us))
	must(p.PublishOnce(ctx, "key", eu))
	refused(p.Publish(ctx, &message.Message{DeliverAfter: 1e9}))
	refused(c.Tx().MustBeWanted().PublishTo("orders.eu", eu).Publish("hasty", us).Commit(ctx))
	refused(must(c.Publisher(ctx, "hasty", client.MustBeWanted())).Publish(ctx, us))
	if s := must(c.Admin().Store(ctx, "orders")); s.Messages != 3 || s.LastID != 3 || s.Unwanted != 0 {
		t.Errorf("%+v", s)
	}
	must(c.Tx().Publish("orders", us).Commit(ctx)) // the demand of one transaction is not that of the next
	if _, err := c.Publisher(ctx, "orders", client.MustBeWanted(), client.NonPersistent()); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("with NonPersistent: %v", err)
	}

	// The store demands it. Calls of Client.Publish share batches, but not their errors.
	failures := make(chan error)
	for i := range 40 {
		go func() {
			_, err := c.Publish(ctx, "strict", []*message.Message{eu, us}[i%2])
			if i%2 == 1 && errors.Is(err, client.ErrUnwanted) {
				err = nil
			}
			failures <- err
		}()
	}
	for range 40 {
		if err := <-failures; err != nil {
			t.Error(err)
		}
	}
	if s := must(c.Admin().Store(ctx, "strict")); s.LastID != 20 {
		t.Errorf("%+v", s)
	}
	if _, err := c.Request(ctx, "strict", us); !errors.Is(err, client.ErrNoReplier) {
		t.Errorf("a request: %v", err)
	}
}

func TestUnwantedMessagesAreCountedAcrossLeaders(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUnwantedMessagesAreCountedAcrossLeaders)
}

func testUnwantedMessagesAreCountedAcrossLeaders(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(pickyRealm)
	c, ctx := clientOf(t, nodes...), nodes[0].ctx()
	publishers := []*client.Publisher{must(c.Publisher(ctx, "orders")), must(c.Publisher(ctx, "shop"))}
	const rounds, each = 3, 90
	for round := range rounds {
		for i := range each {
			for _, p := range publishers {
				p.PublishAsync(ctx, about([]string{"orders.eu", "orders.us", "orders.uk"}[i%3]))
			}
		}
		nodes[round].config.ListenClient = nodes[round].ClientAddr()
		nodes[round].stop() // each server leads at some time, and batches are on their way
		nodes[round] = open(t, nodes[round].config)
		nodes[round].until("it is ready", nodes[round].Ready)
	}
	for _, p := range publishers {
		if err := p.Flush(ctx); err != nil {
			t.Fatal(err)
		}
	}
	const want = rounds * each * 2 / 3
	var pair client.LinkStatus
	nodes[0].until("all messages have crossed", func() bool {
		pair = must(c.Admin().Links(ctx))[0]
		return pair.Forwarded == rounds*each
	})
	pair = must(c.Admin().Links(ctx))[0]
	got := []uint64{pair.Unwanted, must(c.Admin().Store(ctx, "orders")).Unwanted, must(c.Admin().Store(ctx, "strict")).Unwanted}
	if !slices.Equal(got, []uint64{want, want, want}) || must(c.Admin().Store(ctx, "shop")).Unwanted != 0 {
		t.Errorf("the link and the stores count %v, want %d", got, want)
	}
	var metrics string
	for _, n := range nodes {
		_, text := n.get("/metrics")
		metrics += text
	}
	for _, series := range []string{`store_unwanted_messages_total{`, `link_unwanted_messages_total{`} {
		if !slices.ContainsFunc(strings.Split(metrics, "\n"), func(line string) bool {
			return strings.HasPrefix(line, "perdure_"+series) && strings.HasSuffix(line, fmt.Sprint("} ", want))
		}) {
			t.Errorf("no series of %s has %d", series, want)
		}
	}
}

func TestWarningsReachClients(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWarningsReachClients)
}

func testWarningsReachClients(t *testing.T) {
	n := start(t, pickyRealm)
	c, ctx := clientOf(t, n), n.ctx()
	for i, test := range []struct{ endpoint, matcher, pattern, want string }{
		{"", "", "orders.#", `write "orders.>"`},
		{"orders", "", "order.*", "none of the subjects that lead to the store (orders.>)"},
		{"orders", `{"n":[9007199254740993.0]}`, "orders.*", "is rounded"},
		{"orders", "", "orders.*", ""},
		{"shop", "", "order.*", ""},
	} {
		var got []string
		options := []client.SubscribeOption{
			client.Durable(fmt.Sprint(i)), client.Match(test.matcher), client.Subjects(test.pattern), client.OnWarning(func(text string) { got = append(got, text) }),
		}
		must(c.Admin().EnsureDurable(ctx, test.endpoint, fmt.Sprint(i), options...))
		must(c.Subscribe(ctx, test.endpoint, options...))
		if len(got) != 2*min(len(test.want), 1) || test.want != "" && (got[0] != got[1] || !strings.Contains(got[0], test.want)) {
			t.Errorf("%+v: %q", test, got)
		}
	}
	if _, err := c.SubscribeTo(ctx, "#", client.Durable("all")); !errors.Is(err, client.ErrNoSuchEndpoint) || !strings.Contains(err.Error(), `write ">"`) {
		t.Errorf("a subscription to #: %v", err)
	}
	document := []byte(replace(t, pickyRealm, "{name: shop, endpoint: true}", "{name: shop, endpoint: {subjects: [shop.#]}}"))
	planned := must(n.admin.PlanRealm(ctx, &perdurepb.PlanRealmRequest{Document: document})).Warnings
	applied := must(n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: document})).Warnings
	for _, got := range [][]*perdurepb.Problem{planned, applied} {
		if len(got) != 1 || got[0].Line != 8 || !strings.Contains(got[0].Message, `write "shop.>"`) {
			t.Errorf("the definition gets the warnings %v", got)
		}
	}
}
