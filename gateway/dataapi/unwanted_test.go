//go:build integration

package dataapi

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

func TestUnwantedMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUnwantedMessages)
}

func testUnwantedMessages(t *testing.T) {
	n, v := single(t)
	n.Apply(withSubjects(shop(1), "orders.>", "bills.>"))
	if got := v.Do("PUT /v1/durables/all", `{"subjects": "orders.#"}`); !strings.Contains(got.Text, `"warnings":["\"orders.#\" matches # and + only as they are`) {
		t.Errorf("a durable for orders.# gets %s", got.Text)
	}
	if got := v.Do("PUT "+orders+"/durables/new", `{"subjects": "order.*"}`); !strings.Contains(got.Text, "none of the subjects") {
		t.Errorf("a durable for order.* gets %s", got.Text)
	}

	v.Do("POST "+bills+"/messages", bodies("a")).Has("interested", "false")
	v.Do("POST "+orders+"/messages?must_be_wanted=true", bodies("a")).Has("interested", "true")
	v.Ask("POST "+bills+"/messages?must_be_wanted=true", bodies("a")).Refused(409, "UNWANTED", "bills")
	v.With("Content-Type", bytesType).With("Idempotency-Key", "k").Ask("POST /v1/subjects/bills.eu/messages?must_be_wanted=true", "a").Refused(409, "UNWANTED", "bills.eu")
	v.Ask("POST /v1/transactions", `{"must_be_wanted": true, "publish": [{"endpoint": "bills", "messages": [{"body": "a"}]}]}`).Refused(409, "UNWANTED", "bills")
}

// Messages of several callers share a batch, and each caller learns what became of its own.
func TestEachPublisherLearnsOfItsDrop(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEachPublisherLearnsOfItsDrop)
}

func testEachPublisherLearnsOfItsDrop(t *testing.T) {
	n, v := single(t)
	n.Apply(strings.Replace(shop(1), "max_message_size: 1KiB", `durables: [{name: odd, type: shared, matcher: '{"odd":1}'}]`, 1))
	var callers sync.WaitGroup
	for i := range 100 {
		callers.Go(func() {
			v.Do("POST "+bills+"/messages", object{"messages": []object{{"fields": object{"odd": i % 2}}}}).Has("interested", fmt.Sprint(i%2 == 1))
		})
	}
	callers.Wait()

	c, ctx := n.Connect(), t.Context()
	var ms []*message.Message
	for i := range 70 {
		ms = append(ms, new(message.Message).SetInt("odd", int64(i%2)))
	}
	p := must(c.Publisher(ctx, "bills"))
	for way, receipts := range [][]client.Receipt{
		must(p.PublishBatch(ctx, ms)),
		must(p.PublishOnce(ctx, "key", ms...)),
		must(c.Tx().Publish("bills", ms[0]).Publish("orders", ms[1]).Publish("bills", ms[2:]...).Commit(ctx)),
	} {
		for i, r := range receipts {
			if r.Unwanted != (i%2 == 0) {
				t.Errorf("way %d: message %d has the receipt %+v", way, i, r)
			}
		}
	}
	f := p.PublishBatchAsync(ctx, ms)
	if must(f.Wait(ctx)); f.Unwanted() != 35 {
		t.Errorf("the batch has %d unwanted messages, want 35", f.Unwanted())
	}
}

// The dead-letter store is full at first, so the rejected message waits in its durable.
func TestRejectionWinsOverALaterAck(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRejectionWinsOverALaterAck)
}

func testRejectionWinsOverALaterAck(t *testing.T) {
	nodes := start(t, 3, nil)
	n, v := nodes[0], nodes[0].visit(nil)
	n.Apply(strings.Replace(shop(3), "- name: failed", "- {name: failed, message_limit: 1}", 1))
	admin := admin.New(n.Connect())
	letters := func(want uint64) {
		eventually(t, fmt.Sprint(want, " letters"), func() bool { return must(admin.Store(t.Context(), "failed")).Messages == want })
	}
	v.Do("POST "+orders+"/messages", bodies("a", "b"))
	taken := take(v, 2)
	v.Do("POST "+kitchen+"/settle", object{"reject": []string{taken[0].Receipt}})
	letters(1)
	receipt := []string{taken[1].Receipt}
	v.Do("POST "+kitchen+"/settle", object{"reject": receipt})
	for _, leader := range []string{"main-2", "main-3"} {
		v.Do("POST "+kitchen+"/settle", object{"ack": receipt}).Has("failed", "0")
		v.Ask("POST /v1/transactions", object{"ack": receipt}).Refused(409, "CONFLICT", "rejection")
		must(admin.LeadCluster(t.Context(), "main", leader))
	}
	v.Do("POST "+kitchen+"/settle", object{"ack": receipt}).Has("failed", "0")
	n.Apply(shop(3))
	letters(2)
}

func TestRedriveLeavesUnwantedLetters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRedriveLeavesUnwantedLetters)
}

func testRedriveLeavesUnwantedLetters(t *testing.T) {
	const count = 1500 // more than a page
	n, v := single(t)
	n.Apply(strings.Replace(shop(1), "max_message_size: 1KiB", `durables: [{name: third, type: shared, matcher: '{"rest":0}'}]`, 1))
	admin, ctx := admin.New(n.Connect()), t.Context()
	for range 2 {
		var list []object
		var receipts []string
		for i := range count / 2 {
			list = append(list, object{"fields": object{"rest": i % 3}})
		}
		v.Do("POST "+orders+"/messages", object{"messages": list})
		for _, m := range take(v, count/2) {
			receipts = append(receipts, m.Receipt)
		}
		v.Do("POST "+kitchen+"/settle", object{"reject": receipts})
	}
	eventually(t, "all are letters", func() bool { return must(admin.Store(ctx, "failed")).Messages == count })
	// A store with little room takes what fits.
	n.Apply(strings.Replace(shop(1), "max_message_size: 1KiB", `message_limit: 100, durables: [{name: third, type: shared, matcher: '{"rest":0}'}]`, 1))
	first, err := n.Connect(client.WithRetry(time.Second)).Admin().RedriveDeadLetters(ctx, "failed", client.Letters{}, "bills")
	if first.Letters != 100 || !errors.Is(err, client.ErrStoreFull) || !strings.Contains(err.Error(), "letter 301 does not fit") {
		t.Errorf("%d letters have moved into a store for 100: %v", first.Letters, err)
	}
	n.Apply(strings.Replace(shop(1), "max_message_size: 1KiB", `durables: [{name: third, type: shared, matcher: '{"rest":0}'}]`, 1))
	got := must(admin.RedriveDeadLetters(ctx, "failed", client.Letters{}, "bills"))
	if got.Letters != count/3-100 || len(got.Lost) != 1 || got.Lost[0] != (client.LostOrigin{Store: "orders", Durable: "kitchen", Letters: 2 * count / 3}) {
		t.Errorf("the result is %+v", got)
	}
	if left, moved := must(admin.Store(ctx, "failed")).Messages, must(admin.Store(ctx, "bills")).Messages; left != 2*count/3 || moved != count/3 {
		t.Errorf("%d letters are left, and %d have moved", left, moved)
	}
}

// Each request with a key has a stream of its own. That costs too much for a refusal.
func TestCrowdAtAFullStoreOpensNoMoreInboxes(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCrowdAtAFullStoreOpensNoMoreInboxes)
}

func testCrowdAtAFullStoreOpensNoMoreInboxes(t *testing.T) {
	n, v := single(t)
	n.Apply(strings.Replace(shop(1), "retention: {time: 1h}", "message_limit: 1", 1))
	v.Do("POST "+orders+"/messages", bodies("a"))
	ask := func(key int, reason string) {
		v.With("Idempotency-Key", fmt.Sprint(key)).Ask("POST "+orders+"/requests?timeout=20s", `{"message":{"body":"b"}}`).Refused(503, reason, "orders")
	}
	var callers sync.WaitGroup
	for i := range roomWaiters {
		callers.Go(func() { ask(i, "STORE_FULL") })
	}
	time.Sleep(3 * time.Second) // of virtual time
	ask(-1, "OVERLOADED")
	callers.Wait()
	ask(-1, "STORE_FULL")
}

func TestFullStoreLetsOnlySomeWait(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testFullStoreLetsOnlySomeWait)
}

func testFullStoreLetsOnlySomeWait(t *testing.T) {
	n, v := single(t)
	n.Apply(strings.Replace(shop(1), "retention: {time: 1h}", "message_limit: 1", 1))
	v.Do("POST "+orders+"/messages", bodies("a"))
	for range 2 { // those that have left make room for others
		ended := make(chan struct{}, roomWaiters+30)
		var callers sync.WaitGroup
		for i := range cap(ended) {
			callers.Go(func() {
				v.Ask("POST "+orders+"/messages?timeout=20s", bodies([]string{"b", "c"}[:1+i%2]...)).Refused(503, "STORE_FULL", "orders")
				ended <- struct{}{}
			})
		}
		if time.Sleep(10 * time.Second); len(ended) != 30 { // of virtual time
			t.Errorf("%d publishes are refused at once, want 30", len(ended))
		}
		callers.Wait()
	}
}
