package admin

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// Each page is read by a new reader, as when a caller polls with the cursor.
func TestEventsAreMergedAcrossPages(t *testing.T) {
	text := ""
	page := func(want []string, answers ...*perdurepb.EventsResponse) {
		t.Helper()
		cursor, err := parseEventCursor(text)
		if err != nil {
			t.Fatal(err)
		}
		r := &eventReader{cursor: cursor, request: EventsRequest{Kinds: []string{"server"}}}
		var seen []sighting
		for _, m := range answers {
			seen = append(seen, r.take(m)...)
		}
		var got []string
		for _, e := range r.merge(seen) {
			got = append(got, fmt.Sprint(e.Server, e.Also, " ", e.Text))
		}
		if text = cursor.String(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	answer := func(server string, seconds ...int64) *perdurepb.EventsResponse {
		m := &perdurepb.EventsResponse{Server: server, Incarnation: 1<<63 + 1}
		for _, s := range seconds {
			m.Events = append(m.Events, &perdurepb.Event{Time: s * int64(time.Second), Kind: "server-down", Text: "down", Shared: true})
		}
		return m
	}
	page([]string{"a[b] down", "a[b] down"}, answer("b", 101, 104), answer("a", 100, 103)) // it happened twice
	page(nil, answer("c", 100, 104))
	page([]string{"d[] down"}, answer("d", 200))
	restarted := answer("a", 300)
	restarted.Incarnation, restarted.Missed, restarted.Events[0].Kind = 2, 7, "disk-full"
	page([]string{"a[] a has restarted; its last events may be lost", "a[] a has overwritten 7 earlier events"}, restarted)
}

func FuzzEventCursor(f *testing.F) {
	for _, text := range []string{`{"s":{"a":{"i":1,"l":2}},"f":[{"h":1,"t":2,"s":["a"]}]}`, `{"s":{},"f":[null]}`, `null`, `{`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := parseEventCursor(base64.RawURLEncoding.EncodeToString(b))
		if err != nil {
			if !errors.Is(err, client.ErrInvalidArgument) {
				t.Fatal(err)
			}
			return
		}
		c.Servers["a"] = eventPosition{}
		if fact, _ := c.see(&RealmEvent{Server: "a"}); !slices.Contains(fact.Servers, "a") {
			t.Errorf("the event is not recorded: %+v", fact)
		}
	})
}
