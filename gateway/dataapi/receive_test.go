package dataapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

func TestMessagesKeepTheirContent(t *testing.T) {
	t.Parallel()
	_, v := single(t)
	const whole = `"key":"k","ttl":"1h0m0s","fields":{"n":9007199254740993},"headers":{"a":"b"},"body":"say \"hi\"\n"`
	v.do("POST "+orders+"/messages", `{"messages":[{`+whole+`},{"body":{"a": 1}}]}`).
		has("ids", `["1","2"]`, "store", `"orders"`, "confirmed", "true", "interested", "true", "duplicate", "false")
	v.with("Content-Type", bytesType).do("POST "+orders+"/messages?key=raw", "\xff\x00").has("ids", `["3"]`)
	v.do("GET "+orders+"/messages?limit=2", nil).has("messages.#", "2", "next", `"3"`)

	r := v.do("POST "+kitchen+"/receive", nil).has("lease_ms", "30000", "messages.0.id", `"1"`, "messages.0.delivery_count", "0", "ack", "")
	if !strings.Contains(r.text, whole) {
		t.Errorf("%s lacks %s", r.text, whole)
	}
	receipt := r.received().Messages[0].Receipt
	v.do("POST "+kitchen+"/settle", object{"release": []string{receipt}})
	r = v.do("POST "+kitchen+"/receive?fields=text&lease=1h", nil).has("messages.0.fields", `"{\"n\":9007199254740993}"`, "lease_ms", "3600000")
	v.do("POST "+kitchen+"/receive", object{"ack": []string{r.received().Messages[0].Receipt}}).has("ack", `["OK"]`, "messages.0.body", `"{\"a\": 1}"`)
	v.do("POST "+kitchen+"/receive", object{"ack": []string{}}).has("ack", "[]", "messages.0.key", `"raw"`, "messages.0.body", "null", "messages.0.body_base64", `"/wA="`)
	v.do("POST "+kitchen+"/receive?wait=0s", nil).has("messages", "[]", "lease_ms", "0")
}

func TestSettle(t *testing.T) {
	t.Parallel()
	n, v := single(t)
	v.do("POST "+orders+"/messages", bodies("ack", "nack", "release", "extend", "reject"))
	verbs := object{"reason": "burnt", "lease": "1h"}
	taken := v.take(5)
	for _, m := range taken {
		verbs[*m.Body] = []string{m.Receipt}
	}
	v.do("POST "+kitchen+"/settle", verbs).has("ack", `["OK"]`, "nack", `["OK"]`, "release", `["OK"]`, "extend", `["OK"]`, "reject", `["OK"]`, "failed", "0")
	for _, m := range v.take(2) {
		if want := map[string]int{"nack": 1, "release": 0}; m.FailedDeliveries != want[*m.Body] || *m.Body != "nack" && *m.Body != "release" {
			t.Errorf("%s came again, after %d failed deliveries", *m.Body, m.FailedDeliveries)
		}
	}
	v.do("POST "+kitchen+"/settle", object{"ack": []string{taken[0].Receipt, taken[1].Receipt}}).has("ack", `["OK","NOT_OWNER"]`, "failed", "1", "nack", "")
	admin := n.connect().Admin()
	eventually(t, "the rejected message is a dead letter", func() bool {
		for letter, err := range admin.DeadLetters(t.Context(), "failed", client.Letters{}) {
			return err == nil && strings.Contains(string(must(json.Marshal(letter))), "burnt")
		}
		return false
	})

	one := []string{taken[3].Receipt}
	v.ask("POST "+kitchen+"/settle", object{"ack": one, "nack": one}).refused(400, "INVALID_ARGUMENT", "twice")
	v.do("PUT "+orders+"/durables/bar", nil)
	v.ask("POST "+orders+"/durables/bar/settle", object{"ack": one}).refused(400, "INVALID_ARGUMENT", "kitchen")
	v.ask("POST "+orders+"/replies", object{"receipt": one[0], "message": object{}}).refused(400, "INVALID_ARGUMENT", "not a request")
	v.do("POST "+kitchen+"/settle", object{"extend": one}).has("extend", `["OK"]`)
}

func TestDurables(t *testing.T) {
	t.Parallel()
	n, v := single(t)
	v.do("POST "+orders+"/messages", `{"messages":[{"fields":{"to":"bar"}},{"fields":{"to":"grill"}},{"fields":{"to":"bar"}}]}`)
	const bar = orders + "/durables/bar"
	v.ask("POST "+bar+"/receive", nil).refused(404, "NO_SUCH_DURABLE", "bar")
	v.ask("DELETE "+bar, nil).refused(404, "NO_SUCH_DURABLE", "bar")
	for from, first := range map[any]string{"earliest": `"1"`, 2: `"3"`, "1960-01-01T00:00:00Z": `"1"`, "2020-01-01T00:00:00Z": `"1"`, "new": ""} {
		wanted := object{"kind": "shared", "matcher": object{"to": "bar"}, "from": from}
		v.do("PUT "+bar, wanted).has("created", "true")
		v.do("PUT "+bar, wanted).has("created", "false")
		v.do("POST "+bar+"/receive?wait="+map[bool]string{true: "0s", false: "1m"}[first == ""], nil).has("messages.0.id", first)
		v.do("DELETE "+bar, nil)
	}
	v.do("PUT "+bar, nil)
	v.ask("PUT "+bar+"?kind=shared", nil).refused(409, "KIND_MISMATCH", "")
	must(n.connect().Subscribe(t.Context(), "orders", client.Durable("bar")))
	v.ask("POST "+bar+"/receive", nil).refused(409, "ALREADY_SUBSCRIBED", "")
	v.ask("DELETE "+bar, nil).refused(409, "ALREADY_SUBSCRIBED", "")
	if r := v.ask("DELETE "+kitchen, nil); r.status/100 != 4 {
		t.Errorf("a durable of the definition is deleted: %d %s", r.status, r.text)
	}
}

// A message of the largest size passes in Base64. An answer has no second one, and that one comes next without a failure.
func TestLargeMessages(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	n, v := single(t)
	v.do("POST "+orders+"/messages", object{"messages": []object{{"body_base64": make([]byte, 3<<20+1<<10)}}})
	v.take(1)
	// Compressed messages take little of what a receive asks for.
	p := must(n.connect().Publisher(t.Context(), "orders", client.WithCompression(message.CompressS2)))
	for range 5 {
		must(p.Publish(t.Context(), &message.Message{Body: []byte(strings.Repeat("a", 1<<20))}))
	}
	for got := 0; got < 5; {
		r := v.do("POST "+kitchen+"/receive?max=10&lease=1h", nil)
		for _, m := range r.received().Messages {
			if got++; m.FailedDeliveries > 0 || len(r.text) > httpjson.MaxPage+100 {
				t.Fatalf("an answer has %d bytes, and message %s has %d failed deliveries", len(r.text), m.ID, m.FailedDeliveries)
			}
		}
	}
	eventually(t, "the requests hold no memory", func() bool { return n.api.memory.inUse() == 0 })
}

func TestMessagesOfACallerWhoLeftComeAgain(t *testing.T) {
	t.Parallel()
	n, v := single(t)
	gone := v
	var leave context.CancelFunc
	gone.ctx, leave = context.WithCancel(t.Context())
	left := gone.later("POST "+kitchen+"/receive?wait=1m&lease=1h", nil)
	n.awaitWaiting(1)
	leave()
	<-left
	n.awaitWaiting(0)
	v.do("POST "+orders+"/messages", bodies("soup"))

	// This caller leaves between the take and its answer.
	var w brokenWriter
	n.api.ServeHTTP(&w, v.prepare("POST "+kitchen+"/receive?wait=1m&lease=1h", nil))
	if m := v.take(1)[0]; m.FailedDeliveries != 0 || w.status != http.StatusOK {
		t.Errorf("%d failed deliveries after an answer with status %d", m.FailedDeliveries, w.status)
	}
}

// brokenWriter is the connection of a caller who has disconnected.
type brokenWriter struct{ status int }

func (*brokenWriter) Header() http.Header       { return http.Header{} }
func (w *brokenWriter) WriteHeader(status int)  { w.status = status }
func (*brokenWriter) Write([]byte) (int, error) { return 0, http.ErrAbortHandler }

func TestRequestAndReply(t *testing.T) {
	t.Parallel()
	_, v := single(t)
	v.ask("POST "+bills+"/requests", object{"message": object{}}).refused(409, "NO_REPLIER", "")
	asked := v.later("POST "+orders+"/requests", object{"message": object{"body": "ping"}})
	m := v.take(1)[0]
	if !m.Request {
		t.Errorf("%+v is not marked as a request", m)
	}
	answer := object{"receipt": m.Receipt, "message": object{"body": "pong"}}
	v.ask("POST "+bills+"/replies", answer).refused(400, "INVALID_ARGUMENT", "orders")
	v.do("POST "+orders+"/replies", answer).has("confirmed", "true")
	(<-asked).has("message.body", `"pong"`)
}

// Each request goes to another server. The leader stops in between, while a receive and a watch wait there.
func TestAnyServerContinues(t *testing.T) {
	t.Parallel()
	nodes := start(t, 3, nil)
	nodes[0].apply(shop(3))
	nodes[0].visit(nil).do("PUT "+seats+"/keys/a", object{"body": 1})
	for i, n := range nodes {
		n.visit(nil).with("Idempotency-Key", "once").do("POST "+orders+"/messages", bodies("soup")).has("ids", `["1"]`, "duplicate", fmt.Sprint(i > 0))
	}
	lead := -1
	eventually(t, "a server leads", func() bool {
		for _, s := range must(nodes[0].connect().Admin().Status(t.Context())).Clusters[0].Services {
			if s.State == "leader" {
				lead = int(s.Server[1] - '1')
			}
		}
		return lead >= 0
	})
	leader, second, third := nodes[lead], nodes[(lead+1)%3], nodes[(lead+2)%3]
	v := leader.visit(nil)
	receipt := v.take(1)[0].Receipt
	stopped, continued := v.later("POST "+kitchen+"/receive?wait=1m", nil), second.visit(nil).later("POST "+kitchen+"/receive?wait=1m", nil)
	watch := v.watch(seats + "/watch")
	watch.expect("reset", "put a", "ready")
	leader.awaitWaiting(1 + watchWeight)
	second.awaitWaiting(1)
	if err := leader.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if r := (<-stopped).refused(503, "STOPPING", "another"); r.header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	watch.expect("error STOPPING")

	v = third.visit(nil)
	v.do("POST "+kitchen+"/settle", object{"extend": []string{receipt}}).has("extend", `["OK"]`)
	v.with("Idempotency-Key", "once").do("POST "+orders+"/messages", bodies("soup")).has("duplicate", "true")
	v.do("POST "+orders+"/messages", bodies("salad"))
	(<-continued).has("messages.0.body", `"salad"`)
	v.do("PUT "+seats+"/keys/b", object{"body": 2})
	v.with("Last-Event-ID", watch.id).watch(seats + "/watch").expect("put b")
}

// leftLate is the context of a caller who closes its side of the connection just when the messages have come.
type leftLate struct{ context.Context }

func (leftLate) Done() <-chan struct{} { return nil }
func (leftLate) Err() error            { return context.Canceled }

// Such a caller may still read. It must not get status 200 without the messages.
func TestReceiveOfACallerWhoLeavesLate(t *testing.T) {
	t.Parallel()
	n, v := single(t)
	v.do("POST "+orders+"/messages", bodies("soup"))
	r, w := v.prepare("POST "+kitchen+"/receive?lease=1h&wait=1m", nil), httptest.NewRecorder()
	n.api.ServeHTTP(deadlined{w}, r.WithContext(leftLate{context.Background()}))
	result{t: t, status: w.Code, text: w.Body.String()}.refused(503, "TIMEOUT", "")
	if m := v.take(1)[0]; m.FailedDeliveries != 0 {
		t.Errorf("%d deliveries have failed", m.FailedDeliveries)
	}
}

type deadlined struct{ *httptest.ResponseRecorder }

func (deadlined) SetWriteDeadline(time.Time) error { return nil }
