package catalog_test

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

const unruled = `realm: r
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: orders
        message_limit: 5000
        durables:
          - {name: work, type: shared, matcher: '{"a":1}'}
          - {name: audit, type: standard, prefetch: 7}
        templates:
          - {name: ftl.map.template, type: standard}
endpoints:
  - {name: orders, store: orders, templates: [ftl.map.template, ftl.shared.template], default_durable: audit}
`

// Without rules, the command and the state are to the byte those of release 0.1.0.
func TestWithoutRules(t *testing.T) {
	g := newGroup(t)
	b, err := catalog.Apply{Document: []byte(unruled), File: "f"}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	b = firstForm(t, b)
	const command, state = "fd22e869dabfdbf94971411979af67f06c529c151d08209099351340959d72d4", uint64(0xd697088f743e3f23)
	if got := fmt.Sprintf("%x", sha256.Sum256(b)); got != command {
		t.Errorf("the command has the sum %s, want %s", got, command)
	}
	results, err := g.Apply(1, 1, 1, [][]byte{b}, nil)
	if err != nil || results[0].Code != catalog.OK || g.Hash() != state || g.Extended() {
		t.Errorf("%v, %v: the state has the hash %x, want %x", results, err, g.Hash(), state)
	}
}

// Views have the rules, also those that were loaded or sent. Earlier versions stop at the command, and
// refuse the state.
func TestRules(t *testing.T) {
	document := strings.NewReplacer(
		"message_limit: 5000", "retention: {time: 1h, bytes: 1KiB, messages: 9}",
		"type: shared,", "type: shared, key: customer, key_order: true, message_ttl: 1m, message_limit: 5, byte_limit: 6, discard: newest, max_deliveries: 7, dead_letter: failed, backoff: [1s, 2s], ack_timeout: 3s,",
		"{name: ftl.map.template, type: standard}", "{name: feed, type: standard, durable_ttl: 1h, discard_failed: true}",
		"[ftl.map.template, ftl.shared.template]", "[feed, ftl.map.template]",
		"endpoints:", "      - {name: failed, retention: {time: 1h}}\nendpoints:",
	).Replace(unruled)
	b := apply(t, document, 0, false)
	command := &statepb.CatalogCommand{}
	if err := proto.Unmarshal(b, command); err != nil || command.GetExtended() == nil {
		t.Fatalf("%v, %v", command, err)
	}
	g := newGroup(t)
	g.must(b)
	if !g.Extended() {
		t.Error("earlier versions would load the state")
	}
	sent, err := catalog.DecodeView(g.View().Encode())
	if err != nil {
		t.Fatal(err)
	}
	rules := realm.Rules{
		MessageTTL: time.Minute, MessageLimit: 5, ByteLimit: 6, DiscardNewest: true, MaxDeliveries: 7, DeadLetter: "failed",
		Backoff: []time.Duration{time.Second, 2 * time.Second}, AckTimeout: 3 * time.Second, Key: "customer", KeyOrder: true,
	}
	feed := realm.Template{Name: "feed", Kind: realm.Standard, Prefetch: realm.DefaultStandardPrefetch, Rules: realm.Rules{DurableTTL: time.Hour, DiscardFailed: true}}
	current, _ := realm.Builtin(realm.BuiltinMap)
	for what, v := range map[string]*catalog.View{"live": g.View(), "loaded": g.reload().View(), "sent": sent} {
		s := v.Clusters[0].Stores[0]
		if !reflect.DeepEqual(s.Durables[0].Rules, rules) || s.Durables[1].Any() || s.Retention != (realm.Retention{Time: time.Hour, Bytes: 1024, Messages: 9}) {
			t.Errorf("%s: %+v", what, s)
		}
		if got := v.Endpoints["orders"].Templates; !reflect.DeepEqual(got, []realm.Template{feed, current}) || !reflect.DeepEqual(s.Templates, got[:1]) {
			t.Errorf("%s: templates %+v", what, got)
		}
	}
	// A definition without them does not undo that.
	g.must(apply(t, unruled, 0, false))
	if s := g.View().Clusters[0].Stores[0]; !g.Extended() || s.Durables[0].Any() || s.Retention.Any() {
		t.Errorf("%+v", s)
	}
}
