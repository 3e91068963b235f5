package realm

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const sixLines = "realm: shop\nclusters:\n  - name: main\n    stores:\n      - name: orders\n        endpoint: true\n"

const writtenOut = "templates: [ftl.standard.template, ftl.shared.template, ftl.lastvalue.template, ftl.map.template]"

var three = Site{Core: []string{"s1", "s2", "s3"}}

// readShort reads a document with short forms. It checks what must hold for all of them.
func readShort(t *testing.T, site Site, text string) (*Realm, string) {
	t.Helper()
	if _, err := Parse("", []byte(text)); err == nil {
		t.Errorf("earlier releases give it a meaning:\n%s", text)
	}
	r, document, err := site.Read("f", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if stored, err := Parse("", document); err != nil || !stored.equal(r) || !r.HasShortForms() {
		t.Errorf("%v; it is stored as\n%s", err, document)
	}
	if unix := strings.ReplaceAll(text, "\r\n", "\n"); !slices.Equal(commentsOf(unix), commentsOf(string(document))) {
		t.Errorf("it has lost comments:\n%s", document)
	}
	// The same bytes make a repeated apply harmless.
	if _, again, err := (Site{Core: site.Core, Present: r.Split()}).Read("f", []byte(text)); err != nil || string(again) != string(document) {
		t.Errorf("%v; applied again, it is\n%s\nand not\n%s", err, again, document)
	}
	if _, sent, err := ReadOffline("f", []byte(text)); err != nil || string(sent) != text {
		t.Errorf("offline: %v\n%s", err, sent)
	}
	formatted, err := Format("f", []byte(text))
	if again, _, wrong := site.Read("f", formatted); err != nil || wrong != nil || !again.equal(r) || !again.HasShortForms() {
		t.Errorf("%v, %v; formatted, it is\n%s", err, wrong, formatted)
	}
	return r, string(document)
}

func TestShortFormsAreWrittenOut(t *testing.T) {
	_, document := readShort(t, three, "# the shop\n"+strings.Replace(sixLines, "true", "true # for all", 1))
	if want := `# the shop
realm: shop
clusters:
  - name: main
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
      - name: orders
endpoints:
  - {name: orders, store: orders, ` + writtenOut + `} # for all
`; document != want {
		t.Errorf("stored as\n%s", document)
	}
	if err := compileSchema(t).Validate(readTree([]byte(sixLines+"endpoints: [{templates: usual}]"), newCollector(source{})).value()); err != nil {
		t.Error(err)
	}
}

func TestShortFormsInEveryNotation(t *testing.T) {
	const begin = "realm: shop\nclusters:\n  - name: main\n    stores:\n"
	for text, want := range map[string]string{
		"\ufeff# a\r\n" + strings.ReplaceAll(sixLines, "\n", " # b\r\n"):                                                                                 "orders:4",
		`{"realm":"shop","clusters":[{"name":"main","stores":[{"name":"true","endpoint":true}]}]}`:                                                       "true:4",
		"{realm: shop, clusters: [{name: main, stores: [{endpoint: true, name: a}]}], endpoints: []}":                                                    "a:4",
		begin + "      - endpoint: true # a\n        # b\n        name: a\nendpoints: # c\n":                                                             "a:4",
		begin + "      - name: a\n        # a\n        endpoint: false # b\n":                                                                            "",
		begin + "      - {name: \"a\tb\", endpoint: true, message_limit: 010, retention: {time: 1 d}} # a\tb\n":                                          "a\tb:4",
		sixLines + "endpoints: [{name: e, store: orders, templates: usual}] # a\n":                                                                       "e:4 orders:4",
		sixLines + "endpoints:\n- name: e\n  store: orders\n  templates: usual # a\n":                                                                    "e:4 orders:4",
		begin + "      - {name: a, endpoint: {templates: []}}\n      - {name: b, endpoint: {}}\n":                                                        "a:0 b:4",
		begin + "      - name: a\n        endpoint: # a\n          # b\n          default_durable: d # c\n        durables: [{name: d, type: shared}]\n": "a:4d",
	} {
		r, _ := readShort(t, three, text)
		got := textsOf(r.Endpoints, func(e Endpoint) string { return fmt.Sprint(e.Name, ":", len(e.Templates), e.DefaultDurable) })
		if strings.Join(got, " ") != want || len(r.Clusters[0].Services) != 3 || len(r.Warnings()) > 0 {
			t.Errorf("endpoints %q, want %q; warnings %v:\n%s", got, want, r.Warnings(), text)
		}
	}
}

func TestOneValueStandsForAList(t *testing.T) {
	const short = `realm: shop
sites:
  - {name: east, servers: s1, core: s1}
  - {name: west, servers: s2}
clusters: # one
  # about main
  name: main # the only one
  sites: [east, west]
  read_write: {days: sat, from: "01:00", to: "02:00"}
  stores:
    name: orders
    endpoint: {templates: t, durables: eu.*, subjects: orders.>}
    templates: {name: t, type: shared, backoff: 1 min}
    durables:
      name: eu.billing
      type: shared
      matcher:
        region: [eu, uk] # both
        paid: {is: true}
      backoff: 5s # once
endpoints: {name: e, store: orders, templates: usual}
amqp:
  vhosts: {name: /, cluster: main}
security:
  roles: {name: all, allow: {may: write-realm}}
  users:
    name: ann
    roles: all
    allow:
      may: publish
      stores: orders
`
	const long = `realm: shop
sites: [{name: east, servers: [s1], core: [s1]}, {name: west, servers: [s2]}]
clusters:
  - name: main
    sites: [east, west]
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}]
    read_write: [{days: sat, from: "01:00", to: "02:00"}]
    stores:
      - name: orders
        templates: [{name: t, type: shared, backoff: [1m]}]
        durables: [{name: eu.billing, type: shared, matcher: '{"region":["eu","uk"],"paid":{"is":true}}', backoff: [5s]}]
endpoints:
  - {name: e, store: orders, ` + writtenOut + `}
  - {name: orders, store: orders, templates: [t], durables: [eu.*], subjects: [orders.>]}
amqp: {vhosts: [{name: /, cluster: main}]}
security:
  roles: [{name: all, allow: [{may: [write-realm]}]}]
  users: [{name: ann, roles: [all], allow: [{may: [publish], stores: [orders]}]}]
`
	want, err := Parse("", []byte(long))
	if err != nil {
		t.Fatal(err)
	}
	if got, document := readShort(t, three, short); !got.equal(want) {
		t.Errorf("it is stored as\n%s", document)
	}
	if err := compileSchema(t).Validate(readTree([]byte(short), newCollector(source{})).value()); err != nil {
		t.Error(err)
	}
	formatted, err := Format("", []byte("realm: r\nclusters:\n  stores: {durability: sync, name: a}\n  name: c\n"))
	if string(formatted) != "realm: r\nclusters:\n  name: c\n  stores: {name: a, durability: sync}\n" {
		t.Errorf("%v; formatted, it is\n%s", err, formatted)
	}
}

// The example has every key. So a new list gets the short form too.
func TestEveryListTakesOneValue(t *testing.T) {
	full, err := os.ReadFile("testdata/full.yaml")
	if err != nil {
		t.Fatal(err)
	}
	root := readTree(full, newCollector(source{}))
	read := func() (*Realm, string) {
		r, _, err := three.Read("", root.appendJSON(nil))
		if problems, ok := errors.AsType[*Problems](err); ok {
			return nil, fmt.Sprint(slices.Sorted(slices.Values(textsOf(*problems, func(p Problem) string { return p.Path }))))
		}
		return r, fmt.Sprint(err)
	}
	tried := map[string]bool{}
	var try func(n *node, path string)
	try = func(n *node, path string) {
		for _, e := range n.entries {
			try(e.value, join(path, e.key))
		}
		for _, item := range n.items {
			try(item, path)
		}
		if len(n.items) == 0 || tried[path] {
			return
		}
		tried[path] = true
		whole := *n
		n.items = whole.items[:1] // that may make the definition invalid, but in the same way for both forms
		want, wantErrors := read()
		*n = *whole.items[0]
		if got, gotErrors := read(); gotErrors != wantErrors || want != nil && !got.equal(want) {
			t.Errorf("%s: one value differs from a list of one; errors at %s, want %s", path, gotErrors, wantErrors)
		}
		*n = whole
	}
	if try(root, ""); len(tried) < 20 {
		t.Errorf("only these lists were tried: %v", tried)
	}
}

func TestClusterKeepsItsServices(t *testing.T) {
	present, err := Parse("", []byte(`realm: shop
clusters:
  - name: main
    services:
      - {name: a, server: s1, weight: 3, description: "in the #2 rack"}
      - {name: b, server: s2, prefer: true}
      - {name: c, server: s4}
      - {name: far, server: s9, voter: false}
`))
	if err != nil {
		t.Fatal(err)
	}
	for _, core := range [][]string{{"s1", "s2", "s4"}, {"s1", "s2", "s3"}, {"s1"}} {
		r, _ := readShort(t, Site{Core: core, Present: present}, sixLines+"  - name: new\n")
		if !reflect.DeepEqual(r.Clusters[0].Services, present.Clusters[0].Services) || !slices.Equal(voters(r.Clusters[1].Services), core) {
			t.Errorf("core servers %v: %+v", core, r.Clusters)
		}
		const warning = "f:3:5: clusters[0].services: warning: are not listed, so the cluster keeps those on s1, s2, s4, although"
		if strings.Contains(fmt.Sprint(r.Warnings()), warning) == slices.Contains(core, "s4") {
			t.Errorf("core servers %v: %v", core, r.Warnings())
		}
	}
}

func TestMistakesInShortForms(t *testing.T) {
	with := func(value string) string { return strings.Replace(sixLines, "true", value, 1) }
	for _, tc := range []struct {
		site       Site
		text, want string
	}{
		{Site{}, sixLines, "f:3:5: clusters[0].services: there are none"},
		{Site{Core: []string{"s1", "s2"}}, sixLines, "f:3:5: clusters[0].services: are not listed, and the realm has 2 core servers"},
		{three, sixLines + "    services: []\n", "f:7:15: clusters[0].services: there are none"},
		{three, with("yes"), "f:6:19: clusters[0].stores[0].endpoint: is text; write true"},
		{three, with("{name: e}"), "f:6:19: clusters[0].stores[0].endpoint: gets its name"},
		{three, with("{default_durable: d}"), `f:6:37: endpoints[0].default_durable: store "orders" has no durable "d"`},
		{three, with("true\n        endpoint: true"), "f:7:9: clusters[0].stores[0].endpoint: is given a second time"},
		{three, strings.Replace(sixLines, "endpoint", "endpoints", 1), `unknown key; did you mean "endpoint"?`},
		{three, strings.Replace(sixLines, "orders", "_orders", 1), "f:5:15: clusters[0].stores[0].name: "},
		{three, sixLines + "endpoints: [{name: orders, store: orders}]\n", "f:6:19: clusters[0].stores[0].endpoint: would be a second endpoint"},
		{three, sixLines + "endpoints: [{name: e, store: orders, templates: all}]\n", `f:7:49: endpoints[0].templates[0]: `},
		{three, sixLines + "endpoints:\n  - name: e\n    store: orders\n    durables: a, b\n", "f:10:15: endpoints[0].durables: is text where a list is needed"},
		{three, sixLines + "endpoints:\n  - name: e\n    store: orders\n    durables:\n      -a\n      -b\n", "endpoints[0].durables: is text where a list is needed"},
		{three, with("{durables: eu.* uk.*}"), "endpoints[0].durables: is text where a list is needed"},
		{three, with("{durables: true}"), "endpoints[0].durables: is true or false where a list is needed"},
		{three, sixLines + "        durables: {billing: {type: shared}}\n", "f:7:19: clusters[0].stores[0].durables: is a mapping where a list is needed"},
		{three, sixLines + "        durables: billing\n", "f:7:19: clusters[0].stores[0].durables: is text where a list is needed"},
		{three, sixLines + "        durables: {name: d, type: shared, backoff: 5}\n", "f:7:52: clusters[0].stores[0].durables[0].backoff[0]: "},
		{Site{Core: slices.Repeat([]string{strings.Repeat("s", 250)}, 7)}, "realm: r\nclusters:\n" + numbered("- name: c%\n", 700), "has more than 1MiB with its short forms written out"},
	} {
		if r, document, err := tc.site.Read("f", []byte(tc.text)); r != nil || document != nil || err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%.300v; want only %s", err, tc.want)
		}
	}
}

func TestWarningsOfStores(t *testing.T) {
	const letters = "{name: b, durables: [{name: d, type: shared, dead_letter: a}, {name: e, type: shared, dead_letter: a}]}"
	for stores, want := range map[string]string{
		"{name: a, byte_limit: 100KiB, message_limit: 9, retention: {time: 24h}}":           "",
		"{name: a, byte_limit: 100KiB, retention: {time: 24h}}, " + letters:                 "then it refuses dead letters",
		"{name: a, byte_limit: 100KiB, retention: {bytes: 9KiB}}, " + letters:               "",
		`{name: a, durables: [{name: d, type: shared, matcher: '{"paid":true}'}]}`:          "",
		`{name: a, durables: [{name: d, type: shared, matcher: '{"n":1, "paid": "a.*"}'}]}`: `to match a pattern`,
		`{name: a, durables: [{name: d, type: shared, matcher: '{"paid":"true"}'}]}`:        "",
		"{name: a, endpoint: true, templates: [{name: t, type: shared}]}":                   "static durables are not affected",
	} {
		r, _, err := ReadOffline("f", []byte("realm: r\nclusters: [{name: c, stores: ["+stores+"]}]"))
		if err != nil {
			t.Fatal(err)
		}
		if w := r.Warnings(); len(w) != min(len(want), 1) || !strings.Contains(fmt.Sprint(w), want) {
			t.Errorf("%s: %v, want %q", stores, w, want)
		}
	}
}
