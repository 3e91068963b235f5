//go:build integration

package client_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// subjectRealm has a store for each of two endpoints. The subjects orders.eu.> belong to the one that is named.
func subjectRealm(europe string) string {
	subjects := map[string]string{"old": "'orders.us.>'", "new": "'bills.>'"}
	subjects[europe] += ", 'orders.eu.>'"
	return fmt.Sprintf(`realm: shop
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - {name: old, retention: {time: 1h}, durables: [{name: static, type: shared, subjects: ['orders.us.*']}]}
      - {name: new, retention: {time: 1h}}
endpoints:
  - {name: old, store: old, subjects: [%s], templates: [ftl.standard.template]}
  - {name: new, store: new, subjects: [%s]}
`, subjects["old"], subjects["new"])
}

func TestSubjectsFollowTheDefinition(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testSubjectsFollowTheDefinition)
}

func testSubjectsFollowTheDefinition(t *testing.T) {
	ctx := txContext(t)
	servers := startServers(t, 1, perduretest.Realm(subjectRealm("old")))
	c := servers.Connect(t)

	must[*client.Subscription](t)(c.SubscribeTo(ctx, "orders.us.*", client.Durable("static")))
	s := must[*client.Subscription](t)(c.SubscribeTo(ctx, "orders.eu.*", client.Subjects("orders.us.new"), client.Match(`{"paid":{"is":true}}`), client.Durable("d")))
	paid := text("").SetBool("paid", true)
	must[[]client.Receipt](t)(c.Tx().PublishTo("orders.eu.a", text("")).PublishTo("orders.us.old", paid).PublishTo("bills.a", paid).
		PublishTo("orders.us.new", paid).Publish("old", text("").SetBool("paid", true).SetSubject("orders.eu.b")).PublishTo("orders.eu.c", paid).Commit(ctx))
	for _, want := range []string{"orders.us.new", "orders.eu.b", "orders.eu.c"} {
		if got, _ := receive(t, s).Text(message.SubjectField); got != want || s.Endpoint() != "old" {
			t.Errorf("endpoint %s delivers %s, want %s", s.Endpoint(), got, want)
		}
	}

	// Each of these has learnt the endpoint, and hears of the move only from the leader.
	alone, together, busy := servers.Connect(t), servers.Connect(t), servers.Connect(t)
	must[string](t)(alone.EndpointOf(ctx, "orders.eu.a"))
	must[string](t)(together.EndpointOf(ctx, "orders.eu.a"))
	p := must[*client.Publisher](t)(c.Publisher(ctx, "old", client.BySubject(), client.WithCompression(message.CompressS2)))
	long := strings.Repeat("x", 1000)
	must[client.Receipt](t)(p.Publish(ctx, text(long).SetString("more", long).SetSubject("orders.eu.a")))

	var mu sync.Mutex
	confirmed := map[string]string{} // the store of each body
	var publishing, begun sync.WaitGroup
	moved := make(chan struct{})
	for i, subject := range []string{"orders.eu.busy", "orders.eu.busy", "orders.us.busy", "orders.us.busy"} {
		begun.Add(1)
		publishing.Go(func() {
			for n, after := 0, false; !after; n++ {
				select {
				case <-moved:
					after = true
				default:
				}
				body := fmt.Sprint("busy ", i, " ", n)
				r, err := busy.PublishTo(ctx, subject, text(body))
				if n == 0 {
					begun.Done()
				}
				if err != nil || after && (r.Store == "new") != (i < 2) {
					t.Errorf("%s goes to store %s: %v", subject, r.Store, err)
					return
				}
				mu.Lock()
				confirmed[body] = r.Store
				mu.Unlock()
			}
		})
	}
	begun.Wait()
	servers.Apply(subjectRealm("new"))
	close(moved)
	publishing.Wait()

	if r, err := alone.PublishTo(ctx, "orders.eu.a", text("")); err != nil || r.Store != "new" {
		t.Errorf("PublishTo: %+v, %v", r, err)
	}
	if r, err := together.TxOnce("k").PublishTo("orders.us.a", text("")).PublishTo("orders.eu.a", text("")).Commit(ctx); err != nil || r[0].Store != "old" || r[1].Store != "new" {
		t.Errorf("Commit: %+v, %v", r, err)
	}
	if _, err := together.Tx().PublishTo("orders.us.a", text("")).Publish("missing", text("")).Commit(ctx); !errors.Is(err, client.ErrNoSuchEndpoint) {
		t.Errorf("Commit with a missing endpoint: %v", err)
	}
	refused := text("busy refused").SetSubject("orders.eu.a")
	_, single := p.Publish(ctx, refused)
	_, keyed := p.PublishOnce(ctx, "other", refused)
	if !errors.Is(single, client.ErrWrongEndpoint) || !errors.Is(keyed, client.ErrWrongEndpoint) {
		t.Errorf("the former endpoint answers %v and %v", single, keyed)
	}
	must[client.Receipt](t)(p.Publish(ctx, text("").SetSubject("orders.us.a")))

	stored := map[string]string{}
	for _, store := range []string{"old", "new"} {
		for m, err := range c.Browse(ctx, store) {
			if err != nil {
				t.Fatal(err)
			}
			if body := string(m.Body()); strings.HasPrefix(body, "busy") {
				stored[body] += store
			}
		}
	}
	if !maps.Equal(stored, confirmed) {
		t.Errorf("stored are %v, and confirmed %v", stored, confirmed)
	}
}
