//go:build integration

package dataapi

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

func TestConditions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testConditions)
}

func testConditions(t *testing.T) {
	_, v := single(t)
	const key = seats + "/keys/k"
	value := object{"body": "Ada"}
	for _, c := range []struct {
		match, none     string // TAG is that of the key
		present, absent bool   // the condition holds
	}{
		{"*", "", true, false}, {`"x", W/TAG`, "", true, false}, {`"x"`, "", false, false}, {`"*"`, "", false, false},
		{"", "*", false, true}, {"", `"x", TAG`, false, true}, {"", `"x"`, true, true}, {"TAG", "TAG", false, false}, {"*", `"x"`, true, false},
	} {
		for _, method := range []string{"PUT", "DELETE"} {
			for exists, holds := range map[bool]bool{true: c.present, false: c.absent} {
				tag, by := v.Do("PUT "+key, value).Header.Get("ETag"), v
				if !exists {
					v.Do("DELETE "+key, nil)
				}
				for name, text := range map[string]string{"If-Match": c.match, "If-None-Match": c.none} {
					if text != "" {
						by = by.With(name, strings.ReplaceAll(text, "TAG", tag))
					}
				}
				before := v.Ask("GET "+key, nil).Text
				r := by.Ask(method+" "+key, map[string]any{"PUT": value}[method])
				unchanged := v.Ask("GET "+key, nil).Text == before
				if holds && (r.Status != http.StatusOK || unchanged != (method == "DELETE" && !exists)) || !holds && (r.Status != 412 || !unchanged) {
					t.Errorf("%s with %v; the key exists: %v: %d %s", method, by.Header, exists, r.Status, r.Text)
				}
			}
		}
	}

	// Concurrent changes do not fail a condition that holds all the time.
	tag := v.Do("PUT "+key, value).Header.Get("ETag")
	var changes []<-chan apitest.Answer
	for range 5 {
		changes = append(changes, v.With("If-Match", "*").Later("PUT "+key, value))
	}
	for _, answer := range changes {
		if r := <-answer; r.Status != http.StatusOK {
			t.Errorf("%d %s", r.Status, r.Text)
		}
	}
	v.With("If-Match", tag).Ask("GET "+key, nil).Refused(412, "CONFLICT", "If-Match")
	if r := v.With("If-Match", "*", "Accept", bytesType+", */*;q=0.1").Do("GET "+key, nil); r.Text != "Ada" {
		t.Errorf("the bare value is %s", r.Text)
	}

	// A repeat succeeds although its condition no longer holds.
	once := v.With("If-Match", "*", "Idempotency-Key", "once")
	once.Do("DELETE "+key, nil)
	once.Do("DELETE "+key, nil)
	once.Ask("PUT "+key, value).Refused(409, "CONFLICT", "other content")
	v.With("Idempotency-Key", `"once"`).Do("PUT "+key, value) // quotes are a part of a key, as in the keys that stores have
	once.Ask("PUT "+key, value).Refused(409, "CONFLICT", "other content")

	const durable = orders + "/durables/d"
	v.With("If-None-Match", "*").Do("PUT "+durable, nil)
	v.With("If-None-Match", "*").Ask("PUT "+durable, nil).Refused(412, "CONFLICT", "has a durable")
	v.With("If-Match", tag).Ask("DELETE "+durable, nil).Refused(412, "CONFLICT", "no ETag")
	v.With("If-Match", "*").Do("DELETE "+durable, nil)
}

func TestEveryChangeObeysItsKeyOrRefusesIt(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEveryChangeObeysItsKeyOrRefusesIt)
}

func testEveryChangeObeysItsKeyOrRefusesIt(t *testing.T) {
	_, v := single(t)
	repeatable := strings.Fields("createDurable subscribeTo changeDurable receive settle reply")
	for route, request := range guardedRoutes {
		if strings.HasPrefix(request, "GET") || strings.Contains(route.headers, "Idempotency-Key") || slices.Contains(repeatable, route.name) {
			continue
		}
		var body any
		if strings.Contains(route.params, "publishes!") {
			body = `{"publishes": [{"messages": [{}]}]}`
		}
		v.With("Idempotency-Key", "k").Ask(request, body).Refused(400, "INVALID_ARGUMENT", "Idempotency-Key")
	}
}
