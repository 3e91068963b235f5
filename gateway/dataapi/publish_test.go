//go:build integration

package dataapi

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

func TestPublishOnceAndIfLast(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublishOnceAndIfLast)
}

func testPublishOnceAndIfLast(t *testing.T) {
	_, v := single(t)
	const publish = "POST " + orders + "/messages"
	once := v.With("Idempotency-Key", "order 1")
	once.Do(publish+"?if_last=0&delay=1h", bodies("a", "b")).Has("ids", `["1","2"]`, "duplicate", "false")
	once.Do(publish+"?if_last=0&delay=1h", bodies("a", "b")).Has("ids", `["1","2"]`, "duplicate", "true")
	once.Ask(publish, bodies("other")).Refused(409, "CONFLICT", "key")
	v.Ask(publish+"?if_last=1", bodies("c")).Refused(409, "CONFLICT", "")
	v.Do(publish+"?if_last=2", io.MultiReader(strings.NewReader(`{"messages":[{"body":"of unknown length"}]}`))).Has("ids", `["3"]`)
	if m := take(v, 1)[0]; m.ID != "3" {
		t.Errorf("message %s came before its delay", m.ID)
	}
	if at := must(time.Parse(time.RFC3339, v.Do("GET "+orders+"/messages", nil).TextAt("messages.0.deliver_at"))); at.Year() < 2020 {
		t.Errorf("the delayed message is due at %v", at)
	}
}

func TestTransaction(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransaction)
}

func testTransaction(t *testing.T) {
	_, v := single(t)
	v.Do("POST "+orders+"/messages", bodies("soup"))
	tx := object{
		"ack":         []string{take(v, 1)[0].Receipt},
		"publish":     []object{{"endpoint": "bills", "messages": []object{{}, {}}}, {"endpoint": "orders", "messages": []object{{"body": "dessert"}}}},
		"expect_last": []object{{"endpoint": "bills", "id": 7}},
	}
	const commit = "POST /v1/transactions"
	v.Ask(commit, tx).Refused(409, "CONFLICT", "")
	tx["expect_last"] = []object{{"endpoint": "bills", "id": "0"}}
	once := v.With("Idempotency-Key", "tx 1")
	once.Do(commit, tx).Has("ids", `["1","2","2"]`, "duplicate", "false")
	once.Do(commit, tx).Has("ids", `["1","2","2"]`, "duplicate", "true")
	delete(tx, "expect_last")
	v.Ask(commit, tx).Refused(409, "CONFLICT", "") // the message is acknowledged
	v.Do(commit, object{"ack": []string{take(v, 1)[0].Receipt}}).Has("ids", "[]")
}

// A suspended cluster stores nothing, and the answer says so.
func TestTimeoutOfASuspendedCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTimeoutOfASuspendedCluster)
}

func testTimeoutOfASuspendedCluster(t *testing.T) {
	n, v := single(t)
	admin := admin.New(n.Connect())
	v.Do("POST "+orders+"/messages?timeout=1m", bodies("before"))
	must(admin.SuspendCluster(t.Context(), "main"))
	if r := v.Ask("POST "+orders+"/messages?timeout=1s", bodies("meanwhile")); r.Status != 503 {
		t.Fatalf("%d %s", r.Status, r.Text)
	}
	if err := admin.ResumeCluster(t.Context(), "main"); err != nil {
		t.Fatal(err)
	}
	v.Do("POST "+orders+"/messages", bodies("after")).Has("ids", `["2"]`)
}

// A message that waits for room in the store does not hold up a smaller one of another request.
func TestAFullStoreDelaysOnlyWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testAFullStoreDelaysOnlyWhatDoesNotFit)
}

func testAFullStoreDelaysOnlyWhatDoesNotFit(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.Replace(shop(1), "retention: {time: 1h}", "byte_limit: 2MiB", 1))
	const publish = "POST " + orders + "/messages"
	v := n.visit(nil)
	raw := v.With("Content-Type", bytesType)
	raw.Do(publish, strings.Repeat("x", 2<<20-10_000))
	large := raw.Later(publish, strings.Repeat("x", 20_000))
	eventually(t, "the store has refused the large message", func() bool {
		return regexp.MustCompile(`(?m)^perdure_.*STORE_FULL.* [1-9]`).Match(n.metrics())
	})
	v.Do(publish, bodies("small")).Has("ids", `["2"]`)
	v.Do("POST "+kitchen+"/settle", object{"ack": []string{take(v, 1)[0].Receipt}})
	(<-large).Has("ids", `["3"]`)
}

// The wait for room is a part of the delay, so a later request with the same delay is due later.
func TestAFullStoreDoesNotRestartADelay(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testAFullStoreDoesNotRestartADelay)
}

func testAFullStoreDoesNotRestartADelay(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.Replace(shop(1), "retention: {time: 1h}", "byte_limit: 2MiB", 1))
	const publish = "POST " + orders + "/messages"
	v := n.visit(nil)
	v.With("Content-Type", bytesType).Do(publish, strings.Repeat("x", 2<<20-10_000))
	large := v.Later(publish, object{"delay": "1h", "messages": []object{{"body": strings.Repeat("x", 20_000)}, {"body": "x"}}})
	eventually(t, "the store has refused the large message", func() bool {
		return regexp.MustCompile(`(?m)^perdure_.*STORE_FULL.* [1-9]`).Match(n.metrics())
	})
	v.Do(publish, object{"delay": "1h", "messages": []object{{"body": "small"}}}).Has("ids", `["2"]`)
	v.Do("POST "+kitchen+"/settle", object{"ack": []string{take(v, 1)[0].Receipt}})
	(<-large).Has("ids", `["3","4"]`)
	stored := v.Do("GET "+orders+"/messages?durable=kitchen", nil)
	due := func(i string) time.Time {
		return must(time.Parse(time.RFC3339Nano, strings.Trim(stored.At("messages."+i+".deliver_at"), `"`)))
	}
	if second, first := due("0"), due("1"); first.After(second) || first.Before(second.Add(-time.Hour)) {
		t.Errorf("the first request is due at %v, and the second at %v", first, second)
	}
}

func (n *node) metrics() []byte {
	return []byte(n.Visit(n.OpsAddr(), contract(), nil).Do("GET /metrics", nil).Text)
}

// Single messages share batches. Each is stored also if such a batch is too large for the store.
func TestSingleMessagesOfManyCallers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSingleMessagesOfManyCallers)
}

func testSingleMessagesOfManyCallers(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.Replace(shop(1), "max_message_size: 1KiB", "message_limit: 1, publisher_mode: noconfirm", 1))
	v, ids := n.visit(nil), map[string]bool{}
	var answers []<-chan apitest.Answer
	for range 32 {
		answers = append(answers, v.Later("POST "+orders+"/messages", bodies("soup")), v.Later("POST "+bills+"/messages", bodies("bill")))
	}
	for _, answer := range answers {
		r := (<-answer).Has("confirmed", "true", "duplicate", "false")
		ids[r.At("store")+r.At("ids")] = true
	}
	if len(ids) != len(answers) {
		t.Errorf("%d requests got the ids %v", len(answers), ids)
	}
	n.Apply(strings.Replace(shop(1), "max_message_size: 1KiB", "max_message_size: 1KiB, publisher_mode: noconfirm", 1))
	v.Do("POST "+bills+"/messages", bodies("bill")).Has("confirmed", "true", "ids", `["33"]`)
	v.Ask("POST "+bills+"/messages", bodies(strings.Repeat("x", 2000))).Refused(413, "MESSAGE_TOO_LARGE", "")
	n.Apply(strings.Replace(shop(1), "1KiB", "4KiB", 1))
	v.Do("POST "+bills+"/messages", bodies(strings.Repeat("x", 2000)))
}
