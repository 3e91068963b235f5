//go:build integration

package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// twoSites is a realm with the servers e1, e2, ... in the east and w1, w2, ... in the west. The east founds it.
type twoSites struct {
	t        *testing.T
	document string
	configs  map[string]server.Config
	nodes    map[string]*node // those that run
}

func openSites(t *testing.T, size int, standby string) *twoSites {
	t.Helper()
	r := &twoSites{t: t, configs: map[string]server.Config{}, nodes: map[string]*node{}}
	addrs := freeAddresses(t, 2*size)
	var names, core, services []string
	for i, addr := range addrs {
		name := fmt.Sprintf("%c%d", "ew"[i/size], i%size+1)
		names, services = append(names, name), append(services, fmt.Sprintf("{name: main-%s, server: %[1]s}", name))
		if i < size {
			core = append(core, name+"="+addr)
		}
	}
	for i, name := range names {
		config := single(t)
		config.Name, config.Core, config.ListenPeer, config.Data = name, strings.Join(core, ","), addrs[i], filepath.Join(t.TempDir(), name)
		r.configs[name] = config
	}
	r.document = fmt.Sprintf(`
realm: shop
sites: [{name: east, servers: [%s]}, {name: west, servers: [%s]}]
clusters:
  - name: main
    sites: [east, west]
    standby: %s
    services: [%s]
    stores: [{name: flights, durables: [{name: audit, type: standard}]}]
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`, strings.Join(names[:size], ", "), strings.Join(names[size:], ", "), standby, strings.Join(services, ", "))
	r.start(names...)
	r.ready(names...)
	r.nodes["e1"].apply(r.document)
	for _, n := range r.nodes {
		n.until("it has the definition", func() bool { return n.Realm.View().Revision > 0 })
	}
	r.ready(names...)
	return r
}

func (r *twoSites) start(names ...string) {
	for _, name := range names {
		r.nodes[name] = open(r.t, r.configs[name])
	}
}

// wan cuts the sites apart.
func wan(a, b string) bool { return a[0] != b[0] }

// cut replaces what is broken between the servers. nil heals it. Clients reach every server.
func (r *twoSites) cut(apart testnet.Links) {
	broken := func(a, b string) bool { return apart != nil && a != "client" && b != "client" && apart(a, b) }
	networkOf(r.t).Set(broken, testnet.Link{Cut: true})
	networkOf(r.t).Set(func(a, b string) bool { return !broken(a, b) }, testnet.Link{})
}

func (r *twoSites) stop(names ...string) {
	var wg sync.WaitGroup
	for _, name := range names {
		if n := r.nodes[name]; n != nil {
			wg.Go(n.stop)
		}
		delete(r.nodes, name)
	}
	wg.Wait()
}

func (r *twoSites) ready(names ...string) {
	r.t.Helper()
	for _, name := range names {
		r.nodes[name].until("it is ready", r.nodes[name].Ready)
	}
}

// says waits until /readyz of a server has a text.
func (r *twoSites) says(name, text string) {
	r.t.Helper()
	n := r.nodes[name]
	n.until("/readyz says "+text, func() bool { return strings.Contains(strings.Join(n.Report.Unready(), "\n"), text) })
	if code, body := n.get("/readyz"); code == http.StatusOK || !strings.Contains(body, text) {
		r.t.Fatalf("/readyz of %s: %d %s", name, code, body)
	}
}

// leader waits for the server of a site, "e" or "w", that serves the cluster.
func (r *twoSites) leader(site string) (found *node) {
	r.t.Helper()
	for _, some := range r.nodes {
		some.until("site "+site+" serves", func() bool {
			for name, n := range r.nodes {
				if _, err := n.Finder.StreamTarget("flights", 0); err == nil && name[:1] == site {
					found = n
				}
			}
			return found != nil
		})
		break
	}
	return found
}

// publish stores a message in a site, and waits until the given standbys have applied it.
func (r *twoSites) publish(site, body string, standbys ...string) {
	r.t.Helper()
	r.leader(site).mustPublisher("flights").stored(1, 1, bodies(body))
	r.have(body, standbys...)
}

func (r *twoSites) have(body string, names ...string) {
	r.t.Helper()
	for _, name := range names {
		n := r.nodes[name]
		n.until("it has message "+body, func() bool {
			c := n.Realm.View().Cluster("main")
			for _, h := range n.Services.Of(c.ID) {
				if h.Running() && h.Epoch == c.Epoch {
					st := n.service(h.Name)
					if at := r.leaderApplied(); at > 0 && st.GetApplied() >= at {
						return true
					}
				}
			}
			return false
		})
	}
}

// leaderApplied returns the last entry that a leader of the cluster has applied.
func (r *twoSites) leaderApplied() (applied uint64) {
	for name, n := range r.nodes {
		if st := n.service("main-" + name); st.GetState() == "leader" {
			applied = max(applied, st.GetApplied())
		}
	}
	return applied
}

func (r *twoSites) want(site string, want ...string) {
	r.t.Helper()
	var got *browsed
	var err error
	// A leader refuses while it cannot confirm that it leads. Clients then ask again.
	r.leader(site).until("site "+site+" answers a browser", func() bool {
		got, err = r.leader(site).browse(&perdurepb.BrowseRequest{Endpoint: "flights"})
		return status.Code(err) != codes.Unavailable
	})
	if err != nil {
		r.t.Fatal(err)
	}
	if !slices.Equal(got.bodies, want) {
		r.t.Fatalf("site %s has %q, want %q", site, got.bodies, want)
	}
}

func (n *node) tryPromote(site string, release bool) (*perdurepb.PromoteSiteResponse, error) {
	return n.admin.PromoteSite(n.ctx(), &perdurepb.PromoteSiteRequest{Site: site, Confirm: "shop", Release: release})
}

func (n *node) promote(site string) *perdurepb.PromoteSiteResponse {
	n.t.Helper()
	out, err := n.tryPromote(site, false)
	if err != nil {
		n.t.Fatal(err)
	}
	return out
}

// switchBack switches to the east as soon as that has caught up.
func (n *node) switchBack() {
	n.t.Helper()
	n.until("the east is active", func() bool {
		_, err := n.admin.SwitchSite(n.ctx(), &perdurepb.SwitchSiteRequest{Site: "east"})
		if err != nil {
			n.t.Log(err)
		}
		return err == nil
	})
}

// reaches waits until a server has connections to others.
func (n *node) reaches(others ...*node) {
	n.t.Helper()
	for _, o := range others {
		n.until("it reaches "+o.config.Name, func() bool { down, known := n.Peers.Down()[o.Process.ServerID()]; return o == n || known && !down })
	}
}

func wantRefusal(t *testing.T, err error, reason perdurepb.Reason, text string) {
	t.Helper()
	if e := wantReason(t, err, reason); !strings.Contains(e.Message, text) {
		t.Errorf("%q lacks %q", e.Message, text)
	}
}

// follow waits until servers have the view of a promotion, and are ready.
func (r *twoSites) follow(promotion uint64, names ...string) {
	r.t.Helper()
	for _, name := range names {
		n := r.nodes[name]
		n.until("it follows the promotion", func() bool {
			v := n.Realm.View()
			return v != nil && v.Promotions.Number() == promotion && n.Ready()
		})
	}
}

const siteRefused = perdurepb.Reason_REASON_SITE_REFUSED

// The east runs on behind a cut. It stops at the first contact, and returns as the standby.
func TestPromoteAPair(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPromoteAPair)
}

func testPromoteAPair(t *testing.T) {
	r := openSites(t, 1, "async")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	r.publish("e", "both", "w1")
	_, err := w1.tryPromote("west", false)
	wantRefusal(t, err, siteRefused, "perdure site switch west")
	_, err = e1.tryPromote("west", false)
	wantRefusal(t, err, perdurepb.Reason_REASON_NOT_LEADER, "w1")
	_, err = w1.tryPromote("north", false)
	wantRefusal(t, err, perdurepb.Reason_REASON_NO_SUCH_SITE, "east and west")

	r.cut(wan)
	r.publish("e", "only east")
	w1.until("it misses the east", func() bool { return w1.Realm.PromoteInstead(nil) != "" })
	for _, cluster := range []string{"", "main"} {
		_, err = w1.admin.ForceQuorum(w1.ctx(), &perdurepb.ForceQuorumRequest{Cluster: cluster})
		wantRefusal(t, err, perdurepb.Reason_REASON_FORCE_REFUSED, "perdure site promote west")
	}
	_, err = w1.admin.PromoteSite(w1.ctx(), &perdurepb.PromoteSiteRequest{Site: "west", Confirm: "other"})
	wantRefusal(t, err, siteRefused, "this realm is shop")
	preview := must(w1.admin.PromoteSite(w1.ctx(), &perdurepb.PromoteSiteRequest{Site: "west"}))
	if c := preview.Clusters[0]; preview.Promoted || c.Source != "main-w1" || c.LastEntry == 0 || c.Lossless || w1.Realm.Heard().Number() != 0 {
		t.Fatalf("preview: %v; heard %v", preview, w1.Realm.Heard())
	}
	if out := w1.promote("west"); !out.Promoted || out.Promotion != 2 {
		t.Fatal(out)
	}
	if out := w1.promote("west"); out.Promoted || !out.Already || out.Promotion != 2 {
		t.Fatalf("repeated: %v", out)
	}
	r.publish("w", "west")
	p := e1.mustPublisher("flights")

	r.cut(nil)
	reasonOf(t, p.end())
	r.follow(2, "e1")
	if e1.Realm.IsCore() || e1.Realm.Group() != nil {
		t.Error("the old site still keeps the realm")
	}
	r.want("w", "both", "west")

	w1.switchBack()
	e1.awaitCore("e1")
	r.want("e", "both", "west")
}

// A promotion undoes no removal of a password that has succeeded. While a site is away, the operator learns that it would.
func TestRemovedPasswordsReachBothSites(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRemovedPasswordsReachBothSites)
}

func testRemovedPasswordsReachBothSites(t *testing.T) {
	r := openSites(t, 1, "async")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	e1.reaches(w1)
	hash := passwords.Hash([]byte("correct horse"))
	for _, user := range []string{"ann", "bob"} {
		must(e1.admin.PutUser(e1.ctx(), &perdurepb.PutUserRequest{Name: user, Hash: hash, Create: true}))
	}
	must(e1.admin.RemoveUser(e1.ctx(), &perdurepb.RemoveUserRequest{Name: "ann"}))
	if v := must(catalog.DecodeView(must(os.ReadFile(filepath.Join(w1.config.Data, realmnode.ViewFile))))); v.Users["ann"] != "" {
		t.Error("the west has the password on disk")
	}

	r.cut(wan)
	const lacks = "site west has not stored the change"
	_, err := e1.admin.PutUser(e1.ctx(), &perdurepb.PutUserRequest{Name: "bob", Hash: passwords.Hash([]byte("battery staple")), Change: true})
	wantRefusal(t, err, siteRefused, lacks)
	_, err = e1.admin.RemoveUser(e1.ctx(), &perdurepb.RemoveUserRequest{Name: "bob"})
	if wantRefusal(t, err, siteRefused, lacks); len(e1.Realm.View().Users) > 0 {
		t.Errorf("the east has the users %v", e1.Realm.View().UserNames())
	}
	out := must(e1.admin.ApplyRealm(e1.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(r.document + "  - {name: more, store: flights}\n")}))
	if !strings.Contains(fmt.Sprint(out.GetWarnings()), lacks) {
		t.Errorf("the warnings are %v", out.GetWarnings())
	}
}

// The promoted site needs nothing of the lost one, which returns with its old flags.
func TestPromoteWithPermissions(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testPromoteWithPermissions)
}

func testPromoteWithPermissions(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	const password = "correct horse"
	hash := passwords.Hash([]byte(password))
	for _, user := range []string{"admin", "keeper"} {
		must(e1.admin.PutUser(e1.ctx(), &perdurepb.PutUserRequest{Name: user, Hash: hash, Create: true}))
	}
	secured := r.document + rights + "    - {name: keeper, allow: [{may: [administer], clusters: ['*']}]}\n"
	must(e1.admin.ApplyRealm(e1.as("admin", password), &perdurepb.ApplyRealmRequest{Document: []byte(secured)}))
	w1.until("it has the permissions", w1.Guard.Secured)
	r.stop("e1")
	w1.Peers.Announced.Forget(1)

	request := &perdurepb.PromoteSiteRequest{Site: "west", Confirm: "shop"}
	_, err := w1.admin.PromoteSite(w1.ctx(), request)
	wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
	_, err = w1.admin.PromoteSite(w1.as("keeper", password), request)
	wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
	admin := w1.as("admin", password)
	if out := must(w1.admin.PromoteSite(admin, request)); !strings.Contains(strings.Join(out.GetWarnings(), "\n"), "a deleted user") {
		t.Errorf("the warnings are %q", out.GetWarnings())
	}

	must(w1.admin.PutUser(admin, &perdurepb.PutUserRequest{Name: "bob", Hash: hash, Create: true}))
	more := replace(t, secured, "stores: [", "stores: [{name: later}, ")
	if out := must(w1.admin.ApplyRealm(admin, &perdurepb.ApplyRealmRequest{Document: []byte(more)})); out.GetRevision() == 0 {
		t.Error(out)
	}
	must(w1.admin.RaiseLevel(admin, &perdurepb.RaiseLevelRequest{}))

	// The export of lost messages ends with its permission. It waits meanwhile, because all places for saves are taken.
	lost := &perdurepb.SiteLostRequest{Cluster: "main"}
	_, _, err = w1.lost(lost)
	wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
	for range cap(w1.Transfer.States.Saves) {
		w1.Transfer.States.Saves <- struct{}{}
	}
	export := must(w1.admin.SiteLost(w1.as("keeper", password), lost))
	w1.until("the export is open", func() bool {
		return slices.ContainsFunc(w1.Guard.Streams(), func(s guard.Stream) bool { return s.Who.Name == "keeper" && s.Granted })
	})
	must(w1.admin.ApplyRealm(admin, &perdurepb.ApplyRealmRequest{Document: []byte(replace(t, more, "keeper, allow: [{may: [administer], clusters: ['*']}]", "keeper, allow: [{may: [read-realm]}]"))}))
	for err = nil; err == nil; {
		_, err = export.Recv()
	}
	wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
	for range cap(w1.Transfer.States.Saves) {
		<-w1.Transfer.States.Saves
	}

	saving := must(w1.admin.SaveCluster(admin, &perdurepb.SaveClusterRequest{Cluster: "main", Online: true}))
	must(saving.Recv())
	r.start("e1")
	r.follow(2, "e1")
	r.stop("w1")
	if log := string(must(os.ReadFile(filepath.Join(w1.config.Data, "audit.log")))); strings.Count(log, "PromoteSite") < 3 {
		t.Errorf("audit log: %s", log)
	}
}

func TestStartWaitsForTheOtherSite(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testStartWaitsForTheOtherSite)
}

func testStartWaitsForTheOtherSite(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	r.stop("e1", "w1")
	r.start("e1")
	r.says("e1", "perdure site promote east")
	e1 := r.nodes["e1"]
	_, err := e1.publisher(&perdurepb.PublishOpen{Endpoint: "flights"})
	wantRefusal(t, err, perdurepb.Reason_REASON_NO_LEADER, "waiting for site west")
	if st := must(e1.admin.Status(e1.ctx(), &perdurepb.StatusRequest{})); !strings.Contains(strings.Join(st.Problems, " "), "perdure site promote east") {
		t.Errorf("problems: %q", st.Problems)
	}
	r.start("w1")
	r.ready("e1", "w1")

	r.stop("e1", "w1")
	r.start("e1")
	if out := r.nodes["e1"].promote("east"); !out.Clusters[0].Continues {
		t.Errorf("the override: %v", out)
	}
	r.publish("e", "b")
	r.start("w1")
	r.follow(1, "w1")
	r.want("e", "a", "b")
}

func TestBothSitesArePromoted(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testBothSitesArePromoted)
}

func testBothSitesArePromoted(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	r.cut(wan)
	r.nodes["w1"].promote("west")
	r.publish("w", "west")
	r.stop("e1")
	r.start("e1")
	r.nodes["e1"].promote("east")
	r.publish("e", "east")

	r.cut(nil)
	r.says("e1", "both sites were promoted")
	r.says("w1", "both sites were promoted")
	r.stop("e1")
	r.cut(wan)
	r.start("e1")
	r.says("e1", "both sites were promoted")
	r.cut(nil)
	out := r.nodes["e1"].promote("east")
	if len(out.Warnings) == 0 || out.Clusters[0].Continues {
		t.Error(out)
	}
	r.follow(out.Promotion, "e1", "w1")
	r.want("e", "a", "east")
}

// Neither a stranger nor a server of another realm can stop a server.
func TestStrangersPromoteNothing(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testStrangersPromoteNothing)
}

func testStrangersPromoteNothing(t *testing.T) {
	r := openSites(t, 1, "async")
	e1 := r.nodes["e1"]
	empty := auxiliary(t, "w1", "nobody="+freeAddresses(t, 1)[0])
	other := start(t, testRealm)
	realm := datadir.RealmID(e1.Realm.ID())
	for kind, question := range map[uint8]string{
		peers.CallExchange: fmt.Sprintf(`{"to": "e1", "name": "w1", "realm": "%s", "heard": [0, 2], "has_view": true}`, realm),
		peers.CallSurvey:   `{"pledge": {"promotions": [1, 0], "promoter": "7"}}`,
	} {
		for _, n := range []*node{empty, other} {
			if _, err := peers.Call[[]byte, []byte](kind).AskAcross(n.ctx(), n.Peers, e1.PeerAddr(), []byte(question)); !peers.IsRefusal(err) {
				t.Errorf("call %d: %v", kind, err)
			}
		}
	}
	if heard := e1.Realm.Heard(); heard != (catalog.Promotions{}) {
		t.Fatal(heard)
	}
}

func TestEmptyServerFoundsASecondRealm(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testEmptyServerFoundsASecondRealm)
}

func testEmptyServerFoundsASecondRealm(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	wipe := func() {
		r.stop("e1")
		if err := os.RemoveAll(r.configs["e1"].Data); err != nil {
			t.Fatal(err)
		}
	}
	wipe()
	r.cut(wan)
	r.start("e1")
	r.ready("e1")
	r.cut(nil)
	r.says("e1", "second realm")
	w1 := r.nodes["w1"]
	st := must(w1.admin.Status(w1.ctx(), &perdurepb.StatusRequest{}))
	advice := "w1=" + w1.PeerAddr()
	if st.Servers[0].Up || !strings.Contains(strings.Join(st.Problems, " "), "--core "+advice) {
		t.Errorf("servers %v, problems %q", st.Servers, st.Problems)
	}
	w1.promote("west")

	wipe()
	config := r.configs["e1"]
	config.Core = advice
	r.configs["e1"] = config
	r.start("e1")
	r.follow(2, "e1")
}

// Each attempt is interrupted one step later than the one before.
func TestPromotionIsInterrupted(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testPromotionIsInterrupted)
}

func testPromotionIsInterrupted(t *testing.T) {
	r := openSites(t, 3, "sync")
	west := []string{"w1", "w2", "w3"}
	r.publish("e", "a", west...)
	r.protected("e")
	r.publish("e", "b")

	// A rolling restart needs no other site.
	r.cut(wan)
	r.stop("e3")
	r.start("e3")
	r.nodes["e3"].until("its own site vouches", func() bool { return !r.nodes["e3"].Realm.Waits() })

	r.stop("w2", "w3")
	_, err := r.nodes["w1"].tryPromote("west", false)
	wantRefusal(t, err, siteRefused, "nothing was changed: only 1 of the 3 core servers")
	r.start("w2", "w3")
	w1, w2, w3 := r.nodes["w1"], r.nodes["w2"], r.nodes["w3"]
	for _, n := range []*node{w1, w2, w3} {
		n.reaches(w1, w2, w3)
	}

	// One server pledges, and the WAN heals: the east stops.
	if err := w2.Realm.Pledge(datadir.Pledge{Promotions: catalog.Promotions{0, 2}, Promoter: 1}, func() {}); err != nil {
		t.Fatal(err)
	}
	if err := w2.Realm.Pledge(datadir.Pledge{Promotions: catalog.Promotions{0, 2}, Promoter: 2}, func() {}); err == nil {
		t.Fatal("two promoters have one number")
	}
	r.cut(nil)
	for _, name := range []string{"e1", "e2", "e3", "w3"} {
		r.says(name, "repeat perdure site promote west")
	}

	// The promoter installs, and is cut off before the others hear of that.
	r.cut(wan)
	var asking sync.WaitGroup
	asking.Go(func() { _, err = w1.tryPromote("west", false) })
	for end := time.Now().Add(patience); w1.Realm.View().Promotions.Number() != 4 && time.Now().Before(end); {
		time.Sleep(testnet.Latency / 4)
	}
	r.cut(func(a, b string) bool { return wan(a, b) || a == "w1" || b == "w1" })
	asking.Wait()
	wantRefusal(t, err, siteRefused, "repeat the command")
	r.stop("w1")

	// The next promoter stops when the realm group has begun.
	r.cut(wan)
	asking.Go(func() { _, _ = w2.tryPromote("west", false) }) // it ends with its server, unless it is faster
	w3.until("it has the view of the promotion", func() bool { return w3.Realm.View().Promotions.Number() == 6 })
	r.stop("w2")
	asking.Wait()
	r.start("w2")
	w2 = r.nodes["w2"]
	w2.reaches(w3)
	w3.reaches(w2)

	out := w3.promote("west") // without a release
	if !slices.Equal(out.Missing, []string{"w1"}) {
		t.Error(out)
	}
	r.publish("w", "c")
	r.start("w1")
	r.cut(nil)
	r.follow(out.Promotion, "e1", "e2", "e3", "w1", "w2", "w3")
	r.want("w", "a", "b", "c")
	w2.awaitCore(west...)

	// Empty servers cannot found a realm before all are up. So the west reaches them in time.
	r.protected("w")
	r.stop("e1", "e2", "e3")
	for _, name := range []string{"e1", "e2", "e3"} {
		if err := os.RemoveAll(r.configs[name].Data); err != nil {
			t.Fatal(err)
		}
	}
	r.start("e1")
	r.nodes["e1"].until("it knows the realm", func() bool { return r.nodes["e1"].Realm.View() != nil })
	r.start("e2", "e3")
	r.nodes["e3"].until("it knows the realm", func() bool { return r.nodes["e3"].Realm.View() != nil })
	must(w2.admin.ReleaseSite(w2.ctx(), &perdurepb.ReleaseSiteRequest{Site: "east"}))
	r.follow(out.Promotion, "e1", "e2", "e3")

	w3.switchBack()
	r.nodes["e1"].awaitCore("e1", "e2", "e3")
	r.want("e", "a", "b", "c")
}

// protected waits until the cluster confirms only what its standbys have.
func (r *twoSites) protected(site string) {
	r.t.Helper()
	n := r.leader(site)
	n.until("the gate is closed", func() bool {
		h := n.Services.LeaderHere(n.Realm.View().Cluster("main").ID)
		return h != nil && must(h.Group.Status(n.ctx())).Protected
	})
}
