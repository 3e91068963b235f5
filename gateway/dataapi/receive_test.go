//go:build integration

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
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

func TestMessagesKeepTheirContent(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMessagesKeepTheirContent)
}

func testMessagesKeepTheirContent(t *testing.T) {
	_, v := single(t)
	const whole = `"key":"k","ttl":"1h0m0s","fields":{"n":9007199254740993},"headers":{"a":"b"},"body":"say \"hi\"\n"`
	v.Do("POST "+orders+"/messages", `{"messages":[{`+whole+`},{"body":{"a": 1}}]}`).
		Has("ids", `["1","2"]`, "store", `"orders"`, "confirmed", "true", "interested", "true", "duplicate", "false")
	v.With("Content-Type", bytesType).Do("POST "+orders+"/messages?key=raw", "\xff\x00").Has("ids", `["3"]`)
	v.Do("GET "+orders+"/messages?limit=2", nil).Has("messages.#", "2", "next", `"3"`)

	r := v.Do("POST "+kitchen+"/receive", nil).Has("lease_ms", "30000", "messages.0.id", `"1"`, "messages.0.delivery_count", "0", "ack", "")
	if !strings.Contains(r.Text, whole) {
		t.Errorf("%s lacks %s", r.Text, whole)
	}
	receipt := messagesOf(r)[0].Receipt
	v.Do("POST "+kitchen+"/settle", object{"release": []string{receipt}})
	r = v.Do("POST "+kitchen+"/receive?fields=text&lease=1h", nil).Has("messages.0.fields", `"{\"n\":9007199254740993}"`, "lease_ms", "3600000")
	v.Do("POST "+kitchen+"/receive", object{"ack": []string{messagesOf(r)[0].Receipt}}).Has("ack", `["OK"]`, "messages.0.body", `"{\"a\": 1}"`)
	v.Do("POST "+kitchen+"/receive", object{"ack": []string{}}).Has("ack", "[]", "messages.0.key", `"raw"`, "messages.0.body", "null", "messages.0.body_base64", `"/wA="`)
	v.Do("POST "+kitchen+"/receive?wait=0s", nil).Has("messages", "[]", "lease_ms", "0")
}

func TestSettle(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSettle)
}

func testSettle(t *testing.T) {
	n, v := single(t)
	v.Do("POST "+orders+"/messages", bodies("ack", "nack", "release", "extend", "reject"))
	verbs := object{"reason": "burnt", "lease": "1h"}
	taken := take(v, 5)
	for _, m := range taken {
		verbs[*m.Body] = []string{m.Receipt}
	}
	v.Do("POST "+kitchen+"/settle", verbs).Has("ack", `["OK"]`, "nack", `["OK"]`, "release", `["OK"]`, "extend", `["OK"]`, "reject", `["OK"]`, "failed", "0")
	for _, m := range take(v, 2) {
		if want := map[string]int{"nack": 1, "release": 0}; m.FailedDeliveries != want[*m.Body] || *m.Body != "nack" && *m.Body != "release" {
			t.Errorf("%s came again, after %d failed deliveries", *m.Body, m.FailedDeliveries)
		}
	}
	v.Do("POST "+kitchen+"/settle", object{"ack": []string{taken[0].Receipt, taken[1].Receipt}}).Has("ack", `["OK","NOT_OWNER"]`, "failed", "1", "nack", "")
	admin := admin.New(n.Connect())
	eventually(t, "the rejected message is a dead letter", func() bool {
		for letter, err := range admin.DeadLetters(t.Context(), "failed", client.Letters{}) {
			return err == nil && strings.Contains(string(must(json.Marshal(letter))), "burnt")
		}
		return false
	})

	one := []string{taken[3].Receipt}
	v.Ask("POST "+kitchen+"/settle", object{"ack": one, "nack": one}).Refused(400, "INVALID_ARGUMENT", "twice")
	v.Do("PUT "+orders+"/durables/bar", nil)
	v.Ask("POST "+orders+"/durables/bar/settle", object{"ack": one}).Refused(400, "INVALID_ARGUMENT", "kitchen")
	v.Ask("POST "+orders+"/replies", object{"receipt": one[0], "message": object{}}).Refused(400, "INVALID_ARGUMENT", "not a request")
	v.Do("POST "+kitchen+"/settle", object{"extend": one}).Has("extend", `["OK"]`)
}

func TestDurables(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDurables)
}

func testDurables(t *testing.T) {
	n, v := single(t)
	v.Do("POST "+orders+"/messages", `{"messages":[{"fields":{"to":"bar"}},{"fields":{"to":"grill"}},{"fields":{"to":"bar"}}]}`)
	const bar = orders + "/durables/bar"
	v.Ask("POST "+bar+"/receive", nil).Refused(404, "NO_SUCH_DURABLE", "bar")
	v.Ask("DELETE "+bar, nil).Refused(404, "NO_SUCH_DURABLE", "bar")
	for from, first := range map[any]string{"earliest": `"1"`, 2: `"3"`, "1960-01-01T00:00:00Z": `"1"`, "2020-01-01T00:00:00Z": `"1"`, "new": ""} {
		wanted := object{"kind": "shared", "matcher": object{"to": "bar"}, "from": from}
		v.Do("PUT "+bar, wanted).Has("created", "true")
		v.Do("PUT "+bar, wanted).Has("created", "false")
		v.Do("POST "+bar+"/receive?wait="+map[bool]string{true: "0s", false: "1m"}[first == ""], nil).Has("messages.0.id", first)
		time.Sleep(time.Minute) // the lease ends
		v.Do("DELETE "+bar, nil)
	}
	v.Do("PUT "+bar, nil)
	v.Ask("PUT "+bar+"?kind=shared", nil).Refused(409, "KIND_MISMATCH", "")
	must(n.Connect().Subscribe(t.Context(), "orders", client.Durable("bar")))
	v.Ask("POST "+bar+"/receive", nil).Refused(409, "ALREADY_SUBSCRIBED", "")
	v.Ask("DELETE "+bar, nil).Refused(409, "ALREADY_SUBSCRIBED", "")
	if r := v.Ask("DELETE "+kitchen, nil); r.Status/100 != 4 {
		t.Errorf("a durable of the definition is deleted: %d %s", r.Status, r.Text)
	}
}

// A message of the largest size passes in Base64. An answer has no second one, and that one comes next without a failure.
func TestLargeMessages(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLargeMessages)
}

func testLargeMessages(t *testing.T) {
	n, v := single(t)
	v.Do("POST "+orders+"/messages", object{"messages": []object{{"body_base64": make([]byte, 3<<20+1<<10)}}})
	take(v, 1)
	// Compressed messages take little of what a receive asks for.
	p := must(n.Connect().Publisher(t.Context(), "orders", client.WithCompression(message.CompressS2)))
	for range 5 {
		must(p.Publish(t.Context(), &message.Message{Body: []byte(strings.Repeat("a", 1<<20))}))
	}
	for got := 0; got < 5; {
		r := v.Do("POST "+kitchen+"/receive?max=10&lease=1h", nil)
		for _, m := range messagesOf(r) {
			if got++; m.FailedDeliveries > 0 || len(r.Text) > httpjson.MaxPage+100 {
				t.Fatalf("an answer has %d bytes, and message %s has %d failed deliveries", len(r.Text), m.ID, m.FailedDeliveries)
			}
		}
	}
	eventually(t, "the requests hold no memory", func() bool { return n.api.host.Meter().Held() == 0 })
}

func TestMessagesOfACallerWhoLeftComeAgain(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMessagesOfACallerWhoLeftComeAgain)
}

func testMessagesOfACallerWhoLeftComeAgain(t *testing.T) {
	n, v := single(t)
	gone := v
	var leave context.CancelFunc
	gone.Ctx, leave = context.WithCancel(t.Context())
	left := gone.Later("POST "+kitchen+"/receive?wait=1m&lease=1h", nil)
	n.awaitWaiting(1)
	leave()
	<-left
	n.awaitWaiting(0)
	v.Do("POST "+orders+"/messages", bodies("soup"))

	// This caller leaves between the take and its answer.
	var w brokenWriter
	n.api.ServeHTTP(&w, v.Prepare("POST "+kitchen+"/receive?wait=1m&lease=1h", nil))
	if m := take(v, 1)[0]; m.FailedDeliveries != 0 || w.status != http.StatusOK {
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
	testnet.Bubble(t, testRequestAndReply)
}

func testRequestAndReply(t *testing.T) {
	_, v := single(t)
	v.Ask("POST "+bills+"/requests", object{"message": object{}}).Refused(409, "NO_REPLIER", "")
	asked := v.Later("POST "+orders+"/requests", object{"message": object{"body": "ping"}})
	m := take(v, 1)[0]
	if !m.Request {
		t.Errorf("%+v is not marked as a request", m)
	}
	answer := object{"receipt": m.Receipt, "message": object{"body": "pong"}}
	v.Ask("POST "+bills+"/replies", answer).Refused(400, "INVALID_ARGUMENT", "orders")
	v.Do("POST "+orders+"/replies", answer).Has("confirmed", "true")
	(<-asked).Has("message.body", `"pong"`)
}

// Each request goes to another server. The leader stops in between, while a receive and a watch wait there.
func TestAnyServerContinues(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testAnyServerContinues)
}

func testAnyServerContinues(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shop(3))
	nodes[0].visit(nil).Do("PUT "+seats+"/keys/a", object{"body": 1})
	for i, n := range nodes {
		n.visit(nil).With("Idempotency-Key", "once").Do("POST "+orders+"/messages", bodies("soup")).Has("ids", `["1"]`, "duplicate", fmt.Sprint(i > 0))
	}
	lead := -1
	eventually(t, "a server leads", func() bool {
		for _, s := range must(nodes[0].Connect().Admin().Status(t.Context())).Clusters[0].Services {
			if s.State == "leader" {
				lead = int(s.Server[1] - '1')
			}
		}
		return lead >= 0
	})
	leader, second, third := nodes[lead], nodes[(lead+1)%3], nodes[(lead+2)%3]
	v := leader.visit(nil)
	receipt := take(v, 1)[0].Receipt
	stopped, continued := v.Later("POST "+kitchen+"/receive?wait=1m", nil), second.visit(nil).Later("POST "+kitchen+"/receive?wait=1m", nil)
	watch := openWatch(v, seats+"/watch")
	watch.expect("reset", "put a", "ready")
	leader.awaitWaiting(2)
	second.awaitWaiting(1)
	if err := leader.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if r := (<-stopped).Refused(503, "STOPPING", "another"); r.Header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	watch.expect("error STOPPING")

	v = third.visit(nil)
	v.Do("POST "+kitchen+"/settle", object{"extend": []string{receipt}}).Has("extend", `["OK"]`)
	v.With("Idempotency-Key", "once").Do("POST "+orders+"/messages", bodies("soup")).Has("duplicate", "true")
	v.Do("POST "+orders+"/messages", bodies("salad"))
	(<-continued).Has("messages.0.body", `"salad"`)
	v.Do("PUT "+seats+"/keys/b", object{"body": 2})
	openWatch(v.With("Last-Event-ID", watch.id), seats+"/watch").expect("put b")
}

// leftLate is the context of a caller who closes its side of the connection just when the messages have come.
type leftLate struct{ context.Context }

func (leftLate) Done() <-chan struct{} { return nil }
func (leftLate) Err() error            { return context.Canceled }

// Such a caller may still read. It must not get status 200 without the messages.
func TestReceiveOfACallerWhoLeavesLate(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReceiveOfACallerWhoLeavesLate)
}

func testReceiveOfACallerWhoLeavesLate(t *testing.T) {
	n, v := single(t)
	v.Do("POST "+orders+"/messages", bodies("soup"))
	r, w := v.Prepare("POST "+kitchen+"/receive?lease=1h&wait=1m", nil), httptest.NewRecorder()
	n.api.ServeHTTP(deadlined{w}, r.WithContext(leftLate{context.Background()}))
	apitest.Answer{T: t, Status: w.Code, Text: w.Body.String()}.Refused(503, "TIMEOUT", "")
	if m := take(v, 1)[0]; m.FailedDeliveries != 0 {
		t.Errorf("%d deliveries have failed", m.FailedDeliveries)
	}
}

type deadlined struct{ *httptest.ResponseRecorder }

func (deadlined) SetWriteDeadline(time.Time) error { return nil }

func TestReceiptOfAnotherStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReceiptOfAnotherStore)
}

func testReceiptOfAnotherStore(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.Replace(shop(1), "1KiB}", "1KiB, durables: [{name: kitchen, type: shared}]}", 1) + "  - {name: alias, store: orders}\n")
	v := n.visit(nil)
	const alias = "POST /v1/endpoints/alias/durables/kitchen/settle"
	v.Do("POST "+orders+"/messages", bodies("a"))
	one := []string{take(v, 1)[0].Receipt}
	v.Do("POST "+bills+"/durables/kitchen/settle", object{"ack": one}).Has("ack", `["INVALID_ARGUMENT"]`, "failed", "1")
	v.Do(alias, object{"extend": one}).Has("extend", `["OK"]`)
	must(n.Connect().Admin().RewindDurable(t.Context(), "orders", "kitchen", client.FromEarliest()))
	v.Do(alias, object{"ack": one}).Has("ack", `["EPOCH_CHANGED"]`)
}

// A program that only makes sure that its durable exists need not repeat the subjects.
func TestCreateWithoutTheMatcher(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCreateWithoutTheMatcher)
}

func testCreateWithoutTheMatcher(t *testing.T) {
	_, v := single(t)
	const bar = orders + "/durables/bar"
	v.Do("PUT "+bar, object{"kind": "shared", "subjects": "orders.*.new"}).Has("created", "true")
	v.Do("PUT "+bar, object{"kind": "shared"}).Has("created", "false")
	v.Ask("PUT "+bar, object{"kind": "shared", "matcher": object{}}).Refused(409, "MATCHER_MISMATCH", "or none")
}

func TestHabitsOfSerializers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testHabitsOfSerializers)
}

func testHabitsOfSerializers(t *testing.T) {
	_, v := single(t)
	for _, body := range []string{`{"messages":[{}],"delay":null}`, `{"messages":[{"headers":{"a": 9007199254740993, "b":-1.50,"c":true,"d":"7"}}]}`} {
		answer := must(v.Open(v.Prepare("POST "+orders+"/messages", body))) // the OpenAPI document has only the plain forms
		if _ = answer.Body.Close(); answer.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", body, answer.Status)
		}
	}
	v.Do("POST "+kitchen+"/receive?max=2", nil).Has("messages.1.headers", `{"a":"9007199254740993","b":"-1.50","c":"true","d":"7"}`)
	v.Ask("POST "+orders+"/messages", `{"messages":[{"headers":{"a":{}}}]}`).Refused(400, "INVALID_ARGUMENT", "text in quotes")
	v.Ask("POST "+orders+"/messages", `{"messages":[{}],"if_last":null}`).Refused(400, "INVALID_ARGUMENT", "is null")
}
