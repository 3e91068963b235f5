package realm_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
)

const ruled = `realm: r
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: orders
        retention: {time: 24h}
        durables:
          - {name: work, type: shared, message_limit: 100, message_ttl: 1h}
          - {name: prices, type: last-value, key: article}
        templates:
          - {name: feed, type: standard, durable_ttl: 24h, byte_limit: 1MiB}
          - {name: carts, type: map}
      - name: failed
        retention: {messages: 10, bytes: 1KiB}
`

// A new rule that keeps less deletes messages. Diff says which, and Deletions names the same
// changes.
func TestRulesThatDelete(t *testing.T) {
	const store = "clusters[main].stores[orders]"
	for _, tc := range []struct {
		old, new string // in the definition
		want     realm.Change
		keeps    int64
	}{
		{"message_limit: 100", "message_limit: 99", realm.Change{Path: store + ".durables[work]", Detail: "message_limit: 100 -> 99 (deletes pending messages beyond it)", Destroys: true}, 99},
		{"message_limit: 100", "message_limit: 99, byte_limit: 5", realm.Change{Path: store + ".durables[work]", Detail: "message_limit: 100 -> 99 (deletes pending messages beyond it), byte_limit: none -> 5 (deletes pending messages beyond it)", Destroys: true}, 0},
		{"message_limit: 100", "message_limit: 101", realm.Change{Path: store + ".durables[work]", Detail: "message_limit: 100 -> 101"}, 0},
		{"message_limit: 100, ", "", realm.Change{Path: store + ".durables[work]", Detail: "message_limit: 100 -> none"}, 0},
		{"message_ttl: 1h", "message_ttl: 1m", realm.Change{Path: store + ".durables[work]", Detail: "message_ttl: 1h0m0s -> 1m0s (deletes pending messages that are older)", Destroys: true}, 0},
		{"type: shared", "type: shared, key_order: true, key: customer", realm.Change{Path: store + ".durables[work]", Detail: "key: none -> customer, key_order: none -> true"}, 0},
		{"durable_ttl: 24h", "durable_ttl: 1h", realm.Change{Path: store + ".templates[feed]", Detail: "durable_ttl: 1d -> 1h0m0s (deletes durables that were unused for longer)", Destroys: true}, 0},
		{"byte_limit: 1MiB", "byte_limit: 1KiB", realm.Change{Path: store + ".templates[feed]", Detail: "byte_limit: 1MiB -> 1KiB (deletes pending messages beyond it)", Destroys: true}, 0},
		{"{time: 24h}", "{time: 48h}", realm.Change{Path: store, Detail: "retention: {time: 1d} -> {time: 2d}"}, 0},
		{"{time: 24h}", "{time: 24h, messages: 5}", realm.Change{Path: store, Detail: "retention: {time: 1d} -> {time: 1d, messages: 5} (deletes messages that it no longer covers and no durable wants)", Destroys: true}, 0},
		{"        retention: {time: 24h}\n", "", realm.Change{Path: store, Detail: "retention: {time: 1d} -> none (deletes messages that it no longer covers and no durable wants)", Destroys: true}, 0},
	} {
		old, next := parse(t, ruled), parse(t, edit(t, ruled, tc.old, tc.new))
		tc.want.Action = realm.Update
		if got := realm.Diff(old, next); !slices.Equal(got, []realm.Change{tc.want}) {
			t.Errorf("%s: got\n%v, want\n%v", tc.new, got, tc.want)
		}
		var want []realm.Deletion
		if tc.want.Destroys {
			d := realm.Deletion{Path: tc.want.Path, Cluster: "main", Store: "orders", Durable: realm.RetentionDurable, Template: strings.Contains(tc.want.Path, "templates"), Keeps: tc.keeps}
			if _, name, found := strings.Cut(tc.want.Path, "s[orders]."); found {
				d.Durable = name[strings.Index(name, "[")+1 : len(name)-1]
			}
			want = append(want, d)
		}
		if got := realm.Exported(realm.Deletions(old, next)); !slices.Equal(got, want) {
			t.Errorf("%s: got\n%+v, want\n%+v", tc.new, got, want)
		}
		if problems := realm.CheckChange(old, next); len(problems) > 0 {
			t.Errorf("%s: %v", tc.new, problems)
		}
	}
}

// A durable that keeps the newest message of each key keeps its key.
func TestKeysThatCannotChange(t *testing.T) {
	old := parse(t, ruled)
	for _, tc := range [][3]string{
		{"key: article", "key: shop", `new.yaml:10:51: clusters[0].stores[0].durables[1].key: durable "prices" keeps the newest message for each value of the field article, which cannot change; define one under another name`},
		{", key: article", "", `new.yaml:10:13: clusters[0].stores[0].durables[1].key: durable "prices" keeps the newest message for each value of the field article, which cannot change; define one under another name`},
		{"type: map", "type: map, key: id", `new.yaml:13:43: clusters[0].stores[0].templates[1].key: durables made from template "carts" keep the newest message for each key that publishers give, which cannot change; define one under another name`},
		{"type: map", "type: last-value", `new.yaml:13:33: clusters[0].stores[0].templates[1].type: template "carts" is map and durables made from it cannot become last-value; define one under another name`},
	} {
		problems := realm.CheckChange(old, parse(t, edit(t, ruled, tc[0], tc[1])))
		if len(problems) != 1 || problems[0].String() != tc[2] {
			t.Errorf("%s: got\n%v, want\n%s", tc[1], problems, tc[2])
		}
	}
	made := realm.Made{Cluster: "main", Store: "orders", Name: "prices", Kind: realm.LastValue}
	if problems := realm.CheckMade(old, []realm.Made{made}); len(problems) != 1 || !strings.Contains(problems[0].Message, "for each key that publishers give") {
		t.Errorf("%v", problems)
	}
	made.Key = "article"
	if problems := realm.CheckMade(old, []realm.Made{made}); len(problems) > 0 {
		t.Errorf("%v", problems)
	}
}

// Servers of earlier versions know none of this.
func TestUsesOfRules(t *testing.T) {
	const plain = `realm: r
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: orders
        durables: [{name: a, type: shared}]
        templates: [{name: ftl.map.template, type: standard}]
endpoints:
  - {name: orders, store: orders, templates: [ftl.map.template, ftl.shared.template]}
`
	for _, tc := range []struct {
		old, new string
		want     []string
	}{
		{"realm: r", "realm: r", nil},
		{"type: shared", "type: map", []string{"clusters[0].stores[0].durables[0].type"}},
		{"type: shared", "type: shared, discard_failed: false, message_limit: 0", []string{"clusters[0].stores[0].durables[0].message_limit", "clusters[0].stores[0].durables[0].discard_failed"}},
		{"type: standard", "type: standard, durable_ttl: 1h", []string{"clusters[0].stores[0].templates[0].durable_ttl"}},
		{"        durables:", "        retention: {time: 1h}\n        durables:", []string{"clusters[0].stores[0].retention"}},
		{"[ftl.map.template", "[ftl.pubsub.template", []string{"endpoints[0].templates[0]"}},
	} {
		r := parse(t, edit(t, plain, tc.old, tc.new))
		if got := realm.Uses(r, "rules"); !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: %q, want %q", tc.new, got, tc.want)
		}
	}
}

// A realm that was built by hand is checked, too.
func TestRulesBuiltByHand(t *testing.T) {
	r := parse(t, ruled)
	s := &r.Clusters[0].Stores[0]
	s.Durables[0].DurableTTL = 1e12
	s.Durables[0].MaxDeliveries = -1
	s.Durables[0].DiscardFailed = true
	s.Durables[1].ByteLimit = -5
	s.Retention.Bytes = -1
	const want = `clusters[0].stores[0].retention.bytes: is -1; write a number from 0 (no limit) on
clusters[0].stores[0].durables[0].max_deliveries: is -1; write a whole number from 1 to 1000000
clusters[0].stores[0].durables[0].durable_ttl: is for templates; remove it, because a durable exists as long as the definition lists it
clusters[0].stores[0].durables[1].byte_limit: is not for type last-value; it keeps one message of each key; use message_ttl to forget old ones`
	if err := r.Validate(); err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}
