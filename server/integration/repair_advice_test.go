//go:build integration

package integration

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

// The search of server/internal/sitemodel writes an example of each way out that it finds. On whole servers, status must name the
// same steps, the commands must accept them, and the cluster must work afterwards.
func TestWaysOut(t *testing.T) {
	testtier.Long(t)
	lines := strings.Split(strings.TrimSpace(string(must(os.ReadFile("testdata/ways-out.txt")))), "\n")
	for _, line := range lines[1:] {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) { playWayOut(t, line) })
		})
	}
}

// The cluster is active in the west, and the realm is in the east. The cluster then loses its data in both sites.
func TestPromotionNamesTheWayOutOfAStrandedCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := openLayout(t, "servers=2 core=1 services=1 standby=sync")
		r.play("perdure site switch west --cluster main", "stop e2 w2", "start-empty w2")
		_, err := r.nodes["w1"].tryPromote("west", true)
		wantRefusal(t, err, siteRefused, "start the servers of cluster main there")
		if step := r.nextStep(); step != "start server e2" {
			t.Errorf("status names %q", step)
		}
	})
}

// Without a leader of the realm, an empty server only waits. Status must not take it for one that has its data.
func TestStatusAdvisesTheSiteWithTheData(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		playWayOut(t, "servers=1 core=1 services=1 standby=sync: stop e1; start-empty e1 => perdure site promote west").want("w", "a", "b")
	})
}

// The active site keeps the realm, and has lost all copies of the cluster. One standby of three runs, and has the messages.
func TestStatusAdvisesNoPromotionOfAnEmptySite(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := playWayOut(t, "servers=3 core=3 services=3 standby=sync: stop w2 w3; stop e1; start-empty e1; stop e2; start-empty e2; stop e3; start-empty e3"+
			" => start w2 w3; perdure cluster force-quorum main")
		r.want("e", "a", "b")
	})
}

// playWayOut plays a line of testdata/ways-out.txt. It publishes the message a before the events, and b at the end.
func playWayOut(t *testing.T, line string) *twoSites {
	layout, story, _ := strings.Cut(line, ": ")
	events, steps, _ := strings.Cut(story, " => ")
	r := openLayout(t, layout)
	r.play(strings.Split(events, "; ")...)
	for step := range strings.SplitSeq(steps, "; ") {
		want := step
		if words := strings.Fields(step); len(words) == 2 {
			want = "start server " + words[1]
		} else if words[0] != "perdure" {
			want = "start servers " + strings.Join(words[1:], ", ")
		}
		if got := r.nextStep(); got != want {
			t.Fatalf("status names %q, want %q", got, want)
		}
		r.play(step)
	}
	if step := r.nextStep(); step != "" {
		t.Fatalf("status still names %q", step)
	}
	for _, name := range slices.Sorted(maps.Keys(r.nodes)) {
		if _, err := r.nodes[name].Finder.StreamTarget("flights", 0); err == nil {
			r.nodes[name].mustPublisher("flights").stored(1, 1, bodies("b"))
			return r
		}
	}
	t.Fatal("no server takes messages")
	return nil
}

// openLayout opens two sites of equal size. The first servers of a site are its core servers, and the last ones have the services.
func openLayout(t *testing.T, layout string) *twoSites {
	var size, cores, voters int
	var standby string
	must(fmt.Sscanf(layout, "servers=%d core=%d services=%d standby=%s", &size, &cores, &voters, &standby))
	r := &twoSites{t: t, configs: map[string]server.Config{}, nodes: map[string]*node{}}
	addrs := freeAddresses(t, 6*size) // a server returns at all its addresses
	var names, core, services []string
	for i, addr := range addrs[:2*size] {
		name := fmt.Sprintf("%c%d", "ew"[i/size], i%size+1)
		if names = append(names, name); i < cores {
			core = append(core, name+"="+addr)
		}
		if i%size >= size-voters {
			services = append(services, fmt.Sprintf("{name: main-%s, server: %[1]s}", name))
		}
	}
	for i, name := range names {
		config := single(t)
		config.Name, config.Core, config.ListenPeer = name, strings.Join(core, ","), addrs[i]
		config.ListenClient, config.ListenOps = addrs[2*size+i], addrs[4*size+i]
		r.configs[name] = config
	}
	list := func(names []string) string { return strings.Join(names, ", ") }
	r.document = fmt.Sprintf(`
realm: shop
sites: [{name: east, servers: [%s], core: [%s]}, {name: west, servers: [%s], core: [%s]}]
clusters:
  - {name: main, sites: [east, west], standby: %s, durability: async, services: [%s], stores: [{name: flights, durables: [{name: audit, type: standard}]}]}
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`, list(names[:size]), list(names[:cores]), list(names[size:]), list(names[size:size+cores]), standby, list(services))
	r.start(names...)
	r.ready(names...)
	r.nodes["e1"].apply(r.document)
	r.publish("e", "a", names[2*size-voters:]...)
	time.Sleep(settling)
	return r
}

// settling covers all that servers do by themselves after an event.
const settling = 20 * time.Second

// play lets events of the model happen.
func (r *twoSites) play(events ...string) {
	for _, event := range events {
		switch words := strings.Fields(event); words[0] {
		case "stop":
			r.stop(words[1:]...)
		case "perdure":
			if err := r.command(append(words[2:], "", "")); err != nil {
				r.t.Fatalf("%s: %v", event, err)
			}
		default:
			for _, name := range words[1:] {
				r.damage(words[0], name)
			}
			r.start(words[1:]...)
		}
		time.Sleep(settling)
	}
}

// damage prepares a stopped server for the way in which it starts.
func (r *twoSites) damage(how, name string) {
	config := r.configs[name]
	if _, err := os.Stat(config.Data + "/async"); err == nil && how == "start-fenced" {
		r.cutPower(name)
	}
	if how == "start-empty" {
		other := r.configs[slices.Min(slices.Collect(maps.Keys(r.nodes)))]
		config.Data, config.Core = r.t.TempDir(), other.Name+"="+other.ListenPeer
		r.configs[name] = config
	}
}

// command runs a command at a server of the site that it names, if there is one. It accepts each loss.
func (r *twoSites) command(words []string) (err error) {
	verb, object, value := words[0], words[1], words[3]
	names := slices.Sorted(maps.Keys(r.nodes))
	n := r.nodes[names[max(0, slices.IndexFunc(names, func(name string) bool { return name[0] == object[0] }))]]
	switch {
	case verb == "promote" && value == "":
		_, err = n.tryPromote(object, true)
		if err != nil && strings.Contains(err.Error(), "is promoted, but") && strings.Contains(err.Error(), "run perdure site release") {
			return nil // status must name that step too
		}
	case verb == "promote":
		_, err = n.admin.PromoteSite(n.ctx(), &perdurepb.PromoteSiteRequest{Site: object, Cluster: value, ConfirmCluster: "shop", Release: true})
	case verb == "switch":
		_, err = n.admin.SwitchSite(n.ctx(), &perdurepb.SwitchSiteRequest{Site: object, Cluster: value})
	case verb == "release":
		_, err = n.admin.ReleaseSite(n.ctx(), &perdurepb.ReleaseSiteRequest{Site: object})
	default:
		missing := strings.FieldsFunc(value, func(r rune) bool { return r == ',' })
		_, err = n.admin.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{Cluster: object, Missing: missing, Confirm: true})
	}
	return err
}

var stepPattern = regexp.MustCompile(`perdure (?:site (?:promote|release)|cluster) \S+(?: main)?(?: --\S+ \S+)?|^start servers? [^;]+;`)

// nextStep returns the step that the first problem of the cluster names, or "".
func (r *twoSites) nextStep() string {
	status := must(r.operator(slices.Sorted(maps.Keys(r.nodes))...).Status(r.t.Context()))
	problems := health.Judge(status).Clusters[0].Problems
	r.t.Log(problems)
	if len(problems) == 0 || problems[0].Service != "" {
		return ""
	}
	return strings.TrimSuffix(stepPattern.FindString(problems[0].Do), ";")
}
