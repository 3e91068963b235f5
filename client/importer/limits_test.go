//go:build integration

package importer

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// A subscriber makes room. A second run cuts the same batches, although the limit has changed.
func TestImportPassesASmallStore(t *testing.T) {
	for _, limit := range []string{"message_limit: 100", "byte_limit: 32KiB"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				const document = `realm: test
clusters: [{name: main, services: [{name: main-1, server: s1}], stores: [{name: flights, %s, durables: [{name: all, type: standard}]}]}]
endpoints: [{name: flights, store: flights, default_durable: all}]`
				cluster := perduretest.Start(t, perduretest.MemoryNetwork(), perduretest.Realm(fmt.Sprintf(document, limit)))
				r, text, o := &rig{client: cluster.Connect(t), dir: t.TempDir()}, numbered(600, false), Options{Timeout: time.Minute}
				done := make(chan struct{})
				go func() {
					defer close(done)
					wrong := text[:strings.Index(text, `{"fields":{"n":400}`)] + "{\"wrong\":1}\n"
					if report, err := r.run(t, "flights", wrong, o); report.Published < 300 || !report.Resumable {
						t.Errorf("%+v, %v", report, err)
					}
					_, err := r.client.Admin().ApplyRealm(t.Context(), fmt.Appendf(nil, document, "message_limit: 1000"), "realm.yaml")
					if err == nil {
						_, err = r.run(t, "flights", text, o)
					}
					if err != nil {
						t.Error(err)
					}
				}()
				r.want(t, 600)
				<-done
			})
		})
	}
}

func realmWith(durables string) string {
	return `realm: test
clusters: [{name: main, services: [{name: main-1, server: s1}], stores: [{name: flights, durables: [` + durables + `]}]}]
endpoints: [{name: flights, store: flights, default_durable: all}]`
}

func withDurables(t *testing.T, durables string) *rig {
	cluster := perduretest.Start(t, perduretest.MemoryNetwork(), perduretest.Realm(realmWith(durables)))
	return &rig{client: cluster.Connect(t), dir: t.TempDir()}
}

func TestImportPassesADurableThatRefuses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r, done := withDurables(t, "{name: all, type: standard, message_limit: 10, discard: refuse}"), make(chan struct{})
		go func() {
			defer close(done)
			if _, err := r.run(t, "flights", numbered(50, false), Options{Timeout: time.Minute}); err != nil {
				t.Error(err)
				_ = r.client.Close(t.Context()) // it ends the subscriber
			}
		}()
		r.want(t, 50)
		<-done
	})
}

func TestImportWarnsBeforeADurableDiscards(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := withDurables(t, "{name: all, type: standard, message_limit: 6, discard: oldest}, "+
			"{name: other, type: standard, message_limit: 1, discard: oldest, matcher: {n: 77}}")
		var warnings []string
		o := Options{OnWarning: func(text string) {
			warnings = append(warnings, text)
			if d, err := r.client.Admin().Durable(t.Context(), "flights", "all"); err != nil || d.Matched != 6 {
				t.Errorf("at the warning: %+v, %v", d, err)
			}
		}}
		for _, want := range []int{0, 0, 1} {
			if _, err := r.run(t, "flights", numbered(3, false), o); err != nil || len(warnings) != want {
				t.Errorf("%v, and the warnings %q", err, warnings)
			}
		}
	})
}

// The second run cuts the same batches, although the limit has gone.
func TestImportCutsOnlyTheBatchesOfADurableThatRefuses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const all = "{name: all, type: standard}, {name: tiny, type: standard, matcher: {n: 20}"
		r, text := withDurables(t, all+", message_limit: 1, discard: refuse}"), numbered(50, false)
		var sizes []int
		o := Options{OnOutcome: func(o Outcome) { sizes = append(sizes, o.Messages) }}
		if _, err := r.run(t, "flights", text+"{\"wrong\":1}\n", o); err == nil {
			t.Error("the wrong line is imported")
		}
		if _, err := r.client.Admin().ApplyRealm(t.Context(), []byte(realmWith(all+"}")), "realm.yaml"); err != nil {
			t.Fatal(err)
		}
		if _, err := r.run(t, "flights", text, o); err != nil || fmt.Sprint(sizes) != "[20 1 29]" {
			t.Errorf("%v, and the batches %v", err, sizes)
		}
		r.want(t, 50)
	})
}

func TestLostDeadLettersComeInOneBatch(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := withDurables(t, "{name: all, type: standard}, {name: tiny, type: standard, message_limit: 1, discard: refuse}")
		var text string
		for id := range 9 {
			text += fmt.Sprintf(`{"store":"flights","durables":["all"],"fields":{},"body":"x","headers":{%q:"expired"},"lost":{"id":"%d"}}`+"\n", message.HeaderReason, id+1)
		}
		var sizes []int
		_, err := r.run(t, "flights", text, Options{OnOutcome: func(o Outcome) { sizes = append(sizes, o.Messages) }})
		if err != nil || fmt.Sprint(sizes) != "[9]" {
			t.Errorf("%v, and the batches %v", err, sizes)
		}
		for stored, err := range r.client.Browse(t.Context(), "flights") {
			if err != nil {
				t.Fatal(err)
			}
			if m, err := stored.Message(); err != nil || len(m.Headers) != 1 {
				t.Errorf("%+v, %v", m, err)
			}
		}
	})
}

// No list of durables shows the backlog of a link.
func TestImportKeepsToTheLimitOfALink(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const document = `realm: test
clusters: [{name: main, stores: [{name: flights, endpoint: {}}, {name: copy, retention: {messages: 100}}]}]
links: [{name: up, from: flights, to: copy, message_limit: 8}]`
		cluster := perduretest.Start(t, perduretest.MemoryNetwork(), perduretest.Realm(document))
		r, largest := &rig{client: cluster.Connect(t), dir: t.TempDir()}, 0
		o := Options{Timeout: time.Minute, OnOutcome: func(o Outcome) { largest = max(largest, o.Messages) }}
		if _, err := r.run(t, "flights", numbered(50, false), o); err != nil || largest != 2 {
			t.Errorf("the largest batch has %d messages: %v", largest, err)
		}
	})
}
