package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
)

func TestBodyIsBounded(t *testing.T) {
	for _, length := range []int64{maxBody + 1, -1} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(strings.Repeat(" ", maxBody+1)))
		r.Header.Set("Content-Type", "application/json")
		r.ContentLength = length
		if _, err := readParams(&route{}, nil, r); err == nil || httpjson.Describe(err).Status() != http.StatusRequestEntityTooLarge {
			t.Errorf("Content-Length %d: %v", length, err)
		}
	}
}

func TestSessionsAreBounded(t *testing.T) {
	s, now := newSessions(), time.Now()
	begin := func(user string) string {
		now = now.Add(time.Millisecond)
		return s.begin(access.Principal{Subject: realm.Subject{Name: user}}, now)
	}
	valid := func(cookie string) bool {
		_, ok := s.use(cookie, now)
		return ok
	}
	alice, first := begin("alice"), begin("bob")
	for range maxSessionsOfUser {
		begin("bob")
	}
	if valid(first) || !valid(alice) || len(s.mu.all) != maxSessionsOfUser+1 {
		t.Errorf("after many logins of bob: %d sessions; his first one is valid: %v", len(s.mu.all), valid(first))
	}
	for i := len(s.mu.all); i < maxSessions; i++ {
		s.mu.all[keyOf(fmt.Sprint(i))] = &session{began: now, used: now}
	}
	if last := begin("carol"); len(s.mu.all) != maxSessions || !valid(last) {
		t.Errorf("%d sessions", len(s.mu.all))
	}
	busy, idle, began := begin("dave"), begin("erin"), now
	for now = now.Add(sessionIdle / 2); now.Sub(began) < sessionLife; now = now.Add(sessionIdle / 2) {
		if !valid(busy) || now.Sub(began) == sessionIdle && valid(idle) {
			t.Fatalf("after %v, a busy session has ended, or an idle one has not", now.Sub(began))
		}
	}
	if valid(busy) {
		t.Error("a session lasts longer than its life")
	}
}

func TestThreeOutcomes(t *testing.T) {
	noLeader := &client.Error{Reason: "NO_LEADER", Retryable: true}
	for _, c := range []struct {
		err  error
		want string
	}{
		{noLeader, "503 NO_LEADER not_done"},
		{errors.Join(client.ErrOutcomeUnknown, noLeader), "504 OUTCOME_UNKNOWN unknown"},
		{after(noLeader, object{}, false), "503 NO_LEADER not_done"},
		{after(noLeader, object{}, true), "409 NO_LEADER partial"},
		{after(client.ErrOutcomeUnknown, object{}, true), "504 OUTCOME_UNKNOWN unknown"},
		{context.DeadlineExceeded, "503 TIMEOUT not_done"},
		{httpjson.Doubtful(context.DeadlineExceeded), "504 OUTCOME_UNKNOWN unknown"},
		{httpjson.Doubtful(&client.Error{Reason: "PERMISSION_DENIED"}), "403 PERMISSION_DENIED not_done"},
	} {
		f := httpjson.Describe(c.err)
		if got := fmt.Sprint(f.Status(), " ", f.Reason, " ", f.Outcome); got != c.want {
			t.Errorf("%v: %s, want %s", c.err, got, c.want)
		}
	}
}

// Ids become strings, and no text of a user changes.
func FuzzEncode(f *testing.F) {
	f.Add(`{"id":5,"x_id":6}`, uint64(1)<<63)
	f.Add(`x_id\`, uint64(0))
	f.Fuzz(func(t *testing.T, text string, n uint64) {
		var got, want any
		if err := errors.Join(
			json.Unmarshal(must(httpjson.Encode(object{"a": text, "id": n, "last_id": n, "token": n, "valid": 1, "realm_id": text})), &got),
			json.Unmarshal(must(json.Marshal(object{"a": text, "id": fmt.Sprint(n), "last_id": fmt.Sprint(n), "token": fmt.Sprint(n), "valid": 1, "realm_id": text})), &want),
		); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v, want %v: %v", got, want, err)
		}
	})
}

// Every request is either read or refused as the caller's mistake.
func FuzzReadParams(f *testing.F) {
	f.Add("limit=5&from_time=10m", `{"ids":[1,"1:2"],"matcher":{"a":1},"stores":["x"]}`)
	f.Add("document=a", `{"messages":[{"fields":"{\"a\":1}","body_base64":"AA=="}],"for":"1h"}`)
	all := &route{params: "document user"}
	for name := range kinds {
		all.params += " " + name
	}
	f.Fuzz(func(t *testing.T, query, body string) {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body))
		r.URL = &url.URL{RawQuery: query}
		r.Header.Set("Content-Type", "application/json")
		if _, err := readParams(all, nil, r); err != nil && httpjson.Describe(err).Reason != "INVALID_ARGUMENT" {
			t.Error(err)
		}
	})
}
