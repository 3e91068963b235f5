package realm

import (
	"strings"
	"testing"
)

// storesAndLinks returns a definition with these stores, in brackets, and these links.
func storesAndLinks(stores, links string) string {
	return "realm: shop\nclusters:\n  - name: main\n    services: [{name: a, server: s1}]\n    stores: [" + stores + "]\nlinks: [" + links + "]\n"
}

func TestWarningsOfMessagesThatNobodyGets(t *testing.T) {
	const (
		orders = "{name: orders, endpoint: {subjects: orders.>}"
		up     = "{name: up, from: orders, to: hq, byte_limit: 1GiB"
		kept   = "{name: hq, retention: {time: 1h}}"
	)
	selecting := func(keys string) string { return orders + ", durables: [{name: d, type: shared, " + keys + "}]}" }
	for _, c := range []struct{ stores, links, want string }{
		{selecting("subjects: [orders.a, orders.#]"), "", `durables[0].subjects[1]: "orders.#" matches # and + only as they are`},
		{selecting("subjects: 'orders.a, orders.b'"), "", "is one pattern"},
		{selecting("subjects: order.*"), "", `durables[0].subjects: "order.*" matches none of the subjects that lead to the store (orders.>)`},
		{selecting(`matcher: '{"customer.country":"DE"}'`), "", "durables[0].matcher: \"customer.country\" names a top-level field"},
		{selecting(`subjects: orders.a, matcher: '{"n":[9007199254740993.0]}'`), "", "is rounded"},
		{"{name: orders, endpoint: {subjects: [orders.#]}}", "", `write "orders.>"`},
		{orders + "}, " + kept, up + ", subjects: order.>}", `links[0].subjects: "order.>" matches none`},
		{orders + "}, {name: hq, endpoint: true}", up + "}", `links[0].to: store "hq" lists no durable`},

		{selecting("subjects: orders.*.new"), "", ""},
		{"{name: orders, endpoint: true, durables: [{name: d, type: shared, subjects: any.>}]}", "", ""},
		{orders + "}, {name: hq, endpoint: {subjects: hq.>}, durables: [{name: d, type: shared, subjects: orders.>}]}", up + "}", ""},
		{orders + "}, " + kept, up + "}", ""},
		{selecting("dead_letter: hq") + ", {name: hq}", up + "}", ""},
		{orders + "}, {name: hq}, {name: far, retention: {time: 1h}}", up + "}, {name: on, from: hq, to: far, relay: true, byte_limit: 1GiB}", ""},
	} {
		r, _, err := Read("f", []byte(storesAndLinks(c.stores, c.links)))
		if err != nil {
			t.Fatal(err)
		}
		got := r.Warnings()
		if len(got) != min(len(c.want), 1) || c.want != "" && !strings.Contains(got[0].Path+": "+got[0].Message, c.want) {
			t.Errorf("%s %s: %v, want %q", c.stores, c.links, got, c.want)
		}
	}
}

func TestKeyUnwanted(t *testing.T) {
	read := func(keys string) (*Realm, error) {
		return Parse("f", []byte(storesAndLinks("{name: orders"+keys+"}", "")))
	}
	before, _ := read("")
	r, err := read(", unwanted: refuse")
	if err != nil || !r.Clusters[0].Stores[0].RefuseUnwanted || len(Uses(r, "unwanted")) != 1 || len(Uses(before, "unwanted")) != 0 || len(Diff(before, r)) != 1 {
		t.Errorf("%v: %+v", err, r)
	}
	for keys, want := range map[string]string{", unwanted: refuse, publisher_mode: noconfirm": "would not learn", ", unwanted: true": "choose one of drop, refuse"} {
		if _, err := read(keys); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", keys, err)
		}
	}
}

func TestShortMatcherAndBackoff(t *testing.T) {
	const text = `realm: shop
clusters:
  - name: main
    stores:
      - name: orders
        durables:
          - name: billing
            type: shared
            matcher: {"region": eu, gate: 7, zip: "7", amount: {min: 1.5}, paid: [True]} # of the shops
            backoff: 5 s
      - {name: hq, templates: [{name: t, type: shared, backoff: 1m}]}
links:
  - name: up
    from: orders
    to: hq
    matcher:
      # only these
      kind: sale
`
	r, _ := readShort(t, three, text)
	d := r.Clusters[0].Stores[0].Durables[0]
	if d.Matcher != `{"amount":{"min":1.5},"gate":7,"paid":{"is":true},"region":"eu","zip":"7"}` || len(d.Backoff) != 1 || r.Links[0].Matcher != `{"kind":"sale"}` {
		t.Errorf("%+v, %+v", d, r.Links[0])
	}
	if out, err := Format("f", []byte(text)); err != nil || !strings.Contains(string(out), "kind: sale") {
		t.Errorf("%v:\n%s", err, out)
	}
	if _, _, err := three.Read("f", []byte(strings.Replace(text, "gate: 7", "gate: 007", 1))); err == nil {
		t.Error("007 has got a meaning")
	}
}
