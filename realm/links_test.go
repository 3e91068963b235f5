package realm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// linkedText returns a definition with some links between the stores a to e, small and keys.
func linkedText(links ...string) []byte {
	return []byte(`realm: r
clusters:
  - {name: east, services: [{name: e1, server: s1}], stores: [{name: a, durables: [{name: w, type: shared, dead_letter: c}]}, {name: b, durability: memory}, {name: c}]}
  - {name: west, services: [{name: w1, server: s2}], stores: [{name: d}, {name: e, byte_limit: 1MiB}, {name: small, max_message_size: 1KiB}, {name: keys, durables: [{name: m, type: map}]}]}
links: [` + strings.Join(links, ", ") + "]\n")
}

func linked(t *testing.T, links ...string) *Realm {
	t.Helper()
	r, err := Parse("", linkedText(links...))
	if err != nil {
		t.Fatal(err)
	}
	return r.Split()
}

func TestLinksAreChecked(t *testing.T) {
	for links, want := range map[string]string{
		`{name: mesh, from: [a, b, c], to: [a, b, c]}`:                                                              "",
		`{name: up, from: [b, c], to: a}, {name: down, from: a, to: [b, c], relay: true}`:                           "",
		`{name: both, from: [a, b], to: [a, b], relay: true}`:                                                       "",
		`{name: x, from: a, to: b}, {name: y, from: b, to: c}, {name: z, from: c, to: a}`:                           "",
		`{name: x, from: [small, keys], to: a}`:                                                                     "",
		`{name: mesh, from: [a, b, c], to: [a, b, c], relay: true}`:                                                 `brings messages to store "c" twice: by a -> c, and by a -> b -> c;`,
		`{name: x, from: a, to: [b, c]}, {name: y, from: [b, c], to: d, relay: true}`:                               `links[1]: brings messages to store "d" twice: by a -> b -> d, and by a -> c -> d;`,
		`{name: x, from: a, to: b}, {name: y, from: a, to: b, matcher: '{"n":1}'}`:                                  `links[1]: repeats the pair a -> b of link "x"`,
		`{name: x, from: a, to: b}, {name: x, from: a, to: c}`:                                                      `link name "x" is taken`,
		`{name: x, from: a, to: a}`:                                                                                 "links[0].to: names only the source",
		`{name: x, to: a}`:                                                                                          "links[0].from: is missing",
		`{name: x, from: a, to: smal}`:                                                                              `links[0].to: there is no store "smal"; did you mean "small"?`,
		`{name: x, from: [a, a], to: b}`:                                                                            `links[0].from[1]: names store "a" a second time`,
		`{name: x, from: a, to: [b, small]}`:                                                                        `store "small" takes messages of up to 1KiB, and its source "a" of up to 8MiB`,
		`{name: x, from: a, to: keys}`:                                                                              `store "keys" has the map "m"`,
		`{name: x, from: a, to: b, discard: newest}`:                                                                "there is none; add message_limit",
		`{name: x, from: a, to: b, message_ttl: 1ms}`:                                                               "links[0].message_ttl: is 1ms",
		`{name: x, from: a, to: b, matcher: '{'}`:                                                                   "links[0].matcher: at byte",
		`{name: x, from: a, to: b}, {name: y, from: b, to: c, relay: true}, {name: z, from: c, to: a, relay: true}`: "links[2]: sends messages in a loop: a -> b -> c -> a;",
	} {
		_, err := Parse("", linkedText(links))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", links, err, want)
		}
	}
	for links, want := range map[string]string{
		`{name: x, from: a, to: b, message_ttl: 1h}`:                                                          "",
		`{name: x, from: c, to: d, message_ttl: 1h}, {name: y, from: d, to: a, message_ttl: 1h}`:              "",
		`{name: x, from: c, to: d, message_ttl: 1h}, {name: y, from: d, to: a, message_ttl: 1h, relay: true}`: `links[1]: warning: brings the dead letters of store "a" back to it: c -> d -> a;`,
		`{name: x, from: a, to: b}`:                        "",
		`{name: x, from: [a, e], to: b, byte_limit: 1GiB}`: `is not below the byte_limit of store "e"`,
		`{name: x, from: a, to: e, message_ttl: 1h}`:       `store "e" has a byte_limit of 1MiB, and its source "a" takes messages of up to 8MiB`,
	} {
		keeping := strings.NewReplacer("{name: b,", "{name: b, retention: {time: 1h},", "{name: d}", "{name: d, retention: {time: 1h}}")
		r, _, err := Read("", []byte(keeping.Replace(string(linkedText(links)))))
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Warnings(); (got == nil) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: warnings %v, want %q", links, got, want)
		}
	}
}

// The newest scheduled backups of two clusters fit together only if the source can send their difference again.
func TestSourcesCoverScheduledBackups(t *testing.T) {
	for _, tc := range []struct {
		link, retention string
		refused         bool
	}{
		{"from: d, to: a", "", true},
		{"from: d, to: a", ", retention: {time: 119m}", true},
		{"from: d, to: a", ", retention: {time: 2h}", false},
		{"from: a, to: d", "", false},
		{"from: c, to: a", "", false}, // one file has both
		{"from: b, to: a", "", true},  // each storage class has its own
	} {
		text := strings.NewReplacer("{name: east,", "{name: east, backup: {every: 1h},", "{name: d}", "{name: d"+tc.retention+"}").Replace(string(linkedText("{name: x, " + tc.link + "}")))
		if _, err := Parse("", []byte(text)); (err != nil) != tc.refused || err != nil && !strings.Contains(err.Error(), "retention with a time of at least 2h") {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

func TestSourcesThatCannotSendAgainGetAWarning(t *testing.T) {
	for _, tc := range []struct{ destination, retention, want string }{
		{"backup: {every: 1h}, services: [{name: e, server: s1}]", "{time: 2h}", ""},
		{"backup: {every: 1h}, services: [{name: e, server: s1}]", "{time: 2h, messages: 2}", "also ends by bytes or messages"},
		{"sites: [east, west]", "{}", "a promotion may lose messages that have crossed"},
		{"sites: [east, west]", "{time: 1h}", ""},
		{"sites: [east, west], standby: sync", "{}", ""},
	} {
		retention := strings.TrimSuffix(", retention: "+tc.retention, ", retention: {}")
		r, _, err := Read("", []byte(`realm: r
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: office, `+tc.destination+`, stores: [{name: hq, durables: [{name: d, type: shared}]}]}
  - {name: shop, services: [{name: a, server: s1}], stores: [{name: rio`+retention+`}]}
links: [{name: up, from: rio, to: hq, byte_limit: 1GiB}]
`))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.Warnings()); strings.Contains(got, "links[0]") != (tc.want != "") || !strings.Contains(got, tc.want) {
			t.Errorf("%+v: warnings %s", tc, got)
		}
	}
}

func TestWarningHidesNoSourceWithoutRetention(t *testing.T) {
	r, _, err := Read("", []byte(`realm: r
clusters:
  - {name: office, backup: {every: 1h}, services: [{name: e, server: s1}], stores: [{name: hq, durables: [{name: d, type: shared}]}]}
  - {name: shop, services: [{name: a, server: s1}], stores: [{name: lima, retention: {time: 2h, messages: 2}}, {name: oslo}]}
links: [{name: up, from: [lima, oslo], to: hq, byte_limit: 1GiB}]
`))
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(r.Warnings())
	if !strings.Contains(got, `store "lima" also ends`) || !strings.Contains(got, `store "oslo" could not send`) {
		t.Errorf("warnings %s", got)
	}
}

// arrivesTwice sends a message from each store, as servers would.
func arrivesTwice(r *Realm, stores []string) bool {
	var send func(has map[string]bool, from, at string) bool
	send = func(has map[string]bool, from, at string) bool {
		if has[at] {
			return true
		}
		has[at] = true
		for p, l := range r.Pairs() {
			if p.From == at && (from == "" || l.Relay && p.To != from) && send(has, at, p.To) {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(stores, func(s string) bool { return send(map[string]bool{}, "", s) })
}

func TestPathsAgreeWithSending(t *testing.T) {
	stores := strings.Fields("a b c d e f g")
	some := rapid.SliceOfNDistinct(rapid.SampledFrom(stores), 1, 3, rapid.ID)
	rapid.Check(t, func(t *rapid.T) {
		r := &Realm{}
		for range 8 { // it keeps the links that are fine, because few random networks are
			r.Links = append(r.Links, Link{From: some.Draw(t, "from"), To: some.Draw(t, "to"), LinkRules: LinkRules{Relay: rapid.Bool().Draw(t, "relay")}})
			c := checker{newCollector(source{})}
			c.paths(r)
			if want := arrivesTwice(r, stores); (c.errors > 0) != want {
				t.Fatalf("problems %v, but a message arrives twice: %t", c.list, want)
			} else if want {
				r.Links = r.Links[:len(r.Links)-1]
			}
		}
	})
}

func TestLargeNetworksTakeFewHops(t *testing.T) {
	stores := strings.Fields(numbered("s% ", MaxLinkPairs/2))
	relay := LinkRules{Relay: true}
	var single []Link
	for _, s := range stores[:5000] {
		single = append(single, Link{From: []string{s}, To: []string{"hub", "audit"}}, Link{From: []string{"hub"}, To: []string{s}, LinkRules: relay})
	}
	for name, links := range map[string][]Link{
		"mesh":                  {{From: stores[:141], To: stores[:141]}},
		"hub":                   {{From: stores, To: []string{"hub"}}, {From: []string{"hub"}, To: stores, LinkRules: relay}},
		"links for every spoke": single,
	} {
		n := newNetwork(&Realm{Links: links})
		for _, origin := range n.origins() {
			if _, _, found := n.search(origin); found {
				t.Errorf("%s is refused", name)
			}
		}
		if n.hops > 2*MaxLinkPairs {
			t.Errorf("%s takes %d hops", name, n.hops)
		}
	}
	r := &Realm{Name: "r", Links: []Link{{Name: "mesh", From: stores, To: stores}}}
	r.Clusters = []Cluster{{Name: "c", Services: []Service{{Name: "s", Server: "s"}}}}
	for _, s := range stores {
		r.Clusters[0].Stores = append(r.Clusters[0].Stores, Store{Name: s})
	}
	if err := r.Validate(); err == nil || !strings.Contains(err.Error(), "brings the realm to 99990000 pairs") {
		t.Errorf("a mesh of %d stores: %.200v", len(stores), err)
	}
	r.Links = []Link{{Name: "up", From: stores[:maxSources+2], To: stores[:1]}}
	if err := r.Validate(); err == nil || !strings.Contains(err.Error(), `store "s0" gets more than 1024 sources`) {
		t.Errorf("a hub with too many spokes: %.200v", err)
	}
	r.Links = []Link{{Name: "mesh", From: stores[:141], To: stores[:141], Subjects: strings.Fields(numbered("a.subject.of.some.length.%.> ", 64))}}
	if err := r.Validate(); err == nil || !strings.Contains(err.Error(), "each of its 19740 pairs has a copy") {
		t.Errorf("a mesh whose definition fits into no command: %.200v", err)
	}
}

func TestChangesOfLinks(t *testing.T) {
	old := linked(t, `{name: x, from: [a, b], to: d, message_limit: 100}`)
	loss := func(cluster, store string, keeps int64) Deletion {
		return Deletion{Path: "links[x]", Cluster: cluster, Store: store, To: "d", Keeps: keeps}
	}
	for _, tc := range []struct {
		links, changes, relinked string
		deletions                []Deletion
	}{
		{`{name: x, from: [b, a], to: [d], message_limit: 100}`, "update links[x]: from: a, b -> b, a", "", nil},
		{`{name: y, from: [a, b], to: d, message_limit: 100}`, "create links[y]: from a, b to d, all messages, from now on\n" +
			"delete links[x]: other links continue its pairs, with their backlogs", "", nil},
		{`{name: x, from: [a, b], to: d, subjects: s.>, relay: true}`,
			`update links[x]: matcher: none -> {"subject":{"like":"s.>"}}, relay: false -> true, message_limit: 100 -> none`, "a b d", nil},
		{`{name: x, from: a, to: d, message_limit: 100}`, "update links[x]: from: a, b -> a, deletes the backlog of b -> d (deletes stored messages)", "b d",
			[]Deletion{loss("east/memory", "b", 0)}},
		{`{name: x, from: b, to: d, message_limit: 100}, {name: y, from: a, to: d, message_limit: 7}`,
			"update links[x]: from: a, b -> b, a lower limit cuts the backlog of a -> d (deletes stored messages)\ncreate links[y]: from a to d, all messages, from now on", "a d",
			[]Deletion{loss("east", "a", 7)}},
		{``, "delete links[x]: deletes the backlog of 2 pairs such as a -> d (deletes stored messages)", "a b d",
			[]Deletion{loss("east", "a", 0), loss("east/memory", "b", 0)}},
	} {
		next := linked(t, tc.links)
		if got := strings.Join(textsOf(Diff(old, next), Change.String), "\n"); got != tc.changes {
			t.Errorf("%s: changes\n%s\nwant\n%s", tc.links, got, tc.changes)
		}
		if got := Deletions(old, next); !slices.Equal(got, tc.deletions) {
			t.Errorf("%s: deletions %+v, want %+v", tc.links, got, tc.deletions)
		}
		got, want := Relinked(old, next), strings.Fields(tc.relinked)
		if len(got) != len(want) || slices.ContainsFunc(want, func(s string) bool { return !got[s] }) {
			t.Errorf("%s: relinked %v, want %v", tc.links, got, want)
		}
		if got := CheckRerouting(old, next); got != nil {
			t.Errorf("%s: %v", tc.links, got)
		}
	}
	chain := linked(t, `{name: x, from: a, to: b}`, `{name: y, from: b, to: d, relay: true}`)
	if got := fmt.Sprint(CheckRerouting(linked(t, `{name: x, from: a, to: [b, d]}`), chain)); !strings.Contains(got, "the path by a -> d ends, and one by b -> d begins") {
		t.Errorf("rerouting: %s", got)
	}
}

// A plan shows only the first names of a list.
func TestPlanNoticesTheEndOfALongList(t *testing.T) {
	old := strings.Fields(numbered("r% ", 2*listed))
	var d differ
	userKeys.compare(&d, &User{Roles: old}, &User{Roles: append(slices.Clone(old), "admin")})
	if want := []string{"roles: gains admin and loses none"}; !slices.Equal(d.details, want) {
		t.Errorf("got %q, want %q", d.details, want)
	}
}

// A plan of a mesh with four times the pairs should take about four times as long.
func BenchmarkPlanMesh(b *testing.B) {
	for _, n := range []int{70, 140} {
		stores := numbered("s%, ", n)
		text := fmt.Appendf(nil, "realm: r\nclusters: [{name: c, services: [{name: s, server: s}], stores: [%s]}]\nlinks: [{name: mesh, from: [%s], to: [%[2]s]}]\n", numbered("{name: s%}, ", n), stores)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				r, _, err := Read("", text)
				if err != nil || len(Diff(r, r))+len(Deletions(r, r))+len(CheckRerouting(r, r)) > 0 {
					b.Fatal("a definition is not valid, or differs from itself: ", err)
				}
			}
		})
	}
}
