package dataapi

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testtier"
)

func TestKeys(t *testing.T) {
	t.Parallel()
	_, v := single(t)
	const key = seats + "/keys/12%2FA"
	v.ask("GET "+key, nil).refused(404, "NO_SUCH_DURABLE", "seats")
	first := v.with("If-None-Match", "*").do("PUT "+key, object{"body": "Ada", "ttl": "1h"}).has("revision", `"1"`)
	tag := first.header.Get("ETag")
	v.do("GET "+seats+"/keys/12/A?stale=1m", nil).has("key", `"12/A"`, "body", `"Ada"`, "version", tag, "ttl", `"1h0m0s"`)
	v.with("If-None-Match", "*").ask("PUT "+key, object{"body": "Bob"}).refused(412, "CONFLICT", "")
	if r := v.with("If-None-Match", `"0", W/`+tag).ask("GET "+key, nil); r.status != 304 {
		t.Errorf("an unchanged key: %d %s", r.status, r.text)
	}

	change := v.with("If-Match", tag, "Idempotency-Key", "move", "Content-Type", bytesType)
	second := change.do("PUT "+key, "\xffBob")
	change.do("PUT "+key, "\xffBob").has("version", second.at("version"))
	change.ask("PUT "+key, "Eve").refused(409, "CONFLICT", "key")
	if r := v.with("Accept", bytesType, "If-None-Match", tag).do("GET "+key, nil); r.text != "\xffBob" || r.header.Get("ETag") != second.at("version") {
		t.Errorf("the value is %q with the tag %s", r.text, r.header.Get("ETag"))
	}
	v.with("If-Match", tag).ask("DELETE "+key, nil).refused(412, "CONFLICT", "")
	v.with("If-Match", `"2@0000000000000001"`).ask("DELETE "+key, nil).refused(412, "CONFLICT", "history")
	v.with("If-Match", second.at("version")).do("DELETE "+key, nil)
	v.do("DELETE "+key, nil)
	v.ask("GET "+key, nil).refused(404, "NOT_FOUND", "12/A")

	// The client still has the deleted map open.
	v.do("DELETE "+bills+"/durables/seats", nil)
	v.ask("GET "+key, nil).refused(404, "NO_SUCH_DURABLE", "seats")
	for path, want := range map[string]string{"_..": "..", "__.": "_.", "_a": "_a", "_": "_", "%2F": "/"} {
		v.do("PUT "+seats+"/keys/"+path, object{"body_base64": ""})
		v.do("GET "+seats+"/keys/"+path, nil).has("key", `"`+want+`"`, "body", `""`)
	}
	v.ask("POST "+bills+"/durables/seats/receive", nil).refused(409, "KIND_MISMATCH", "")
}

func TestPagesOfKeys(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	n, _ := single(t)
	n.apply(strings.Replace(shop(1), ", max_message_size: 1KiB", "", 1))
	v := n.visit(nil).with("Content-Type", bytesType)
	for key, size := range map[string]int{"a1": 1, "a2": 1, "a3": takeBytes / 2, "a4": takeBytes + 1, "a5": 1, "a6": 1, "a7": 1, "a8": 1, "b": 1} {
		v.do("PUT "+seats+"/keys/"+key, strings.Repeat("x", size))
	}
	var pages []string
	for from, more := "", true; more; more = from != "" {
		r := v.do("GET "+seats+"/keys?prefix=a&limit=3&from="+url.QueryEscape(from), nil)
		pages, from = append(pages, r.textAt("entries.0.key")+"+"+r.at("entries.#")), r.textAt("next")
	}
	if got := fmt.Sprint(pages); got != "[a1+3 a4+1 a5+3 a8+1]" {
		t.Errorf("the pages are %s", got)
	}
	v.do("GET "+seats+"/keys?prefix=c", nil).has("entries", "[]", "next", "")
}

func TestWatch(t *testing.T) {
	t.Parallel()
	_, v := single(t)
	v.ask("GET "+seats+"/watch", nil).refused(404, "NO_SUCH_DURABLE", "seats")
	v.with("Origin", "http://other.example").ask("GET "+seats+"/watch", nil).refused(403, "PERMISSION_DENIED", "--http-origins")
	v.do("PUT "+bills+"/durables/seats?kind=map", nil)
	live := v.watch(seats + "/watch?prefix=a")
	live.expect("reset", "ready")
	v.do("PUT "+seats+"/keys/a1", object{"body": 1})
	live.expect("put a1")
	v.do("PUT "+seats+"/keys/b", object{"body": 2})

	late := v.watch(seats + "/watch?prefix=a")
	if late.expect("reset", "put a1"); late.id != "" {
		t.Errorf("a caller could resume within the present values, at %s", late.id)
	}
	late.expect("ready")
	v.do("DELETE "+seats+"/keys/a1", nil)
	live.expect("delete a1")
	v.do("PUT "+seats+"/keys/a2", object{"body": 3})
	v.watch(seats+"/watch?after="+late.id).expect("delete a1", "put a2")
	v.with("Last-Event-ID", "1@0000000000000001").watch(seats+"/watch?after="+late.id).expect("reset", "put b", "put a2", "ready")
	live.expect("put a2")
	v.do("DELETE "+bills+"/durables/seats", nil)
	live.expect("error DURABLE_DELETED")

	// The keys went with the map, and a new map of that name has no deletions to tell.
	v.do("PUT "+seats+"/keys/c", object{"body": 4})
	v.watch(seats+"/watch?after="+live.id).expect("reset", "put c", "ready")
}
