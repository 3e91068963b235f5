//go:build integration

package dataapi

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
)

func keyed(key string, texts ...string) object {
	p := bodies(texts...)
	p["idempotency_key"] = key
	return p
}

var invalidPart = object{"messages": []object{{"ttl": "soon"}}}

func several(parts ...object) object { return object{"publishes": parts} }

func TestJoinedPublishesStayApart(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testJoinedPublishesStayApart)
}

func testJoinedPublishesStayApart(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.NewReplacer("retention: {time: 1h}", "max_message_size: 1KiB", "type: shared,", `type: shared, matcher: '{"table":7}',`).Replace(shop(1)))
	v := n.visit(nil)
	const join, alone = "POST " + orders + "/publishes", "POST " + orders + "/messages"
	v.With("Idempotency-Key", "a").Do(alone, bodies("a"))
	wanted := object{"messages": []object{{"fields": object{"table": 7}}}, "delay": "1h"}
	r := v.Do(join, several(
		keyed("a", "a"), keyed("b", "b", "b"), keyed("a", "other"), bodies(strings.Repeat("x", 2000)), invalidPart, wanted,
	)).Has("results.0.published.ids", `["1"]`, "results.0.published.duplicate", "true", "results.1.published.interested", "false", "results.5.published.interested", "true")
	for i, want := range []string{"", "", "CONFLICT", "MESSAGE_TOO_LARGE", "INVALID_ARGUMENT", ""} {
		if got := r.TextAt(fmt.Sprintf("results.%d.error.reason", i)); got != want {
			t.Errorf("publish %d has the error %q, want %q", i, got, want)
		}
	}
	v.With("Idempotency-Key", "b").Do(alone, bodies("b", "b")).Has("ids", r.At("results.1.published.ids"), "duplicate", "true")
	if taken := messagesOf(v.Do("POST "+kitchen+"/receive", `{"wait": "1s"}`)); len(taken) > 0 {
		t.Errorf("message %s came before its delay", taken[0].ID)
	}
	answer := must(v.Open(v.Prepare(join, `{"publishes": [{"messages": [{}], "delay": null}]}`))) // the OpenAPI document has only the plain form
	defer func() { _ = answer.Body.Close() }()
	if text := string(must(io.ReadAll(answer.Body))); !strings.Contains(text, `"published"`) {
		t.Errorf("a delay of null: %s", text)
	}
	v.Ask(join, several(slices.Repeat([]object{bodies("a", "b")}, 501)...)).Refused(400, "INVALID_ARGUMENT", "together")
	v.With("Idempotency-Key", "whole").Ask(join, several(bodies("a"))).Refused(400, "INVALID_ARGUMENT", "idempotency_key")
}

// A store takes what fits, and the others are known not to be stored. Each gets its own answer, and none waits for room.
func TestJoinedPublishesAtAFullStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testJoinedPublishesAtAFullStore)
}

func testJoinedPublishesAtAFullStore(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.Replace(shop(1), "retention: {time: 1h}", "message_limit: 71", 1))
	v, many := n.visit(nil), several(slices.Repeat([]object{bodies("soup")}, 200)...)
	const join = "POST " + orders + "/publishes?timeout=1s"
	v.Do(join, several(keyed("first", "tea")))
	if text := v.Do(join, many).Text; strings.Count(text, `"ids"`) != 70 || strings.Count(text, `"STORE_FULL"`) != 130 {
		t.Errorf("%s", text)
	}
	began := time.Now()
	v.Do(join, many).Has("results.199.error.reason", `"STORE_FULL"`)
	v.Do(join, several(append(slices.Repeat([]object{bodies("soup")}, 200), keyed("first", "tea"))...)).Has("results.200.published.duplicate", "true")
	if waited := time.Since(began); waited >= time.Second { // of virtual time
		t.Errorf("the publishes have waited %v for room", waited)
	}
}

// If a server can serve no publish, the status says so, and it does that in time.
func TestJoinedPublishesWithoutALeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testJoinedPublishesWithoutALeader)
}

func testJoinedPublishesWithoutALeader(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shop(3))
	v, many := nodes[0].visit(nil), slices.Repeat([]object{bodies("soup")}, 200)
	const join = "POST " + orders + "/publishes?timeout=1s"
	v.Do(join, several(bodies("tea")))
	nodes[1].Kill()
	nodes[2].Kill()
	time.Sleep(2 * time.Second) // s1 is not unfit yet, so its requests wait for a leader
	began := time.Now()
	v.Raw(join, several(many...)).Has("error.outcome", `"not_done"`, "error.retryable", "true")
	if waited := time.Since(began); waited > 1250*time.Millisecond { // of virtual time; the packages wait so long
		t.Errorf("the answer has come after %v", waited)
	}
	v.Do(join, several(append(many, invalidPart)...)).Has("results.199.error.reason", `"TIMEOUT"`, "results.200.error.reason", `"INVALID_ARGUMENT"`)
}

func TestRefusedPartsAreCountedOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRefusedPartsAreCountedOnce)
}

func testRefusedPartsAreCountedOnce(t *testing.T) {
	n, v := single(t)
	v.With("Idempotency-Key", "a").Do("POST "+bills+"/messages", bodies("a"))
	v.Do("POST "+bills+"/publishes", several(bodies("b"), keyed("a", "other"), bodies(strings.Repeat("x", 2000)), invalidPart, invalidPart))
	expectMetrics(t, []*node{n}, map[string]int{
		"publish_refusals_total": 4, `publish_refusals_total reason="CONFLICT"`: 1,
		`publish_refusals_total reason="MESSAGE_TOO_LARGE"`: 1, `publish_refusals_total reason="INVALID_ARGUMENT"`: 2,
	})
}

func TestKeysInUseAreCounted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testKeysInUseAreCounted)
}

func testKeysInUseAreCounted(t *testing.T) {
	n, v := single(t)
	v.Do("POST "+orders+"/publishes", several(keyed("perdure-auto:1:a", "a"), keyed("perdure-auto:1:b", "b"), keyed("order 1", "c")))
	text := string(n.metrics())
	for _, want := range []string{`kind="automatic",server="s1",store="orders"} 2`, `kind="chosen",server="s1",store="orders"} 1`} {
		if !strings.Contains(text, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}
