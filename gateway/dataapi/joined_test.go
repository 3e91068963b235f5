package dataapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

func keyed(key string, texts ...string) object {
	p := bodies(texts...)
	p["idempotency_key"] = key
	return p
}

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
		keyed("a", "a"), keyed("b", "b", "b"), keyed("a", "other"), bodies(strings.Repeat("x", 2000)), object{"messages": []object{{"ttl": "soon"}}}, wanted,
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
	v.Ask(join, several(slices.Repeat([]object{bodies("a", "b")}, 501)...)).Refused(400, "INVALID_ARGUMENT", "together")
	v.With("Idempotency-Key", "whole").Ask(join, several(bodies("a"))).Refused(400, "INVALID_ARGUMENT", "idempotency_key")
}

// A store takes what fits, and the others are known not to be stored. If it takes nothing, the status says so.
func TestJoinedPublishesAtAFullStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testJoinedPublishesAtAFullStore)
}

func testJoinedPublishesAtAFullStore(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply(strings.Replace(shop(1), "retention: {time: 1h}", "message_limit: 70", 1))
	v, many := n.visit(nil), several(slices.Repeat([]object{bodies("soup")}, 200)...)
	const join = "POST " + orders + "/publishes?timeout=1s"
	if text := v.Do(join, many).Text; strings.Count(text, `"ids"`) != 70 || strings.Count(text, `"STORE_FULL"`) != 130 {
		t.Errorf("%s", text)
	}
	v.Ask(join, many).Refused(503, "STORE_FULL", "")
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
