package catalog_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

const (
	siteList = `sites:
  - {name: east, servers: [s1, s2, s3]}
  - {name: west, servers: [w1, w2, w3]}
`
	eastServices = "{name: e-1, server: s1}, {name: e-2, server: s2}, {name: e-3, server: s3}"
	westServices = "{name: w-1, server: w1}, {name: w-2, server: w2}, {name: w-3, server: w3}"
	clusterSites = "    sites: [east, west]\n"
	withSites    = "realm: shop\n" + siteList + `clusters:
  - {name: local, services: [{name: l, server: s1}]}
  - name: main
` + clusterSites + "    services: [" + eastServices + ", " + westServices + `]
    stores: [{name: orders}]
`
)

// changed returns withSites with some pairs of texts replaced.
func changed(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(withSites) }

// sitesGroup returns a realm whose clusters have begun.
func sitesGroup(t *testing.T, document string) *group {
	g := raisedGroup(t)
	for _, name := range []string{"w1", "w2", "w3"} {
		g.must(register(name))
	}
	g.define(document)
	g.claimAll()
	return g
}

func (g *group) claimAll() {
	for _, c := range g.View().Clusters {
		for _, s := range c.Services {
			if !s.Claimed {
				g.must(catalog.Claim{Cluster: c.ID, Replica: s.ReplicaID, Server: s.ServerID, Tag: 7}.Encode())
			}
		}
	}
}

func (g *group) main() *catalog.ClusterView { return g.View().Cluster("main") }

func (g *group) switchTo(site string, core bool) catalog.SwitchSite {
	return catalog.SwitchSite{Site: site, Clusters: []uint64{g.main().ID}, Revision: g.View().Revision, Core: core}
}

func (g *group) settle() {
	g.must(catalog.Resized{Cluster: g.main().ID, Revision: g.main().Resizing}.Encode())
}

// seats describes the services of a cluster: name, seat, and * for a standby.
func seats(c *catalog.ClusterView) string {
	var words []string
	for _, s := range c.Present() {
		words = append(words, fmt.Sprintf("%s:%d%s", s.Name, s.ReplicaID, map[bool]string{true: "*"}[s.Standby]))
	}
	return strings.Join(words, " ")
}

// survives checks that the pages on disk and the encoded view have the state.
func (g *group) survives() {
	g.t.Helper()
	decoded, err := catalog.DecodeView(g.View().Encode())
	if err != nil || !sameView(g.reload().View(), g.View()) || seats(decoded.Cluster("main")) != seats(g.main()) {
		g.t.Errorf("the pages have another state: %v", err)
	}
}

const inEast, inWest = "e-1:1 e-2:2 e-3:3 w-1:4* w-2:5* w-3:6*", "w-1:4 w-2:5 w-3:6 e-1:1* e-2:2* e-3:3*"

func TestSwitchSite(t *testing.T) {
	g := sitesGroup(t, withSites)
	if c := g.main(); seats(c) != inEast || c.Active != "east" || c.StandbySite != "west" || !c.Readers[0].Late || !c.Readers[0].Reader || g.View().Cluster("local").HasSites() {
		t.Fatalf("it begins as %+v", c)
	}
	toWest := g.switchTo("west", true).Encode()
	g.must(toWest)
	g.must(toWest)
	if v, c := g.View(), g.main(); seats(c) != inWest || !c.Switching || c.Resizing != 2 || v.Revision != 2 || len(c.Leaving) > 0 || v.CoreFollows != "west" || v.CoreChanging {
		t.Fatalf("while it switches: %+v", c)
	}
	g.survives()
	if r := g.resize(changed("w3", "w4")); r.Code != catalog.Invalid {
		t.Errorf("other services during a switch: %v", r)
	}

	g.must(g.switchTo("east", false).Encode())
	if r := g.do(toWest); r.Code != catalog.Conflict {
		t.Errorf("a late copy of the first command: %v", r)
	}
	g.must(catalog.Resized{Cluster: g.main().ID, Revision: 2}.Encode())
	if !g.main().Switching {
		t.Error("the end of the first switch has ended the second")
	}
	g.settle()
	if v := g.View(); seats(g.main()) != inEast || g.main().Switching || v.CoreRevision != 0 {
		t.Fatalf("after the switch back: %s, core %v", seats(g.main()), v.Core)
	}

	g.must(g.switchTo("west", true).Encode())
	g.settle()
	if v := g.View(); !v.KeepsRealm(v.SiteNamed("west")) || !v.CoreChanging || v.CoreFollows != "" {
		t.Errorf("the core servers are %v", v.Core)
	}
	g.define(changed("orders}", "orders}, {name: quick, durability: memory}"))
	if part := g.View().Cluster("main/memory"); seats(g.main()) != inWest || seats(part) != inWest || part.Services[0].Claimed || !part.Readers[0].Late {
		t.Errorf("after a definition: %s, and its new part %s", seats(g.main()), seats(part))
	}
	if r := g.do(catalog.SwitchSite{Site: "east", Clusters: []uint64{g.View().Cluster("main/memory").ID}, Revision: g.View().Revision}.Encode()); r.Code != catalog.Refused {
		t.Errorf("a switch of a part that has not begun: %v", r)
	}
	g.must(catalog.FormAgain{Cluster: g.main().ID, Epoch: 1, Replicas: g.main().Replicas()}.Encode())
	if c := g.main(); c.Services[0].Name != "w-1" || c.Services[0].Claimed || !c.Readers[0].Late {
		t.Errorf("formed again: %+v", c)
	}
	g.survives()
}

func TestSwitchSiteRespectsTheLock(t *testing.T) {
	g := sitesGroup(t, withSites)
	g.must(catalog.SetLock{Owner: "ann", Lease: time.Hour}.Encode())
	if r := g.do(catalog.Guarded(g.switchTo("west", false).Encode(), "bob", false)); r.Code != catalog.Locked {
		t.Errorf("got %v", r)
	}
	g.must(catalog.Guarded(g.switchTo("west", false).Encode(), "ann", false))
}

// The cluster is active in the west. Neither the plan nor the machine lets a definition move it.
func TestDefinitionsKeepTheActiveSite(t *testing.T) {
	readers := strings.ReplaceAll(eastServices, "}", ", voter: false}")
	for _, c := range []struct {
		name, document, problem, active, seats string
	}{
		{"another order", changed("[east, west]", "[west, east]", siteList, "sites: [{name: west, servers: [w1, w2, w3]}, {name: east, servers: [s1, s2, s3]}]\n"), "", "west", inWest},
		{"other names", changed("east", "a", "west", "b"), "", "b", inWest},
		{"names exchanged", changed("name: east", "name: west", "name: west", "name: east"), "cannot change sides", "", ""},
		{"standby site replaced", changed("east", "north", "server: s1}]", "server: s1}]", "s1", "n1", "s2", "n2", "s3", "n3"), "", "west", "w-1:4 w-2:5 w-3:6 e-1:7* e-2:8* e-3:9*"},
		{"active site replaced", changed("west", "north", "w1", "n1", "w2", "n2", "w3", "n3"), `drops site "west"`, "", ""},
		{"server replaced", changed("w3", "w4"), "", "west", "w-1:4 w-2:5 w-3:7 e-1:1* e-2:2* e-3:3*"},
		{"sites removed", changed(siteList, "", clusterSites, "", eastServices, readers), "", "", "w-1:4 w-2:5 w-3:6 e-1:1 e-2:2 e-3:3"},
		{"the file from before the sites", changed(siteList, "", clusterSites, "", ", "+westServices, ""), `is active in site "west"`, "", ""},
	} {
		g := sitesGroup(t, withSites)
		g.must(g.switchTo("west", false).Encode())
		g.settle()
		plan, _ := g.View().Foresee("", []byte(c.document))
		r := g.resize(c.document)
		if r.Code != plan.Code || (r.Code == catalog.OK) != (c.problem == "") || !strings.Contains(fmt.Sprint(r.Problems), c.problem) {
			t.Errorf("%s: %v %v; the plan: %v", c.name, r, r.Problems, plan)
		} else if r.Code == catalog.OK && (g.main().Active != c.active || seats(g.main()) != c.seats) {
			t.Errorf("%s: active in %q with %s", c.name, g.main().Active, seats(g.main()))
		} else if site := g.View().SiteOf("w1"); site != nil && site.Index != 1 {
			t.Errorf("%s: the west has index %d", c.name, site.Index)
		}
		g.survives()
	}
}

func TestRunningClusterGetsSites(t *testing.T) {
	without := func(services string) string {
		return changed(siteList, "", clusterSites, "", eastServices+", "+westServices, services)
	}
	g := sitesGroup(t, without(strings.ReplaceAll(eastServices, "}", ", voter: false}")+", "+westServices))
	r := g.resize(changed(clusterSites, clusterSites+"    standby: sync\n"))
	if c := g.main(); seats(c) != inWest || len(c.Leaving) > 0 || c.Switching || c.Standby != realm.StandbySync || !strings.Contains(fmt.Sprint(r.Problems), `stays active in site "west"`) {
		t.Errorf("read replicas become standbys: %s, %v", seats(c), r.Problems)
	}
	if r := g.resize(without(westServices)); !strings.Contains(fmt.Sprint(r.Problems), "first apply a definition with standby: async") {
		t.Errorf("sites removed under sync: %v", r.Problems)
	}
	if r := g.do(catalog.RemoveServer{Name: "w1"}.Encode()); r.Code != catalog.Refused {
		t.Errorf("a server of a site is removed: %v", r)
	}
	g = sitesGroup(t, without("{name: e-1, server: s1}, {name: e-2, server: s2}, {name: w-1, server: w1}"))
	if r := g.resize(withSites); !strings.Contains(fmt.Sprint(r.Problems), "not all in one site") {
		t.Errorf("voters in both sites: %v", r.Problems)
	}
	g = newGroup(t)
	if r := g.resize(withSites); r.Code != catalog.Refused {
		t.Errorf("at level 0: %v", r)
	}
}

func TestRelease(t *testing.T) {
	g := sitesGroup(t, withSites)
	for range 3 {
		before, changes := g.main().Releases, g.View().Changes
		release := catalog.Release{Clusters: []catalog.Released{{Cluster: g.main().ID, Count: before + 1}}}.Encode()
		g.must(release)
		once := g.main().Releases
		if g.must(release); once <= before || g.main().Releases != once || g.View().Changes != changes+1 {
			t.Fatalf("the releases go from %d to %d and %d", before, once, g.main().Releases)
		}
	}
	g.survives()
}

func TestPromotions(t *testing.T) {
	var none catalog.Promotions
	east, west := none.Next(0), none.Next(1)
	both := east.Join(west).Next(0)
	if east != (catalog.Promotions{1, 0}) || west != (catalog.Promotions{0, 2}) || both != (catalog.Promotions{3, 2}) || both.Next(0).Number() != 5 || both.Next(1).Number() != 4 {
		t.Errorf("got %v, %v and %v", east, west, both)
	}
	if !east.Conflicts(west) || !both.Covers(west) || both.Conflicts(east) || east.Covers(both) || !east.Covers(east) {
		t.Error("the order is wrong")
	}
}

// promoted returns the realm group that a promotion begins.
func (g *group) promoted(site string, heard catalog.Promotions, b *catalog.Beginning) *group {
	g.t.Helper()
	v := g.View()
	p := catalog.Promote{Site: site, Promotions: v.NextPromotion(v.Promotions.Join(heard), v.SiteNamed(site).Index, false)}
	if b != nil {
		p.Eras = map[uint64]catalog.Beginning{g.main().ID: *b}
	}
	_, pages, err := v.Promote(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano(), p)
	if err != nil {
		g.t.Fatal(err)
	}
	next := &group{t: g.t, disk: pages}
	next.Machine = next.reload()
	return next
}

func from(source uint64, fresh ...uint64) *catalog.Beginning {
	return &catalog.Beginning{Source: source, Last: 9, Term: 3, Kept: []catalog.Kept{{Seat: source, Replica: source + 100}}, Fresh: fresh}
}

func TestPromote(t *testing.T) {
	old := sitesGroup(t, withSites)
	g := old.promoted("west", catalog.Promotions{}, from(4, 5))
	v, c := g.View(), g.main()
	if seats(c) != "w-1:4 w-2:74 w-3:6 e-1:71* e-2:72* e-3:73*" || c.Services[1].Claimed || !c.Readers[0].Late || !slices.Equal(c.Absent, []uint64{6}) ||
		!c.InPlace || c.Era != 2 || c.Epoch != 32 || !slices.Equal(c.Beginning.Fresh, []uint64{74}) || c.Beginning.Kept[0].Replica != 104 {
		t.Fatalf("%s: %+v, %+v", seats(c), c, c.Beginning)
	}
	if local := v.Cluster("local"); !v.KeepsRealm(v.SiteNamed("west")) || v.CoreChanging || !v.Forced() || v.TokenFloor() != 2<<53 || local.Epoch != 0 || seats(local) != "l:1" {
		t.Errorf("core %v, floor %x, the cluster without sites %+v", v.Core, v.TokenFloor(), local)
	}
	if r := g.do(g.switchTo("east", false).Encode()); r.Code != catalog.Refused {
		t.Errorf("a switch before the cluster has begun: %v", r)
	}
	if r := g.resize(changed("w3", "w4")); r.Code != catalog.Invalid {
		t.Errorf("other services before the cluster has begun: %v", r)
	}
	if again := g.promoted("west", catalog.Promotions{}, from(4)).main(); again.Era != 4 || again.Beginning.FromEpoch != 0 || again.Epoch != 64 {
		t.Errorf("repeated: %+v", again)
	}
	g.must(catalog.Begun{Cluster: c.ID, Epoch: c.Epoch}.Encode())
	if c := g.main(); c.Beginning != nil || !c.InPlace || len(c.Absent) != 1 {
		t.Errorf("begun: %+v", c)
	}
	if on := g.promoted("west", catalog.Promotions{}, nil).main(); on.Era != 2 || on.Epoch != 32 || seats(on) != seats(c) {
		t.Errorf("a cluster that continues: %+v", on)
	}
	g.must(catalog.FormAgain{Cluster: c.ID, Epoch: 33, Replicas: c.Replicas()}.Encode())
	g.resize(changed(siteList, "", clusterSites, "", eastServices+", ", ""))
	if v, c := g.View(), g.main(); c.HasSites() || c.InPlace || len(c.Absent) > 0 || v.TokenFloor() != 2<<53 || string(v.Encode()[:4]) != "PRV2" {
		t.Errorf("formed again, and without sites: floor %x, %+v", v.TokenFloor(), c)
	}
	g.survives()
	if empty := old.promoted("west", catalog.Promotions{}, &catalog.Beginning{}).main(); empty.InPlace || empty.Epoch != 32 || empty.Services[0].Claimed || !empty.Readers[0].Late {
		t.Errorf("a cluster without data: %+v", empty)
	}
}

// The disaster comes while the cluster changes its durability, so only a replica that leaves has the data.
func TestPromoteFromALeavingReplica(t *testing.T) {
	g := sitesGroup(t, withSites)
	g.define(changed(clusterSites, clusterSites+"    durability: async\n"))
	if l := g.main().Leaving; len(l) != 6 || l[0].Standby || l[0].Site != "east" || !l[3].Standby {
		t.Fatalf("leaving: %+v", l)
	}
	g = g.promoted("west", catalog.Promotions{}, from(4))
	if c := g.main(); len(c.Leaving) != 1 || c.Leaving[0].Reader || c.Resizing != g.View().Revision {
		t.Errorf("got %+v", c)
	}
}

// Both sites are promoted from one view in the same second, and run on. No id may name two things.
func TestPromotedSitesShareNoIDs(t *testing.T) {
	g := sitesGroup(t, withSites)
	east, west := g.promoted("east", catalog.Promotions{}, from(1)), g.promoted("west", catalog.Promotions{}, from(4))
	seen := map[string]bool{}
	for _, g := range []*group{g, east, west, east.promoted("east", west.View().Promotions, from(1)), west.promoted("west", catalog.Promotions{3, 2}, from(4))} {
		for i := range 3 {
			c := g.main()
			g.must(catalog.FormAgain{Cluster: c.ID, Epoch: c.Epoch + 1, Replicas: c.Replicas()}.Encode())
			g.define(changed("orders", fmt.Sprint("store", i)))
			c = g.main()
			ids := []string{fmt.Sprint("revision ", g.View().Revision), fmt.Sprint("store ", c.Stores[0].ID), fmt.Sprint("epoch ", c.Epoch), fmt.Sprint("floor ", c.EpochBase+8*c.Epoch)}
			for _, replica := range c.Replicas() {
				ids = append(ids, fmt.Sprint("replica ", replica))
			}
			for _, id := range ids {
				if seen[id] {
					t.Errorf("promotions %v use %s again", g.View().Promotions, id)
				}
				seen[id] = true
			}
		}
	}
}

// The east is cut off, and leaves its range of epochs.
func TestOldSiteNeverReachesThePromotedFloors(t *testing.T) {
	east := sitesGroup(t, withSites)
	floor := func(g *group) uint16 { return g.main().EpochBase + 8*g.main().Epoch }
	promoted := floor(east.promoted("west", catalog.Promotions{}, from(4)))
	_, pages, err := east.View().Succeed(0)
	if err != nil {
		t.Fatal(err)
	}
	forced := &group{t: t, disk: pages}
	forced.Machine = forced.reload()
	for _, g := range []*group{east, forced} {
		for floor(g) < promoted {
			g.must(catalog.FormAgain{Cluster: g.main().ID, Epoch: g.main().Epoch + 1, Replicas: g.main().Replicas()}.Encode())
		}
		if floor(g) == promoted {
			t.Errorf("both sites give ids in epoch %d", promoted)
		}
	}
}

// The former core servers of the west may be promoted twice from their old view.
func TestPromotionSkipsTheNumbersOfOthers(t *testing.T) {
	g := sitesGroup(t, withSites)
	var none catalog.Promotions
	theirs := none.Next(1).Next(1).Number()
	g.define(changed("orders", "other"))
	if got := g.View().NextPromotion(none, 1, false); got != none.Next(1) {
		t.Errorf("with the same core servers: %v", got)
	}
	if got := g.View().NextPromotion(none, 1, true); got.Number() != 16*2+2 {
		t.Errorf("after servers have lost their data, and with it 16 promotions: %v", got)
	}
	if got := g.View().NextPromotion(catalog.Promotions{0, catalog.MaxPromotion - 6}, 1, true); got.Number() != catalog.MaxPromotion {
		t.Errorf("with few numbers left: %v", got)
	}
	g.define(changed("[w1, w2, w3]", "[w1, w2, w3], core: [w1]"))
	g.survives()
	if got := g.promoted("west", none, from(4)).View().Promotions; got.Number() != theirs+2 {
		t.Errorf("with other core servers: %v", got)
	}
	if _, _, err := g.View().Promote(0, catalog.Promote{Site: "east", Promotions: none.Next(0)}); err == nil {
		t.Error("a promotion takes a skipped number")
	}
	for i := range catalog.MaxPromotion / 4 {
		g.define(changed("[w1, w2, w3]", fmt.Sprintf("[w1, w2, w3], core: [w%d]", 2+i%2)))
	}
	if got := g.View().NextPromotion(none, 1, false).Number(); got > catalog.MaxPromotion/2+4 {
		t.Errorf("definitions have taken %d numbers", got)
	}
}

func TestPromoteRefusesWhatCannotBe(t *testing.T) {
	g := sitesGroup(t, withSites)
	eras := func(b *catalog.Beginning) map[uint64]catalog.Beginning {
		return map[uint64]catalog.Beginning{g.main().ID: *b}
	}
	for name, p := range map[string]catalog.Promote{
		"no such site":           {Site: "north", Promotions: catalog.Promotions{0, 2}, Eras: eras(from(4))},
		"the other site's":       {Site: "west", Promotions: catalog.Promotions{1, 0}, Eras: eras(from(4))},
		"an odd number":          {Site: "west", Promotions: catalog.Promotions{0, 3}, Eras: eras(from(4))},
		"too many":               {Site: "west", Promotions: catalog.Promotions{0, catalog.MaxPromotion + 2}, Eras: eras(from(4))},
		"a standby continues":    {Site: "west", Promotions: catalog.Promotions{0, 2}},
		"a source elsewhere":     {Site: "west", Promotions: catalog.Promotions{0, 2}, Eras: eras(from(1))},
		"a source that is fresh": {Site: "west", Promotions: catalog.Promotions{0, 2}, Eras: eras(from(4, 4))},
	} {
		if _, _, err := g.View().Promote(0, p); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestTokensOfAnotherRealm(t *testing.T) {
	g := sitesGroup(t, withSites)
	raise := catalog.RaiseTokens{Token: 6<<53 + 17}.Encode()
	g.must(raise)
	g.must(raise)
	if v := g.View(); v.TokenFloor() != 6<<53 || v.Revision != 2 {
		t.Errorf("floor %x at revision %d", v.TokenFloor(), v.Revision)
	}
	if floor := g.promoted("east", catalog.Promotions{}, nil).View().TokenFloor(); floor != 7<<53 {
		t.Errorf("after a promotion: %x", floor)
	}
	if r := g.do(catalog.RaiseTokens{Token: 1 << 63}.Encode()); r.Code != catalog.Refused {
		t.Errorf("a token beyond all room: %v", r)
	}
	g.survives()
}
