//go:build integration

package dataapi

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

func TestKeys(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testKeys)
}

func testKeys(t *testing.T) {
	_, v := single(t)
	const key = seats + "/keys/12%2FA"
	v.Ask("GET "+key, nil).Refused(404, "NO_SUCH_DURABLE", "seats")
	first := v.With("If-None-Match", "*").Do("PUT "+key, object{"body": "Ada", "ttl": "1h"}).Has("revision", `"1"`)
	tag := first.Header.Get("ETag")
	v.Do("GET "+seats+"/keys/12/A?stale=1m", nil).Has("key", `"12/A"`, "body", `"Ada"`, "version", tag, "ttl", `"1h0m0s"`)
	v.With("If-None-Match", "*").Ask("PUT "+key, object{"body": "Bob"}).Refused(412, "CONFLICT", "")
	if r := v.With("If-None-Match", `"0", W/`+tag).Ask("GET "+key, nil); r.Status != 304 {
		t.Errorf("an unchanged key: %d %s", r.Status, r.Text)
	}

	change := v.With("If-Match", tag, "Idempotency-Key", "move", "Content-Type", bytesType)
	second := change.Do("PUT "+key, "\xffBob")
	change.Do("PUT "+key, "\xffBob").Has("version", second.At("version"))
	change.Ask("PUT "+key, "Eve").Refused(409, "CONFLICT", "key")
	if r := v.With("Accept", bytesType, "If-None-Match", tag).Do("GET "+key, nil); r.Text != "\xffBob" || r.Header.Get("ETag") != second.At("version") {
		t.Errorf("the value is %q with the tag %s", r.Text, r.Header.Get("ETag"))
	}
	v.With("If-Match", tag).Ask("DELETE "+key, nil).Refused(412, "CONFLICT", "")
	v.With("If-Match", `"2@0000000000000001"`).Ask("DELETE "+key, nil).Refused(412, "CONFLICT", "history")
	v.With("If-Match", second.At("version")).Do("DELETE "+key, nil)
	v.Do("DELETE "+key, nil)
	v.Ask("GET "+key, nil).Refused(404, "NOT_FOUND", "12/A")

	// The client still has the deleted map open.
	v.Do("DELETE "+bills+"/durables/seats", nil)
	v.Ask("GET "+key, nil).Refused(404, "NO_SUCH_DURABLE", "seats")
	for path, want := range map[string]string{"_..": "..", "__.": "_.", "_a": "_a", "_": "_", "%2F": "/"} {
		v.Do("PUT "+seats+"/keys/"+path, object{"body_base64": ""})
		v.Do("GET "+seats+"/keys/"+path, nil).Has("key", `"`+want+`"`, "body", `""`)
	}
	v.Ask("POST "+bills+"/durables/seats/receive", nil).Refused(409, "KIND_MISMATCH", "")
}

func TestPagesOfKeys(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testPagesOfKeys)
}

func testPagesOfKeys(t *testing.T) {
	n, _ := single(t)
	n.Apply(strings.Replace(shop(1), ", max_message_size: 1KiB", "", 1))
	v := n.visit(nil).With("Content-Type", bytesType)
	for key, size := range map[string]int{"a1": 1, "a2": 1, "a3": takeBytes / 2, "a4": takeBytes + 1, "a5": 1, "a6": 1, "a7": 1, "a8": 1, "b": 1} {
		v.Do("PUT "+seats+"/keys/"+key, strings.Repeat("x", size))
	}
	var pages []string
	for from, more := "", true; more; more = from != "" {
		r := v.Do("GET "+seats+"/keys?prefix=a&limit=3&from="+url.QueryEscape(from), nil)
		pages, from = append(pages, r.TextAt("entries.0.key")+"+"+r.At("entries.#")), r.TextAt("next")
	}
	if got := fmt.Sprint(pages); got != "[a1+3 a4+1 a5+3 a8+1]" {
		t.Errorf("the pages are %s", got)
	}
	v.Do("GET "+seats+"/keys?prefix=c", nil).Has("entries", "[]", "next", "")
}

func TestWatchContinuesWithinThePresentValues(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWatchContinuesWithinThePresentValues)
}

func testWatchContinuesWithinThePresentValues(t *testing.T) {
	_, v := single(t)
	put := func(keys ...string) {
		for _, key := range keys {
			v.Do("PUT "+seats+"/keys/"+key, object{"body": 1})
		}
	}
	for _, route := range []string{seats + "/watch", seats + "/watch?prefix=a"} {
		after := func(id string) *stream { return openWatch(v.With("Last-Event-ID", id), route) }
		put("a4", "a3", "a2", "a1", "a0")
		v.Do("DELETE "+seats+"/keys/a0", nil) // before the watch, so no caller hears of it
		first := openWatch(v, route)
		first.expect("reset", "put a4", "put a3")
		second := after(first.id)
		second.expect("put a2", "put a1")
		after(second.id).expect("ready")

		// Keys on both sides of the position change while the caller is away.
		v.Do("DELETE "+seats+"/keys/a4", nil)
		put("a2", "a3")
		third := after(first.id)
		third.expect("put a1", "delete a4")
		fourth := after(third.id)
		fourth.expect("put a2", "put a3", "ready")
		put("a5")
		fourth.expect("put a5")

		// Release 0.6 reads such an id without its mark.
		after(strings.Replace(first.id, ".0", ".", 1)).expect("reset", "put a1")

		v.Do("DELETE "+bills+"/durables/seats", nil)
		put("a6")
		after(first.id).expect("reset", "put a6", "ready")
		v.Do("DELETE "+bills+"/durables/seats", nil)
	}
}

func TestWatch(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWatch)
}

func testWatch(t *testing.T) {
	_, v := single(t)
	v.Ask("GET "+seats+"/watch", nil).Refused(404, "NO_SUCH_DURABLE", "seats")
	v.With("Origin", "http://other.example").Ask("GET "+seats+"/watch", nil).Refused(403, "PERMISSION_DENIED", "--http-origins")
	v.Do("PUT "+bills+"/durables/seats?kind=map", nil)
	live := openWatch(v, seats+"/watch?prefix=a")
	live.expect("reset", "ready")
	v.Do("PUT "+seats+"/keys/a1", object{"body": 1})
	live.expect("put a1")
	v.Do("PUT "+seats+"/keys/b", object{"body": 2})

	late := openWatch(v, seats+"/watch?prefix=a")
	late.expect("reset", "put a1", "ready")
	v.Do("DELETE "+seats+"/keys/a1", nil)
	live.expect("delete a1")
	v.Do("PUT "+seats+"/keys/a2", object{"body": 3})
	openWatch(v, seats+"/watch?after="+late.id).expect("delete a1", "put a2")
	openWatch(v.With("Last-Event-ID", "1@0000000000000001"), seats+"/watch?after="+late.id).expect("reset", "put b", "put a2", "ready")
	live.expect("put a2")
	v.Do("DELETE "+bills+"/durables/seats", nil)
	live.expect("error DURABLE_DELETED")

	// The keys went with the map, and a new map of that name has no deletions to tell.
	v.Do("PUT "+seats+"/keys/c", object{"body": 4})
	openWatch(v, seats+"/watch?after="+live.id).expect("reset", "put c", "ready")
}
