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
	"github.com/perdure/perdure/internal/testnet"
)

const fromThePast = "from the past"

// copyDisk copies the directory of a server that does not run. restore puts the copy back.
func copyDisk(t testing.TB, config server.Config) (restore func()) {
	t.Helper()
	older := filepath.Join(t.TempDir(), "older")
	if err := os.CopyFS(older, os.DirFS(config.Data)); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := errors.Join(os.RemoveAll(config.Data), os.CopyFS(config.Data, os.DirFS(older))); err != nil {
			t.Fatal(err)
		}
	}
}

// copyDisk restarts a server, and copies its directory meanwhile. restore stops it, and puts the copy back.
func (r *twoSites) copyDisk(name string) (restore func()) {
	for name, n := range r.nodes { // new addresses would change the realm
		config := r.configs[name]
		config.ListenClient, config.ListenOps = n.ClientAddr(), n.OpsAddr()
		r.configs[name] = config
	}
	r.stop(name)
	put := copyDisk(r.t, r.configs[name])
	r.start(name)
	r.ready(name)
	return func() {
		if r.nodes[name] != nil {
			r.stop(name)
		}
		put()
	}
}

// fenced waits until a server has an event that says why a replica is fenced. cluster is empty for the realm group.
func (n *node) fenced(cluster string) {
	n.t.Helper()
	n.until(fmt.Sprintf("an event says that the copy of %q is from the past", cluster), func() bool {
		list, err := n.admin.Events(n.ctx(), &perdurepb.EventsRequest{})
		return err == nil && slices.ContainsFunc(list.Events, func(e *perdurepb.Event) bool {
			return e.Kind == "service-fenced" && e.Cluster == cluster && strings.Contains(e.Text, fromThePast)
		})
	})
}

// east opens servers e1, e2, ... without sites. services are those of the cluster main.
func east(t *testing.T, servers, cores int, services string) *twoSites {
	r := &twoSites{t: t, configs: map[string]server.Config{}, nodes: map[string]*node{}}
	var names, core []string
	addrs := freeAddresses(t, servers)
	for i, addr := range addrs {
		if names = append(names, fmt.Sprint("e", i+1)); i < cores {
			core = append(core, names[i]+"="+addr)
		}
	}
	for i, name := range names {
		config := single(t)
		config.Name, config.Core, config.ListenPeer = name, strings.Join(core, ","), addrs[i]
		r.configs[name] = config
	}
	r.document = fmt.Sprintf(`
realm: shop
clusters:
  - name: main
    services: [%s]
    stores: [{name: flights, durables: [{name: audit, type: standard}]}]
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`, services)
	r.start(names...)
	r.ready(names...)
	r.nodes["e1"].apply(r.document)
	r.ready(names...)
	return r
}

const (
	threeVoters    = "{name: main-e1, server: e1}, {name: main-e2, server: e2}, {name: main-e3, server: e3}"
	voterAndReader = "{name: main-e1, server: e1}, {name: main-e2, server: e2, voter: false}"
)

type subtests map[string]func(*testing.T)

// inBubbles runs each case in virtual time.
func inBubbles(t *testing.T, cases func() subtests) {
	t.Parallel()
	for name, f := range cases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, f)
		})
	}
}

// A member returns from an older copy of its disk, while a majority has the data. It is fenced, and gets a new replica.
func TestMemberFromThePastIsReplaced(t *testing.T) { inBubbles(t, memberCases) }

func memberCases() subtests {
	heals := func(r *twoSites, name string, groups ...string) {
		r.publish("e", "a", name)
		restore := r.copyDisk(name)
		r.publish("e", "b", name)
		r.nodes["e1"].apply(replace(r.t, r.document, "{name: audit, type: standard}", "{name: audit, type: standard}, {name: more, type: standard}"))
		r.publish("e", "c", name)
		restore()
		r.start(name)
		for _, group := range groups {
			r.nodes[name].fenced(group)
		}
		r.ready(name)
		r.publish("e", "d", name)
		r.want("e", "a", "b", "c", "d")
	}
	return subtests{
		"voter and core server": func(t *testing.T) { heals(east(t, 3, 3, threeVoters), "e3", "main", "") },
		"read replica":          func(t *testing.T) { heals(east(t, 2, 1, voterAndReader), "e2", "main") },
		"standby":               func(t *testing.T) { heals(openSites(t, 1, "async"), "w1", "main") },
		"standby in the gate":   func(t *testing.T) { heals(openSites(t, 3, "sync"), "w2", "main") },
		"replaced since the copy": func(t *testing.T) {
			r := east(t, 3, 3, threeVoters)
			restore := r.copyDisk("e3")
			r.stop("e3")
			if err := os.RemoveAll(r.configs["e3"].Data); err != nil {
				t.Fatal(err)
			}
			r.start("e3")
			r.ready("e3")
			r.publish("e", "a", "e3")
			r.stop("e3", "e2", "e1") // nobody remembers its promises
			restore()
			r.start("e1", "e2", "e3")
			r.nodes["e3"].fenced("main")
			r.ready("e3")
			r.want("e", "a")
		},
	}
}

// Only e1 has a confirmed message: e2 has forgotten it, and e3 never got it. Nobody remembers that e2 had it, and e1 is slow.
func TestVoterFromThePastElectsNoLaggard(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := east(t, 3, 3, threeVoters)
		r.publish("e", "a", "e2", "e3")
		restore := r.copyDisk("e2")
		r.stop("e3")
		r.publish("e", "b", "e1", "e2")
		r.stop("e1", "e2")
		restore()
		networkOf(t).Set(func(from, to string) bool { return from != to && (from == "e1" || to == "e1") }, testnet.Link{Latency: 100 * time.Millisecond})
		r.start("e1", "e2", "e3")
		r.publish("e", "c", "e1", "e2", "e3")
		r.want("e", "a", "b", "c")
	})
}

// force forms the cluster main again, as the status says.
func (r *twoSites) force(name string) {
	r.t.Helper()
	n := r.nodes[name]
	n.fenced("main")
	n.until("the status names the cause and the way out", func() bool {
		st := n.service("main-" + name)
		return st.GetState() == "fenced" && strings.Contains(st.GetDetail(), fromThePast) && strings.Contains(st.GetDetail(), "perdure cluster force-quorum")
	})
	if _, err := n.Finder.StreamTarget("flights", 0); err == nil || !strings.Contains(err.Error(), "perdure cluster force-quorum") {
		r.t.Errorf("a client gets %v", err)
	}
	n.until("the cluster is formed again", func() bool {
		_, err := n.admin.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main", Confirm: true})
		return err == nil
	})
}

// The only voter returns from an older copy of its disk. It stops, and the way out keeps what the other member has.
func TestOnlyVoterFromThePastStops(t *testing.T) { inBubbles(t, onlyVoterCases) }

func onlyVoterCases() subtests {
	forget := func(r *twoSites, other string) {
		r.publish("e", "a", other)
		restore := r.copyDisk("e1")
		r.publish("e", "b1", other)
		r.publish("e", "b2", other)
		restore()
	}
	pair := func(standby string) func(*testing.T) {
		return func(t *testing.T) {
			r := openSites(t, 1, standby)
			forget(r, "w1")
			r.stop("w1") // so only its log knows better
			r.start("w1", "e1")
			r.force("e1")
			r.publish("e", "c", "w1")
			r.want("e", "a", "b1", "b2", "c")
		}
	}
	return subtests{
		"sync": pair("sync"), "async": pair("async"),
		"promotion": func(t *testing.T) {
			r := openSites(t, 1, "sync")
			forget(r, "w1")
			r.start("e1")
			r.nodes["e1"].fenced("main")
			r.stop("e1")
			r.nodes["w1"].promote("west")
			r.want("w", "a", "b1", "b2")
		},
		"it has written more than it forgot": func(t *testing.T) {
			r := east(t, 2, 1, voterAndReader)
			forget(r, "e2")
			r.stop("e2")
			r.start("e1")
			for i := range 5 {
				r.publish("e", fmt.Sprint("lost", i))
			}
			r.start("e2")
			r.force("e1")
			r.publish("e", "c", "e2")
			r.want("e", "a", "b1", "b2", "c")
			e1 := r.nodes["e1"]
			e1.until("its own messages are set aside", func() bool { return strings.Contains(e1.log.String(), "its state is set aside") })
		},
	}
}

// The only core server returns without a revision that another server knows.
func TestOnlyCoreServerFromThePastStops(t *testing.T) { inBubbles(t, onlyCoreCases) }

func onlyCoreCases() subtests {
	forget := func(t *testing.T) *twoSites {
		r := openSites(t, 1, "sync")
		restore := r.copyDisk("e1")
		r.nodes["e1"].apply(replace(t, r.document, "{name: audit, type: standard}", "{name: audit, type: standard}, {name: more, type: standard}"))
		r.publish("e", "a", "w1")
		r.nodes["w1"].until("it has the revision", func() bool { return r.nodes["w1"].Realm.View().Revision == 2 })
		restore()
		r.start("e1")
		r.nodes["e1"].fenced("")
		r.nodes["e1"].fenced("main")
		r.says("e1", "perdure realm force-quorum")
		r.says("e1", "perdure site promote west")
		return r
	}
	kept := func(r *twoSites, site string) {
		r.want(site, "a")
		if st := r.leader(site).Realm.View().Cluster("main").Stores[0]; len(st.Durables) != 2 {
			r.t.Errorf("the store has the durables %v", st.Durables)
		}
	}
	return subtests{
		"promotion": func(t *testing.T) {
			r := forget(t)
			r.nodes["w1"].promote("west")
			r.follow(2, "e1")
			kept(r, "w")
		},
		"forced quorum": func(t *testing.T) {
			r := forget(t)
			e1 := r.nodes["e1"]
			must(e1.admin.ForceQuorum(e1.ctx(), &perdurepb.ForceQuorumRequest{Confirm: true}))
			r.force("e1")
			kept(r, "e")
		},
	}
}

// The source of a link returns from an older copy of its disk, and gives the ids of forwarded messages to new ones.
func TestLinkSourceFromThePast(t *testing.T) { inBubbles(t, linkSourceCases) }

func linkSourceCases() subtests {
	run := func(before int, restarts bool) func(*testing.T) {
		return func(t *testing.T) {
			r := east(t, 2, 1, "{name: main-e1, server: e2}")
			// The destination is on the core server, and the source on the other one.
			document := replace(t, replace(t, linkRealm, "main-1, server: s1", "main-e1, server: e2"), "server: s1", "server: e1")
			document = replace(t, document, "realm: test", "realm: shop")
			document = replace(t, document, "- {name: shop}", "- {name: shop}\n      - {name: flights, durables: [{name: audit, type: standard}]}")
			l := linkedOn(replace(t, document, "    durability: async\n", ""), r.nodes["e1"])
			restart := func(meanwhile func()) {
				r.stop("e2")
				meanwhile()
				r.start("e2")
				r.ready("e2")
				l.nodes = []*node{r.nodes["e1"], r.nodes["e2"]}
			}
			var restore func()
			restart(func() {})
			l.publish(2)
			l.arrived()
			restart(func() { restore = copyDisk(t, r.configs["e2"]) })
			for range 2 { // the second return meets the detour of the first
				l.publish(6)
				l.arrived()
				if strings.Contains(r.nodes["e2"].log.String(), "older copy") != (l.next > 8) {
					t.Fatalf("after message %d, the source has logged:\n%s", l.next, r.nodes["e2"].log)
				}
				l.suspended(func() {
					restart(restore)
					if before > 0 {
						l.publish(before)
					}
					if restarts {
						restart(func() {})
					}
				}, "far")
				r.nodes["e2"].until("it reports the loss", func() bool { return strings.Contains(r.nodes["e2"].log.String(), "older copy") })
				l.publish(1)
				l.arrived()
			}
			restart(func() {})
			l.publish(9)
			l.arrived()
		}
	}
	return subtests{"idle": run(0, false), "fewer": run(2, false), "more": run(30, false), "more, and a restart": run(30, true)}
}
