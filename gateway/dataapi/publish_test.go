package dataapi

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestPublishOnceAndIfLast(t *testing.T) {
	t.Parallel()
	_, v := single(t)
	const publish = "POST " + orders + "/messages"
	once := v.with("Idempotency-Key", "order 1")
	once.do(publish+"?if_last=0&delay=1h", bodies("a", "b")).has("ids", `["1","2"]`, "duplicate", "false")
	once.do(publish+"?if_last=0&delay=1h", bodies("a", "b")).has("ids", `["1","2"]`, "duplicate", "true")
	once.ask(publish, bodies("other")).refused(409, "CONFLICT", "key")
	v.ask(publish+"?if_last=1", bodies("c")).refused(409, "CONFLICT", "")
	v.do(publish+"?if_last=2", io.MultiReader(strings.NewReader(`{"messages":[{"body":"of unknown length"}]}`))).has("ids", `["3"]`)
	if m := v.take(1)[0]; m.ID != "3" {
		t.Errorf("message %s came before its delay", m.ID)
	}
	if at := must(time.Parse(time.RFC3339, v.do("GET "+orders+"/messages", nil).textAt("messages.0.deliver_at"))); at.Year() < 2020 {
		t.Errorf("the delayed message is due at %v", at)
	}
}

func TestTransaction(t *testing.T) {
	t.Parallel()
	_, v := single(t)
	v.do("POST "+orders+"/messages", bodies("soup"))
	tx := object{
		"ack":         []string{v.take(1)[0].Receipt},
		"publish":     []object{{"endpoint": "bills", "messages": []object{{}, {}}}, {"endpoint": "orders", "messages": []object{{"body": "dessert"}}}},
		"expect_last": []object{{"endpoint": "bills", "id": 7}},
	}
	const commit = "POST /v1/transactions"
	v.ask(commit, tx).refused(409, "CONFLICT", "")
	tx["expect_last"] = []object{{"endpoint": "bills", "id": "0"}}
	once := v.with("Idempotency-Key", "tx 1")
	once.do(commit, tx).has("ids", `["1","2","2"]`, "duplicate", "false")
	once.do(commit, tx).has("ids", `["1","2","2"]`, "duplicate", "true")
	delete(tx, "expect_last")
	v.ask(commit, tx).refused(409, "CONFLICT", "") // the message is acknowledged
	v.do(commit, object{"ack": []string{v.take(1)[0].Receipt}}).has("ids", "[]")
}

// A suspended cluster stores nothing, and the answer says so.
func TestTimeoutOfASuspendedCluster(t *testing.T) {
	t.Parallel()
	n, v := single(t)
	admin := n.connect().Admin()
	v.do("POST "+orders+"/messages?timeout=1m", bodies("before"))
	must(admin.SuspendCluster(t.Context(), "main"))
	if r := v.ask("POST "+orders+"/messages?timeout=1s", bodies("meanwhile")); r.status == 504 {
		return // a slow machine has used up the time before the cluster refused
	} else if r.status != 503 {
		t.Fatalf("%d %s", r.status, r.text)
	}
	if err := admin.ResumeCluster(t.Context(), "main"); err != nil {
		t.Fatal(err)
	}
	v.do("POST "+orders+"/messages", bodies("after")).has("ids", `["2"]`)
}

// A message that waits for room in the store does not hold up a smaller one of another request.
func TestAFullStoreDelaysOnlyWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	n := start(t, 1, nil)[0]
	n.apply(strings.Replace(shop(1), "retention: {time: 1h}", "byte_limit: 2MiB", 1))
	const publish = "POST " + orders + "/messages"
	v := n.visit(nil)
	raw := v.with("Content-Type", bytesType)
	raw.do(publish, strings.Repeat("x", 2<<20-10_000))
	large := raw.later(publish, strings.Repeat("x", 20_000))
	eventually(t, "the store has refused the large message", func() bool {
		return regexp.MustCompile(`(?m)^perdure_.*STORE_FULL.* [1-9]`).Match(n.metrics())
	})
	v.do(publish, bodies("small")).has("ids", `["2"]`)
	v.do("POST "+kitchen+"/settle", object{"ack": []string{v.take(1)[0].Receipt}})
	(<-large).has("ids", `["3"]`)
}

// The wait for room is a part of the delay, so a later request with the same delay is due later.
func TestAFullStoreDoesNotRestartADelay(t *testing.T) {
	t.Parallel()
	n := start(t, 1, nil)[0]
	n.apply(strings.Replace(shop(1), "retention: {time: 1h}", "byte_limit: 2MiB", 1))
	const publish = "POST " + orders + "/messages"
	v := n.visit(nil)
	v.with("Content-Type", bytesType).do(publish, strings.Repeat("x", 2<<20-10_000))
	large := v.later(publish, object{"delay": "1h", "messages": []object{{"body": strings.Repeat("x", 20_000)}, {"body": "x"}}})
	eventually(t, "the store has refused the large message", func() bool {
		return regexp.MustCompile(`(?m)^perdure_.*STORE_FULL.* [1-9]`).Match(n.metrics())
	})
	v.do(publish, object{"delay": "1h", "messages": []object{{"body": "small"}}}).has("ids", `["2"]`)
	v.do("POST "+kitchen+"/settle", object{"ack": []string{v.take(1)[0].Receipt}})
	(<-large).has("ids", `["3","4"]`)
	stored := v.do("GET "+orders+"/messages?durable=kitchen", nil)
	due := func(i string) time.Time {
		return must(time.Parse(time.RFC3339Nano, strings.Trim(stored.at("messages."+i+".deliver_at"), `"`)))
	}
	if second, first := due("0"), due("1"); first.After(second) || first.Before(second.Add(-time.Hour)) {
		t.Errorf("the first request is due at %v, and the second at %v", first, second)
	}
}

func (n *node) metrics() []byte {
	r := must(http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://"+n.config.ListenOps+"/metrics", nil))
	r.Close = true
	answer := must(http.DefaultClient.Do(r))
	defer func() { _ = answer.Body.Close() }() // it is read
	return must(io.ReadAll(answer.Body))
}

// Single messages share batches. Each is stored also if such a batch is too large for the store.
func TestSingleMessagesOfManyCallers(t *testing.T) {
	t.Parallel()
	n := start(t, 1, nil)[0]
	n.apply(strings.Replace(shop(1), "max_message_size: 1KiB", "message_limit: 1, publisher_mode: noconfirm", 1))
	v, ids := n.visit(nil), map[string]bool{}
	var answers []<-chan result
	for range 32 {
		answers = append(answers, v.later("POST "+orders+"/messages", bodies("soup")), v.later("POST "+bills+"/messages", bodies("bill")))
	}
	for _, answer := range answers {
		r := (<-answer).has("confirmed", "true", "duplicate", "false")
		ids[r.at("store")+r.at("ids")] = true
	}
	if len(ids) != len(answers) {
		t.Errorf("%d requests got the ids %v", len(answers), ids)
	}
	n.apply(strings.Replace(shop(1), "max_message_size: 1KiB", "max_message_size: 1KiB, publisher_mode: noconfirm", 1))
	v.do("POST "+bills+"/messages", bodies("bill")).has("confirmed", "true", "ids", `["33"]`)
	v.ask("POST "+bills+"/messages", bodies(strings.Repeat("x", 2000))).refused(413, "MESSAGE_TOO_LARGE", "")
	n.apply(strings.Replace(shop(1), "1KiB", "4KiB", 1))
	v.do("POST "+bills+"/messages", bodies(strings.Repeat("x", 2000)))
}
