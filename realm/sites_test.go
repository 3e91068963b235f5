package realm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const twoSites = `realm: shop
sites:
  - {name: east, servers: [e1, e2, e3]}
  - {name: west, servers: [w1, w2], core: [w1]}
clusters:
  - name: main
    sites: [east, west]
    services: [{name: a, server: e1}, {name: b, server: e2}, {name: c, server: e3}, {name: x, server: w1}]
`

func TestSitesAreChecked(t *testing.T) {
	if c := parsed(t, twoSites).Clusters[0]; c.Standby != StandbyAsync || c.StandbyLog != defaultStandbyLog {
		t.Errorf("the defaults are %v and %d", c.Standby, c.StandbyLog)
	}
	for _, c := range []struct{ from, to, want string }{
		{"server: w1}", "server: w1, prefer: true}, {name: r, server: far, voter: false, durability: memory}", ""},
		{"e3}, {name: x, server: w1}", "e3, prefer: true}, {name: x, server: w1, prefer: true}", ""},
		{"e2}, {name: c, server: e3}", "e2, prefer: true}, {name: c, server: e3, prefer: true}", "so prefer one service in site east"},
		{"clusters:", "  - {name: north, servers: [n1]}\nclusters:", "sites: there are 3; list exactly two"},
		{"name: west", "name: east", `site name "east" is taken`},
		{"[w1, w2]", "[w1, e2]", `sites[1].servers[1]: server "e2" is listed by sites[0].servers[1] too`},
		{"[w1, w2], core: [w1]", "[]", "sites[1].servers: there are none"},
		{"[w1, w2]", "[w1" + strings.Repeat(", w", maxSiteServers) + "]", "has 257 servers; list at most 256"},
		{", core: [w1]", "", "sites[1].servers: there are 2, but 1, 3, 5 or 7"},
		{"core: [w1]", "core: [w1, w2]", "sites[1].core: there are 2"},
		{"core: [w1]", "core: [e1]", `"e1" is not a server of this site`},
		{"core: [w1]", "core: [w1, w2, w1]", `server "w1" is listed twice`},
		{"[east, west]", "[east]", "name both sites of the realm"},
		{"[east, west]", "[east, east]", "name both sites of the realm"},
		{"[east, west]", "[east, north]", "name both sites of the realm"},
		{"sites: [east, west]", "standby: sync", "standby: is only for a cluster with a standby site"},
		{"sites: [east, west]", "standby_log: 1GiB", "standby_log: is only for a cluster with a standby site"},
		{"server: w1}", "server: far}", `server "far" is in no site`},
		{", {name: x, server: w1}", "", "there are none in site west"},
		{"server: w1}", "server: w1, voter: false}", "all in site west have voter: false"},
		{"server: w1}", "server: w1}, {name: y, server: w2}", "there are 2 in site west, an even number"},
		{"server: w1}", "server: w1, weight: 0}", "1 of the 1 in site west have weight: 0"},
		{"server: w1}", "server: w1, durability: memory}", "is only for a read replica"},
		{twoSites[12:strings.Index(twoSites, "clusters:")], "", "names sites, and the realm has none"},
	} {
		_, err := Parse("", []byte(strings.Replace(twoSites, c.from, c.to, 1)))
		if c.want == "" && err != nil || c.want != "" && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q for %q: %v; want %q", c.to, c.from, err, c.want)
		}
	}
}

func TestShortServicesWithSites(t *testing.T) {
	short := twoSites[:strings.Index(twoSites, "    services")]
	hosts := func(r *Realm) string {
		return strings.Join(textsOf(r.Clusters[0].Services, func(s Service) string { return s.Name + "@" + s.Server + map[bool]string{true: "!"}[s.Reader] }), " ")
	}
	running := func(services string) Site {
		return Site{Core: []string{"e1"}, Present: parsed(t, "realm: shop\nclusters: [{name: main, services: ["+services+"]}]")}
	}
	for want, site := range map[string]Site{
		"main-1@e1 main-2@e2 main-3@e3 main-4@w1": {Core: []string{"e1", "e2", "e3"}},
		"a@e1 b@e2 c@e3 x@w1":                     {Core: []string{"w1"}, Present: parsed(t, twoSites)},
		"main-1@e2 main-2@w1":                     running("{name: main-1, server: e2}"),
		"a@e2 r@w1 s@far!":                        running("{name: a, server: e2}, {name: r, server: w1, voter: false, durability: memory}, {name: s, server: far, voter: false}"),
	} {
		if r, _ := readShort(t, site, short); hosts(r) != want {
			t.Errorf("got %s, want %s", hosts(r), want)
		}
	}
	_, _, err := Site{Core: []string{"e1"}, Present: parsed(t, twoSites)}.Read("", []byte("realm: shop\nclusters: [{name: main}]"))
	if !strings.Contains(fmt.Sprint(err), "the cluster has sites now") {
		t.Errorf("a file from before the sites: %v", err)
	}
	for _, wrong := range []string{"[east, west]", "[e1, e2, e3]", "core: [w1]"} {
		if _, _, err := (Site{Core: []string{"e1"}}).Read("", []byte(strings.Replace(short, wrong, map[bool]string{true: "core: [{}]", false: "[5]"}[wrong[0] == 'c'], 1))); err == nil {
			t.Errorf("a wrong value for %s is accepted", wrong)
		}
	}
}

func TestUsesOfSites(t *testing.T) {
	if at := Uses(parsed(t, twoSites), "sites"); len(at) == 0 || at[0] != "sites" {
		t.Errorf("got %v", at)
	}
	plain := parsed(t, "realm: shop\nclusters: [{name: main, services: [{name: a, server: e1}]}]")
	if text, err := Marshal(plain); err != nil || len(Uses(plain, "sites")) > 0 || strings.Contains(string(text), "standby") {
		t.Errorf("%v: earlier releases could not read\n%s", err, text)
	}
}

func TestReplaceServersInSites(t *testing.T) {
	got, err := ReplaceServers("", []byte(twoSites), []Move{{"main", "x", "w1", "newer"}}, map[string]string{"w1": "newer", "w2": "w"})
	if want := strings.NewReplacer("w1", "newer", "w2", "w").Replace(twoSites); err != nil || string(got) != want {
		t.Errorf("%v:\n%s", err, got)
	}
	changes := textsOf(Diff(parsed(t, twoSites), parsed(t, string(got))), Change.String)
	if !slices.Contains(changes, "update sites[west]: servers: w1, w2 -> newer, w, core: w1 -> newer") {
		t.Errorf("the changes are %q", changes)
	}
}
