//go:build integration

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// These tests compare what a call says of a standby site with what then happens.

// sitesWith opens the servers e1, e2, ... and w1, w2, ... Only e1 keeps the realm. The cluster main has further keys, and a
// service on each server, except on e1 if the east has others.
func sitesWith(t *testing.T, east, west int, keys string) *twoSites {
	r := &twoSites{t: t, configs: map[string]server.Config{}, nodes: map[string]*node{}}
	addrs := freeAddresses(t, east+west)
	var names, services []string
	for i, addr := range addrs {
		name := fmt.Sprint("e", i+1)
		if i >= east {
			name = fmt.Sprint("w", i-east+1)
		}
		if names = append(names, name); i > 0 || east == 1 {
			services = append(services, fmt.Sprintf("{name: main-%s, server: %[1]s}", name))
		}
		config := single(t)
		config.Name, config.Core, config.ListenPeer = name, "e1="+addrs[0], addr
		r.configs[name] = config
	}
	r.document = fmt.Sprintf(`
realm: shop
sites: [{name: east, servers: [%s], core: [e1]}, {name: west, servers: [%s]}]
clusters:
  - {name: main, sites: [east, west], %s, services: [%s], stores: [{name: flights, durables: [{name: audit, type: standard}]}]}
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`, strings.Join(names[:east], ", "), strings.Join(names[east:], ", "), keys, strings.Join(services, ", "))
	r.start(names...)
	r.ready(names...)
	r.nodes["e1"].apply(r.document)
	r.publish("e", "a", names[east:]...)
	if strings.Contains(keys, "standby: sync") {
		r.protected("e")
	}
	return r
}

// cutPower stops a server, and leaves its async logs as those of a machine that has restarted without a clean stop.
func (r *twoSites) cutPower(name string) {
	r.stop(name)
	dir := filepath.Join(r.configs[name].Data, "async")
	e := must(raftlog.Open(raftlog.Options{Dir: dir, Mode: raftlog.Async, BootID: func() (string, error) { return "another boot", nil }}))
	running, err := os.ReadFile(filepath.Join(dir, "registry"))
	if err := errors.Join(err, e.Close(), os.WriteFile(filepath.Join(dir, "registry"), running, 0o600)); err != nil {
		r.t.Fatal(err)
	}
}

func (n *node) plan(site, cluster string) *perdurepb.PromotedCluster {
	return must(n.admin.PromoteSite(n.ctx(), &perdurepb.PromoteSiteRequest{Site: site, Cluster: cluster})).GetClusters()[0]
}

func (n *node) standby() *perdurepb.ClusterSites {
	return must(n.admin.ListSites(n.ctx(), &perdurepb.ListSitesRequest{})).GetClusters()[0]
}

func (n *node) promoteMain(release bool) (*perdurepb.PromoteSiteResponse, error) {
	return n.admin.PromoteSite(n.ctx(), &perdurepb.PromoteSiteRequest{Site: "west", Cluster: "main", ConfirmCluster: "shop", Release: release})
}

// operator connects to all servers that run.
func (r *twoSites) operator(names ...string) *admin.Client {
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, r.nodes[name].ClientAddr())
	}
	c := must(r.nodes[names[0]].connectTo(strings.Join(addresses, ",")))
	r.t.Cleanup(func() { _ = c.Close(r.t.Context()) }) // the context has ended
	return admin.New(c)
}

// warns waits until the status of a server has a text, and returns all of it.
func (n *node) warns(text string) (status string) {
	n.t.Helper()
	n.until("the status says "+text, func() bool {
		status = must(n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})).String()
		return strings.Contains(status, text)
	})
	return status
}

func TestPromiseOfLoss(t *testing.T) { inBubbles(t, promiseCases) }

func promiseCases() subtests {
	return subtests{
		"a release that the log lacks": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "standby: sync")
			r.stop("w1")
			e1 := r.nodes["e1"]
			must(e1.admin.ReleaseSite(e1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west"}))
			r.publish("e", "b")
			r.stop("e2")
			r.start("w1")
			w1 := r.nodes["w1"]
			w1.until("it knows of the release", func() bool { return w1.Realm.View().Cluster("main").Releases > 0 })
			r.stop("e1")
			if p := w1.plan("west", ""); p.Lossless || !strings.Contains(p.NeedsRelease, "released") {
				t.Errorf("the plan is %v", p)
			}
			_, err := w1.tryPromote("west", false)
			wantRefusal(t, err, siteRefused, "--release")
		},
		"a release that has ended": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			e1 := r.nodes["e1"]
			must(e1.admin.ReleaseSite(e1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west"}))
			time.Sleep(5 * time.Second)
			if s := e1.standby(); s.State != "protected" || s.Loses != "nothing confirmed" {
				t.Errorf("the standby is %v", s)
			}
			r.stop("e1")
			if p := r.nodes["w1"].plan("west", ""); !p.Lossless {
				t.Errorf("the plan is %v", p)
			}
		},
		"a release while the standby is down": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			r.stop("w1")
			e1 := r.nodes["e1"]
			must(e1.admin.ReleaseSite(e1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west"}))
			r.publish("e", "b")
			r.stop("e1")
			r.start("w1")
			w1 := r.nodes["w1"]
			if p := w1.promote("west").Clusters[0]; p.Lossless || p.Loses != "at most all later changes" || !strings.Contains(p.Doubt, "missed a release") {
				t.Errorf("the plan is %v", p)
			}
			if state := must(w1.messages.Resolve(w1.ctx(), &perdurepb.ResolveRequest{Endpoint: "flights"})).GetState(); state.GetLosslessEpochs() != 0 {
				t.Errorf("clients hear of no loss: %v", state)
			}
			r.start("e1")
			r.nodes["e1"].warns("perdure cluster recover main")
			w1.wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, "flights:b")
		},
		"a restart without a release": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			r.stop("w1", "e1")
			r.start("w1")
			if p := r.nodes["w1"].promote("west").Clusters[0]; p.Lossless {
				t.Errorf("the plan is %v", p)
			}
			r.start("e1") // its log has the proof
			if status := r.nodes["e1"].warns(".site-2-"); strings.Contains(status, "may have lost") {
				t.Error(status)
			}
		},
		"the standby has heard the realm since its restart": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			r.stop("w1")
			r.start("w1")
			time.Sleep(time.Minute)
			r.stop("e1")
			if p := r.nodes["w1"].plan("west", ""); !p.Lossless || time.Since(time.Unix(0, p.UnlessReleasedAfter)) > 10*time.Second {
				t.Errorf("the plan is %v", p)
			}
		},
		"the operator reaches the site that has released": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			e1, operator := r.nodes["e1"], r.operator("w1", "e1")
			r.cut(wan)
			must(e1.admin.ReleaseSite(e1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west"}))
			r.publish("e", "b")
			for _, p := range []*admin.Promotion{must(operator.PlanPromotion(e1.ctx(), "west")), must(operator.PromoteSite(e1.ctx(), "west", "shop", false))} {
				if c := p.Clusters[0]; c.Lossless || !strings.Contains(c.Doubt, "site east has released") {
					t.Errorf("the plan is %+v", p)
				}
			}
		},
		"the other site may have been promoted": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: async")
			r.stop("e1")
			r.nodes["w1"].promote("west")
			r.publish("w", "b")
			r.stop("w1")
			r.start("e1")
			if p := r.nodes["e1"].plan("east", ""); p.Lossless || p.Loses != "unknown" || !strings.Contains(p.Doubt, "if that was promoted") {
				t.Errorf("the plan is %v", p)
			}
		},
		"an older disk while the standby is away": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			restore := r.copyDisk("e1")
			r.publish("e", "b", "w1")
			r.stop("w1")
			restore()
			r.start("e1")
			if p := r.nodes["e1"].plan("east", ""); p.Lossless || !strings.Contains(p.Doubt, "older copy") {
				t.Errorf("the plan is %v", p)
			}
		},
		"a lossless promotion": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			r.stop("e1")
			w1 := r.nodes["w1"]
			w1.promote("west")
			if state := must(w1.messages.Resolve(w1.ctx(), &perdurepb.ResolveRequest{Endpoint: "flights"})).GetState(); state.GetLosslessEpochs() != state.GetEpoch() {
				t.Errorf("clients hear of a loss: %v", state)
			}
			r.start("e1")
			if status := r.nodes["e1"].warns(".site-2-"); strings.Contains(status, "may have lost") {
				t.Error(status)
			}
		},
		"a release behind a cut": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			r.cut(wan)
			e1, released := r.nodes["e1"], time.Now().UnixNano()
			must(e1.admin.ReleaseSite(e1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west"}))
			r.publish("e", "b")
			p := r.nodes["w1"].promote("west").Clusters[0]
			if p.UnlessReleasedAfter == 0 || p.UnlessReleasedAfter > released || !strings.Contains(p.Loses, "unless released after 2") {
				t.Errorf("the plan is %v", p)
			}
			r.cut(nil)
			if status := e1.warns(".site-2-"); strings.Contains(status, "lossless") || !strings.Contains(status, "perdure cluster recover main") {
				t.Error(status)
			}
			r.nodes["w1"].wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, "flights:b")
		},
	}
}

// The leader frees the entries that its standby lacks. Neither that nor a restart makes the lag too small.
func TestLagOutlastsTheLog(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLagOutlastsTheLog)
}

func testLagOutlastsTheLog(t *testing.T) {
	const lacking, size = 24, 256 << 10
	r := sitesWith(t, 2, 1, "standby_log: 1MiB")
	time.Sleep(5 * time.Second)
	r.stop("w1")
	time.Sleep(time.Minute)
	began := time.Now()
	for range lacking {
		r.publish("e", strings.Repeat("x", size))
		time.Sleep(time.Second)
	}
	time.Sleep(10 * time.Second)
	age := uint64(time.Since(began).Milliseconds())
	e1 := r.nodes["e1"]
	if s := e1.standby(); s.State != "copying" || s.LagMessages != lacking || s.LagBytes < lacking*size || s.LagMs < age-100 || s.LagMs > age+62_000 {
		t.Errorf("the standby lacks %d messages of %d ms, and is %v", lacking, age, s)
	}
	if _, body := r.nodes["e2"].get("/metrics"); !strings.Contains(body, `perdure_standby_lag_messages{cluster="main",server="e2"} 24`) {
		t.Error("the metrics have another lag")
	}
	r.stop("e2")
	r.start("e2")
	r.leader("e")
	if s := e1.standby(); s.LagMessages < lacking || s.LagBytes < lacking*size || s.LagMs < age {
		t.Errorf("after a restart, the standby is %v", s)
	}
	r.start("w1")
	e1.until("the standby has caught up", func() bool { s := e1.standby(); return s.State == "async" && s.LagEntries+s.LagMessages+s.LagMs == 0 })
}

// A new leader has more entries for its standby than a status reads, and they are uneven. The lag is not too small.
func TestLagOfANewLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLagOfANewLeader)
}

func testLagOfANewLeader(t *testing.T) {
	const large, small = 40, 1000
	r := sitesWith(t, 2, 1, "standby: async")
	r.stop("w1")
	p := r.nodes["e2"].mustPublisher("flights")
	for i := range uint64(large) {
		p.stored(i+1, 1, bodies(strings.Repeat("x", 512<<10)))
	}
	p.stored(large+1, 1, bodies(make([]string, small)...))
	r.stop("e2")
	r.start("e2")
	r.leader("e")
	networkOf(t).Set(testnet.Between("e2", "w1"), testnet.Link{Rate: 1 << 20})
	r.start("w1")
	var s *perdurepb.ClusterSites
	r.nodes["e1"].until("the leader knows where the standby is", func() bool { s = r.nodes["e1"].standby(); return s.LastEntry != 0 })
	if s.LagMessages <= small || !strings.Contains(s.Loses, "at most") {
		t.Errorf("the standby lacks more than %d messages, and is %v", small, s)
	}
}

// The operator's machine reaches both sites, and these do not reach each other.
func TestOperatorSeesBothBrains(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOperatorSeesBothBrains)
}

func testOperatorSeesBothBrains(t *testing.T) {
	r := sitesWith(t, 1, 1, "standby: async")
	w1, admin := r.nodes["w1"], r.operator("w1", "e1")
	r.cut(wan)
	first := func(what string, texts []string, want string) {
		t.Helper()
		if len(texts) == 0 || !strings.Contains(texts[0], want) {
			t.Errorf("%s says %q, and not first %q", what, texts, want)
		}
	}
	first("the plan", must(admin.PlanPromotion(w1.ctx(), "west")).Warnings, "site east is only cut off: its server e1")
	must(admin.PromoteSite(w1.ctx(), "west", "shop", false))
	const missed = "server e1 of site east has missed the newest promotion, and still confirms messages for cluster main"
	first("the list", must(admin.Sites(w1.ctx())).Warnings, missed)
	status := must(admin.Status(w1.ctx()))
	first("the status", status.Problems, missed)
	if c := status.Clusters[0]; c.Leader != "w1" || !slices.ContainsFunc(c.Services, func(s client.ServiceStatus) bool { return s.Server == "e1" && s.State == "outdated" }) {
		t.Errorf("the cluster is %+v", c)
	}
}

func TestPromotionTakesTheBestData(t *testing.T) { inBubbles(t, bestDataCases) }

func bestDataCases() subtests {
	return subtests{
		"a power cut in both sites": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "durability: async")
			r.publish("e", "b", "w1")
			r.stop("e1")
			r.cutPower("w1")
			r.start("w1")
			if p := r.nodes["w1"].promote("west").Clusters[0]; p.Lossless || p.Source != "main-w1" || !strings.Contains(p.Doubt, "power cut") {
				t.Errorf("the plan is %v", p)
			}
			r.publish("w", "c")
			r.start("e1")
			r.follow(2, "e1")
			r.stop("w1")
			r.start("w1")
			r.want("w", "a", "b", "c")
		},
		"a fenced log is ahead of a whole one": func(t *testing.T) {
			r := sitesWith(t, 1, 3, "durability: async, standby: sync")
			r.stop("w1")
			r.publish("e", "b", "w2", "w3")
			r.stop("e1")
			r.cutPower("w2")
			r.cutPower("w3")
			r.start("w1", "w2", "w3")
			w1 := r.nodes["w1"]
			w1.reaches(r.nodes["w2"], r.nodes["w3"])
			_, err := w1.tryPromote("west", false)
			wantRefusal(t, err, siteRefused, "power cut")
			must(w1.tryPromote("west", true))
			r.want("w", "a", "b")
		},
		"a power cut in the promoted site": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "durability: async")
			r.stop("e1")
			r.nodes["w1"].promote("west")
			r.publish("w", "b")
			r.cutPower("w1")
			r.start("w1")
			if p := r.nodes["w1"].promote("west").Clusters[0]; p.Lossless || p.Continues {
				t.Errorf("the plan is %v", p)
			}
			r.want("w", "a", "b")
		},
		"only a log from the past is left": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "standby: sync")
			restore := r.copyDisk("e1")
			r.publish("e", "b", "w1")
			restore()
			r.start("e1")
			r.nodes["e1"].fenced("main")
			r.stop("w1", "e1")
			r.start("e1")
			if p := must(r.nodes["e1"].tryPromote("east", true)).Clusters[0]; p.Lossless || p.Source != "main-e1" {
				t.Errorf("the plan is %v", p)
			}
			r.publish("e", "c")
			r.start("w1")
			r.nodes["w1"].wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, "flights:b")
			r.stop("e1")
			r.start("e1")
			r.want("e", "a", "c")
		},
		"memory restarts while the standby is away": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "durability: memory, standby: sync")
			r.stop("w1", "e1")
			r.start("e1")
			e1 := r.nodes["e1"]
			if p := e1.plan("east", ""); p.Loses != "everything" || p.NeedsRelease == "" {
				t.Errorf("the plan is %v", p)
			}
			must(e1.tryPromote("east", true))
			r.publish("e", "b")
			r.want("e", "b")
		},
		"the realm lives, and the cluster does not": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "durability: async, standby: sync")
			r.stop("w1")
			e1 := r.nodes["e1"]
			e1.until("the cluster waits", func() bool { return e1.standby().Waiting })
			_, err := e1.tryPromote("east", false)
			wantRefusal(t, err, siteRefused, "active already, but cluster main has standby: sync")
			r.cutPower("e2")
			r.start("e2")
			e1.reaches(r.nodes["e2"])
			if out := must(e1.tryPromote("east", true)); out.Already {
				t.Error(out)
			}
			r.want("e", "a")
		},
		"only a file is left": func(t *testing.T) {
			r := sitesWith(t, 1, 1, "durability: memory")
			r.cut(wan)
			r.publish("e", "b")
			r.nodes["w1"].promote("west")
			r.cut(nil)
			r.nodes["e1"].warns(".site-2-")
			r.stop("w1", "e1")
			r.start("e1")
			e1 := r.nodes["e1"]
			_, err := e1.tryPromote("east", false)
			wantRefusal(t, err, siteRefused, "the older state in the file main.main-e1.site-2-")
			if p := must(e1.tryPromote("east", true)).Clusters[0]; p.Lossless || p.File == "" || p.Source != "main-e1" {
				t.Errorf("the plan is %v", p)
			}
			r.publish("e", "c")
			r.want("e", "a", "b", "c")
		},
		"no data, and a server is missing": func(t *testing.T) {
			r := sitesWith(t, 1, 3, "durability: memory")
			r.stop("e1", "w1", "w2", "w3")
			r.start("w1", "w2")
			r.nodes["w1"].reaches(r.nodes["w2"])
			must(r.nodes["w1"].tryPromote("west", true))
			r.publish("w", "b")
		},
	}
}

func TestPromoteOneCluster(t *testing.T) { inBubbles(t, oneClusterCases) }

func oneClusterCases() subtests {
	return subtests{
		"its server is lost": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "standby: sync")
			e1, w1 := r.nodes["e1"], r.nodes["w1"]
			_, err := w1.promoteMain(false)
			wantRefusal(t, err, siteRefused, "cluster main is not lost")
			r.publish("e", "b")
			r.stop("e2")
			time.Sleep(5 * time.Second)

			const advice = "perdure site promote west --cluster main"
			_, err = w1.tryPromote("west", false)
			wantRefusal(t, err, siteRefused, advice)
			_, err = w1.admin.SwitchSite(w1.ctx(), &perdurepb.SwitchSiteRequest{Site: "west"})
			wantRefusal(t, err, siteRefused, advice)
			_, err = e1.admin.ForceQuorum(e1.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main", Missing: []string{"main-e2"}})
			wantRefusal(t, err, perdurepb.Reason_REASON_FORCE_REFUSED, advice)
			admin := r.operator("e1", "w1")
			if problems := fmt.Sprint(health.Judge(must(admin.Status(e1.ctx()))).Clusters[0].Problems); !strings.Contains(problems, advice) {
				t.Error(problems)
			}

			if done := must(admin.PromoteCluster(e1.ctx(), "west", "main", "shop", false)); !done.Promoted || !done.Clusters[0].Lossless {
				t.Errorf("%+v", done)
			}
			if !must(w1.promoteMain(false)).Already || !e1.Realm.IsCore() {
				t.Error("the repeat has changed something, or the realm has moved")
			}
			r.publish("w", "c")
			if state := must(w1.messages.Resolve(w1.ctx(), &perdurepb.ResolveRequest{Endpoint: "flights"})).GetState(); state.GetLosslessEpochs() != state.GetEpoch() {
				t.Errorf("clients hear of a loss: %v", state)
			}
			r.start("e2")
			if status := r.nodes["e2"].warns("before-epoch-1"); strings.Contains(status, "may have lost") {
				t.Error(status)
			}
			r.protected("w")
			w1.switchBack()
			r.want("e", "a", "b", "c")
		},
		"its leader is only cut off": func(t *testing.T) {
			r := sitesWith(t, 2, 3, "standby: sync")
			r.stop("w3")
			r.publish("e", "b")
			old := r.nodes["e2"].mustPublisher("flights")
			r.cut(func(a, b string) bool { return a == "e2" || b == "e2" })
			if out := must(r.nodes["w1"].promoteMain(false)); !out.Clusters[0].Lossless || !slices.Equal(out.Missing, []string{"w3"}) {
				t.Error(out)
			}
			r.publish("w", "c")
			reasonOf(t, old.end())
			r.cut(nil)
			r.start("w3")
			r.protected("w")
			r.want("w", "a", "b", "c")
		},
		"async loses what the standby lacks": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "standby: async")
			r.stop("w1")
			lost := r.post("e", "flights", "b")
			r.stop("e2")
			r.start("w1")
			if p := must(r.nodes["w1"].promoteMain(false)).Clusters[0]; p.Lossless || p.Loses != "all later changes" {
				t.Errorf("the plan is %v", p)
			}
			if id := r.post("w", "flights", "c"); id <= lost {
				t.Errorf("id %v follows %v", id, lost)
			}
			r.want("w", "a", "c")
			r.start("e2")
			r.nodes["e2"].warns("main.main-e2.before-epoch-1")
		},
		"a change of the durability leaves the file of a missing service alone": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "standby: async")
			r.stop("w1")
			r.post("e", "flights", "lost")
			r.stop("e2")
			r.start("w1")
			must(r.nodes["w1"].promoteMain(false))
			r.start("e2")
			e2 := r.nodes["e2"]
			e2.warns("main.main-e2.before-epoch-1")
			r.publish("w", "c", "e2")
			files := filepath.Join(e2.config.Data, "state", "*.set-aside")
			before := must(filepath.Glob(files))
			content := must(os.ReadFile(before[0]))

			id := e2.Realm.View().Cluster("main").ID
			engine, saved := filepath.Join(e2.config.Data, "sync"), t.TempDir()
			r.stop("e2")
			if err := os.CopyFS(saved, os.DirFS(engine)); err != nil {
				t.Fatal(err)
			}
			r.nodes["e1"].define(replace(t, r.document, "standby: async", "standby: async, durability: async"))
			settle := func(body string) {
				r.start("e2")
				e2 = r.nodes["e2"]
				e2.until("it has only a copy of the class async", func() bool {
					return len(e2.Engines.Of(realm.Async, id)) == 1 && len(e2.Engines.Of(realm.Sync, id)) == 0
				})
				r.publish("w", body, "e2")
				r.stop("e2")
			}
			settle("d")
			// The earlier copy is still there, as if the server had ended just before deleting it.
			if err := errors.Join(os.RemoveAll(engine), os.CopyFS(engine, os.DirFS(saved))); err != nil {
				t.Fatal(err)
			}
			settle("e")
			if after := must(filepath.Glob(files)); !slices.Equal(after, before) {
				t.Errorf("the files %q are set aside, want only %q", after, before)
			}
			if !slices.Equal(must(os.ReadFile(before[0])), content) {
				t.Errorf("%s is replaced, and had the only copy of a message", before[0])
			}
		},
		"an ended standby has asked for a new replica": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "standby: sync")
			w1 := r.nodes["w1"]
			c := w1.Realm.View().Cluster("main")
			publisher := r.nodes["e2"].mustPublisher("flights")
			if err := w1.Repair.EndStandby(w1.ctx(), c, c.Standbys()[0].ReplicaID); err != nil {
				t.Fatal(err)
			}
			publisher.send(1, 1, bodies("b"))
			time.Sleep(100 * time.Millisecond)
			networkOf(t).Set(testnet.Between("e2", "w1"), testnet.Link{Silent: true})
			e2 := r.nodes["e2"]
			e2.until("the leader has excused the standby, which gets no answer", func() bool { return e2.standby().LagMessages == 2 })
			r.stop("e2")
			_, err := w1.promoteMain(false)
			wantRefusal(t, err, siteRefused, "--release")
			must(w1.promoteMain(true))
			r.want("w", "a")
		},
		"the old leader returns in between": func(t *testing.T) {
			r := sitesWith(t, 2, 1, "standby: sync")
			r.stop("e2")
			w1 := r.nodes["w1"]
			v := w1.Realm.View()
			must(w1.Realm.Submit(w1.ctx(), catalog.SwitchSite{Site: "west", Clusters: []uint64{v.Cluster("main").ID}, Revision: v.Revision}.Encode(), true))
			w1.until("it switches", func() bool { return w1.Realm.View().Cluster("main").Switching })
			c := w1.Realm.View().Cluster("main")
			if err := w1.Repair.EndStandby(w1.ctx(), c, c.Services[0].ReplicaID); err != nil {
				t.Fatal(err)
			}
			r.start("e2")
			time.Sleep(30 * time.Second)
			w1.warns("repeat perdure site promote west --cluster main")
			if h := w1.Services.At(c.ID, c.Services[0].ReplicaID); !h.Lost() {
				t.Fatal("the standby has a new replica, so the old leader can confirm again")
			}
			r.stop("e2")
			if !must(w1.promoteMain(false)).Clusters[0].Lossless {
				t.Error("the repeat is not lossless")
			}
			r.want("w", "a")
		},
	}
}
