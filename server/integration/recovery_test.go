//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// wayBack is a pair of sites with standby: async, and a client of the site that works.
type wayBack struct {
	*twoSites
	*node
	c *client.Client
}

// openWayBack adds stores to the cluster main, and more clusters and links to the realm.
func openWayBack(t *testing.T, stores, clusters, links string) *wayBack {
	return wayBackOf(openSites(t, 1, "async"), stores, clusters, links)
}

func wayBackOf(r *twoSites, stores, clusters, links string) *wayBack {
	t := r.t
	r.document = replace(t, r.document, "stores: [", "stores: ["+stores+", ")
	r.document = replace(t, r.document, "endpoints:\n", clusters+"endpoints:\n") + links
	r.nodes["e1"].define(r.document)
	w := &wayBack{twoSites: r}
	w.use("e1")
	return w
}

// use connects to one server.
func (w *wayBack) use(name string) {
	w.node = w.nodes[name]
	c := must(w.connectTo(w.ClientAddr(), client.WithRetry(time.Minute)))
	w.node.t.Cleanup(func() {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = c.Close(ended) // its site may be gone
	})
	w.c = c
}

func (w *wayBack) check(err error) {
	if w.node.t.Helper(); err != nil {
		w.node.t.Fatal(err)
	}
}

// part lets the standby site catch up, and then cuts it off.
func (w *wayBack) part() {
	time.Sleep(2 * time.Second)
	w.cut(wan)
}

// lose promotes the other site, and connects to it.
func (w *wayBack) lose(site string) (promotion uint64) {
	time.Sleep(time.Second)
	promotion = w.nodes[site[:1]+"1"].promote(site).Promotion
	w.use(site[:1] + "1")
	return promotion
}

func (w *wayBack) pub(endpoint string, texts ...string) (last message.ID) {
	p := must(w.c.Publisher(w.ctx(), endpoint))
	for _, text := range texts {
		last = must(p.Publish(w.ctx(), &message.Message{Key: text, Body: []byte(text)})).ID
	}
	w.check(p.Close(w.ctx()))
	return last
}

func (w *wayBack) ack(endpoint, durable string, n int) {
	s := must(w.c.Subscribe(w.ctx(), endpoint, client.Durable(durable)))
	for range n {
		w.check(must(s.Receive(w.ctx())).AckSync(w.ctx()))
	}
	w.check(s.Close(w.ctx()))
}

// has lets the links work, and then compares the messages of a store, or of one of its durables.
func (w *wayBack) has(endpoint, want string, opts ...client.BrowseOption) {
	w.node.t.Helper()
	time.Sleep(3 * time.Second)
	var got []string
	for m, err := range w.c.Browse(w.ctx(), endpoint, opts...) {
		w.check(err)
		got = append(got, strings.TrimSpace(string(m.Body())))
	}
	if strings.Join(got, " ") != want {
		w.node.t.Errorf("%s has %q, want %q", endpoint, got, want)
	}
}

// lists waits until the old site has set its data aside, and compares its lost messages.
func (w *wayBack) lists(q admin.LostQuery, want string) (lost []*client.LostMessage, notes string) {
	w.node.t.Helper()
	var got []string
	w.until("the old site has set everything aside", func() bool {
		lost, got = nil, nil
		report, err := admin.New(w.c).LostMessages(w.ctx(), q, func(l *client.LostMessage) error {
			text := fmt.Sprint(l.Store, ":", l.Message.Key, slices.Concat(l.Durables, l.Links))
			lost, got = append(lost, l), append(got, map[bool]string{true: "-"}[l.Deleted]+text)
			return nil
		})
		if err == nil {
			notes = strings.Join(report.Notes, "\n")
		}
		return err == nil && len(report.Warnings) == 0
	})
	if strings.Join(got, " ") != want {
		w.node.t.Fatalf("lost of %+v: %q, want %q", q, got, want)
	}
	return lost, notes
}

// recovers gives each store its lost messages twice, and returns the result of the first time.
func (w *wayBack) recovers(lost []*client.LostMessage) (all client.Recovered) {
	w.node.t.Helper()
	of := map[string][]*client.LostMessage{}
	for _, l := range lost {
		of[l.Store] = append(of[l.Store], l)
	}
	for store, list := range of {
		all.Add(must(w.c.Admin().RecoverMessages(w.ctx(), store, list)))
		if again := must(w.c.Admin().RecoverMessages(w.ctx(), store, list)); again.Stored+again.Deleted > 0 {
			w.node.t.Errorf("a repeat in store %s: %+v", store, again)
		}
	}
	return all
}

// recoversAll does what cluster recover does.
func (w *wayBack) recoversAll() { w.recoversOf(ofMain) }

func (w *wayBack) recoversOf(q admin.LostQuery) {
	w.node.t.Helper()
	var lost []*client.LostMessage
	w.until("the old site has set everything aside", func() bool {
		lost = nil
		report, err := admin.New(w.c).LostMessages(w.ctx(), q, func(l *client.LostMessage) error {
			lost = append(lost, l)
			return nil
		})
		return err == nil && len(report.Warnings) == 0
	})
	w.recovers(lost)
}

var ofMain = admin.LostQuery{Cluster: "main"}

func TestWayBackKnowsDurablesRetentionAndMaps(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWayBackKnowsDurablesRetentionAndMaps)
}

func testWayBackKnowsDurablesRetentionAndMaps(t *testing.T) {
	w := openWayBack(t, `{name: work, endpoint: true, retention: {time: 1h}, durables: [{name: a, type: standard}, {name: b, type: standard}]},
      {name: log, endpoint: true, retention: {time: 1h}}, {name: seats, endpoint: true, durables: [{name: m, type: map}]}`, "", "")
	seats := must(w.c.Map(w.ctx(), "seats", "m"))
	put := func(value string, keys ...string) {
		for _, key := range keys {
			must(seats.Put(w.ctx(), key, []byte(value+"-"+key)))
		}
	}
	put("first", "changed", "deleted", "revived", "removed")
	w.part()
	w.pub("work", "done", "half", "open")
	w.ack("work", "a", 2)
	w.ack("work", "b", 1)
	w.pub("log", "line")
	put("lost", "changed", "added", "removed", "late")
	w.check(seats.Delete(w.ctx(), "deleted", "revived"))
	w.lose("west")
	seats = must(w.c.Map(w.ctx(), "seats", "m"))
	put("new", "changed", "revived")
	w.check(seats.Delete(w.ctx(), "removed"))
	w.cut(nil)

	lost, _ := w.lists(ofMain, "log:line[] seats:added[m] seats:late[m] work:half[b] work:open[a b] -seats:deleted[m]")
	put("new", "late")
	if done := w.recovers(lost); done.Stored != 4 || done.Deleted != 1 {
		t.Errorf("recovered %+v", done)
	}
	w.lists(ofMain, "")
	w.has("work", "open", client.OfDurable("a"))
	w.has("work", "half open", client.OfDurable("b"))
	w.has("log", "line")
	w.has("seats", "new-changed new-revived new-late lost-added")

	lost, _ = w.lists(admin.LostQuery{Cluster: "main", Retained: true}, "work:done[]")
	w.recovers(lost)
	w.has("work", "half open done")
	w.has("work", "half open", client.OfDurable("b"))

	stray := []*client.LostMessage{{Store: "work", ID: 99, Durables: []string{"a", "c"}, Message: &message.Message{}}}
	if done := w.recovers(stray); done.Stored != 1 || done.Unwanted != 1 || !slices.Equal(done.Missing, []string{"durable c"}) {
		t.Errorf("a message for a missing durable: %+v", done)
	}
	_, err := w.admin.RecoverMessages(w.ctx(), &perdurepb.RecoverMessagesRequest{Store: "work", Messages: []*perdurepb.Lost{{Id: 1}}, Batch: []byte("none")})
	wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
}

func TestWayBackKnowsLinks(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWayBackKnowsLinks)
}

// Store hq has three sources: one sends its messages again, one cannot, and one does so only after the recovery. It relays them to sink.
func testWayBackKnowsLinks(t *testing.T) {
	const kept = "endpoint: true, durables: [{name: d, type: standard}]"
	w := openWayBack(t, "{name: hq, "+kept+"}, {name: out, "+kept+"}", `  - name: shop
    services: [{name: shop-1, server: e1}]
    stores: [{name: rio, endpoint: true, retention: {time: 1h}}, {name: oslo, endpoint: true}, {name: rome, endpoint: true, retention: {time: 1h}},
      {name: sink, `+kept+`}, {name: far, `+kept+`}]
`, `links: [{name: up, from: [rio, oslo], to: hq}, {name: slow, from: rome, to: hq}, {name: on, from: hq, to: sink, relay: true}, {name: down, from: out, to: far}]
`)
	w.part()
	for _, endpoint := range []string{"rio", "oslo", "hq", "rome"} {
		w.pub(endpoint, endpoint+"1")
		time.Sleep(time.Second)
	}
	w.pub("out", "crossed")
	w.has("far", "crossed")
	must(w.c.Admin().PauseLink(w.ctx(), "down"))
	time.Sleep(time.Second)
	w.pub("out", "waiting")
	w.lose("west")
	must(w.c.Admin().PauseLink(w.ctx(), "slow"))
	w.cut(nil)
	time.Sleep(10 * time.Second)
	w.pub("oslo", "oslo2")
	w.has("hq", "rio1 oslo2")

	lost, _ := w.lists(ofMain, "hq:oslo1[d] hq:hq1[d] hq:rome1[d] out:crossed[d] out:waiting[d far]")
	w.recovers(lost)
	must(w.c.Admin().ResumeLink(w.ctx(), "slow"))
	w.pub("rome", "rome2")
	w.has("hq", "rio1 oslo2 oslo1 hq1 rome1 rome2")
	w.has("sink", "rio1 oslo1 hq1 rome1 oslo2 rome2")
	w.has("far", "crossed waiting")
	w.lists(ofMain, "")
}

func TestWayBackKnowsEarlierDisasters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWayBackKnowsEarlierDisasters)
}

// The second disaster loses the recovery after the first.
func testWayBackKnowsEarlierDisasters(t *testing.T) {
	w := openWayBack(t, "{name: work, endpoint: true, durables: [{name: d, type: standard}]}", "", "")
	w.part()
	w.pub("work", "safe", "twice", "left")
	first := w.lose("west")
	w.cut(nil)
	lost, _ := w.lists(ofMain, "work:safe[d] work:twice[d] work:left[d]")
	w.recovers(lost[:1])
	w.holds("work", "safe", "e1")
	w.part()
	w.recovers(lost[1:2])
	w.pub("work", "second")
	w.lose("east")
	w.cut(nil)

	earlier := admin.LostQuery{Cluster: "main", Promotion: first}
	lost, notes := w.lists(ofMain, "work:twice[d] work:second[d]")
	if !strings.Contains(notes, fmt.Sprint("--promotion ", first)) {
		t.Errorf("the notes are %q", notes)
	}
	left, _ := w.lists(earlier, "work:left[d]")
	w.recovers(append(lost, left...))
	w.lists(earlier, "")
	w.has("work", "safe twice second left")
}

// Two promotions lose changes of the same keys. The operator recovers the earlier one first.
func TestWayBackKeepsTheNewerLostValue(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: seats, endpoint: true, durables: [{name: m, type: map}]}", "", "")
		w.part()
		for _, key := range []string{"both", "early"} {
			must(must(w.c.Map(w.ctx(), "seats", "m")).Put(w.ctx(), key, []byte("old-"+key)))
		}
		earlier := admin.LostQuery{Cluster: "main", Promotion: w.lose("west")}
		w.cut(nil)
		w.lists(ofMain, "seats:both[m] seats:early[m]")
		time.Sleep(10 * time.Second)
		w.part()
		must(must(w.c.Map(w.ctx(), "seats", "m")).Put(w.ctx(), "both", []byte("new-both")))
		w.lose("east")
		report := must(admin.New(w.c).LostMessages(w.ctx(), earlier, func(l *client.LostMessage) error {
			return fmt.Errorf("key %s is offered while the newer losses are unknown", l.Message.Key)
		}))
		if len(report.Warnings) == 0 {
			t.Error("no warning names the missing site")
		}
		w.cut(nil)
		lost, _ := w.lists(earlier, "seats:early[m]")
		w.recovers(lost)
		lost, _ = w.lists(ofMain, "seats:both[m]")
		w.recovers(lost)
		w.has("seats", "old-early new-both")
	})
}

// The map has forgotten whether the key of a lost value was deleted since.
func TestWayBackNamesValuesThatItLeavesOut(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: seats}", "", "  - {name: seats, store: seats, templates: [ftl.map.template]}\n")
		seats := func() *client.Map { return must(w.c.Map(w.ctx(), "seats", "m")) }
		w.part()
		must(seats().Put(w.ctx(), "lost", []byte("x")))
		w.lose("west")
		w.cut(nil)
		w.lists(ofMain, "seats:lost[m]")
		w.pub("seats", "later") // the new map knows nothing up to this id
		must(seats().Put(w.ctx(), "other", []byte("x")))
		w.check(seats().Delete(w.ctx(), "other"))
		var offered []string
		report := must(admin.New(w.c).LostMessages(w.ctx(), ofMain, func(l *client.LostMessage) error {
			offered = append(offered, l.Message.Key)
			return nil
		}))
		if !strings.Contains(fmt.Sprint(report.Warnings), "the keys of 1 lost value were deleted") {
			t.Errorf("it offers %q, and reports %+v", offered, *report)
		}
	})
}

// The only standby has a damaged entry that it must apply again. The messages behind it are nowhere else.
func TestPromotionSetsAsideWhatFollowsDamage(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: work, endpoint: true, durables: [{name: d, type: standard}]}", "", "")
		time.Sleep(5 * time.Second)
		w.pub("work", "a", doomed, "b")
		time.Sleep(200 * time.Millisecond)
		standby := w.nodes["w1"]
		restore := copyDisk(t, standby.config)
		w.twoSites.stop("w1")
		w.twoSites.stop("e1")
		restore()
		(&lostRig{t: t}).spoil(standby)
		w.start("w1")
		time.Sleep(time.Minute)
		w.lose("west")
		w.has("work", "a")
		if got := takeBehind(t, standby); !slices.Equal(got, []string{"b"}) {
			t.Errorf("the file has %q", got)
		}
	})
}

func TestWayBackFindsMovedStores(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWayBackFindsMovedStores)
}

func testWayBackFindsMovedStores(t *testing.T) {
	const a, b = "{name: a, endpoint: true, durables: [{name: d, type: standard}]}, ", "{name: b, endpoint: true, durables: [{name: d, type: standard}]}, "
	w := openWayBack(t, a+b+"{name: p}", `  - {name: other, sites: [east, west], services: [{name: o-e, server: e1}, {name: o-w, server: w1}], stores: [{name: q}]}
  - {name: local, services: [{name: l, server: e1}], stores: [{name: r}]}
`, "")
	w.part()
	w.pub("a", "a1")
	w.pub("b", "b1")
	clusters := []string{"main", "other", "local"}
	for _, c := range clusters {
		must(admin.New(w.c).SuspendCluster(w.ctx(), c))
	}
	must(w.c.Admin().ApplyRealm(w.ctx(), []byte(strings.NewReplacer(a+b, "", "{name: q}", a+"{name: q}", "{name: r}", b+"{name: r}").Replace(w.document)), ""))
	for _, c := range clusters {
		w.until("cluster "+c+" is resumed", func() bool { return admin.New(w.c).ResumeCluster(w.ctx(), c) == nil })
	}
	w.pub("a", "a2")
	w.pub("b", "b2")
	w.lose("west")
	w.cut(nil)

	w.lists(admin.LostQuery{Cluster: "other"}, "")
	ofA, _ := w.lists(admin.LostQuery{Cluster: "main", Store: "a"}, "a:a1[d] a:a2[d]")
	ofB, _ := w.lists(admin.LostQuery{Cluster: "main", Store: "b"}, "b:b1[d] b:b2[d]")
	w.recovers(append(ofA, ofB...))
	w.lists(ofMain, "")
	w.has("b", "b1 b2")
	if status := must(w.nodes["e1"].admin.Status(w.ctx(), &perdurepb.StatusRequest{})).String(); strings.Contains(status, "cluster load local") {
		t.Errorf("the status advises a load into a cluster that lacks the store: %s", status)
	}
}

// move suspends clusters, and applies a changed definition.
func (w *wayBack) move(clusters string, replacements ...string) {
	for c := range strings.FieldsSeq(clusters) {
		must(admin.New(w.c).SuspendCluster(w.ctx(), c))
	}
	w.document = strings.NewReplacer(replacements...).Replace(w.document)
	must(w.c.Admin().ApplyRealm(w.ctx(), []byte(w.document), ""))
}

func (w *wayBack) resume(cluster string) {
	w.until(cluster+" is resumed", func() bool { return admin.New(w.c).ResumeCluster(w.ctx(), cluster) == nil })
}

func (w *wayBack) put(endpoint, value string, keys ...string) {
	for _, key := range keys {
		must(must(w.c.Map(w.ctx(), endpoint, "m")).Put(w.ctx(), key, []byte(value+"-"+key)))
	}
}

// marks ends a recovery, and returns the status of a server.
func (w *wayBack) marks(q admin.LostQuery, server string) string {
	w.check(admin.New(w.c).MarkRecovered(w.ctx(), q))
	return must(w.nodes[server].admin.Status(w.ctx(), &perdurepb.StatusRequest{})).String()
}

const (
	mover      = "{name: b, endpoint: true, durables: [{name: d, type: standard}, {name: m, type: map}]}, "
	localStart = "  - {name: local, services: [{name: l, server: e1}], stores: ["
)

var ofLocal = admin.LostQuery{Cluster: "local"}

// The promotion undoes the move of a store out of a cluster without sites, which still has the earlier messages.
func TestWayBackOfAMoveThatIsUndone(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: p}", localStart+mover+"{name: r}]}\n", "")
		w.put("b", "first", "k1", "k2")
		w.part()
		w.move("main local", mover, "", "{name: p}", mover+"{name: p}")
		w.resume("main")
		w.put("b", "lost", "k1", "k2")
		w.lose("west")
		w.cut(nil)
		time.Sleep(30 * time.Second)
		w.resume("local")
		w.put("b", "new", "k2")
		lost, _ := w.lists(ofLocal, "b:k1[d m] b:k2[d]")
		if status := w.marks(ofLocal, "e1"); !strings.Contains(status, "recover local stores them, perdure site lost main") {
			t.Errorf("the status does not name both clusters before the discard: %s", status)
		}
		w.recovers(lost)
		w.has("b", "first-k1 first-k2 new-k2 lost-k1 lost-k2", client.OfDurable("d"))
		w.has("b", "new-k2 lost-k1", client.OfDurable("m"))
		if status := w.marks(ofLocal, "e1"); strings.Contains(status, "may have lost") {
			t.Errorf("after the recovery: %s", status)
		}
	})
}

// openKeptMove promotes a site that knows of the move of a store into a cluster without sites, and still has its copy.
func openKeptMove(t *testing.T) *wayBack {
	w := openWayBack(t, mover+"{name: p}", localStart+"{name: r}]}\n  - {name: third, services: [{name: t, server: w1}], stores: [{name: s}]}\n", "")
	w.pub("b", "b1")
	w.move("main local", mover, "", "{name: r}", mover+"{name: r}")
	w.part()
	w.resume("main")
	w.resume("local")
	w.pub("b", "b2")
	w.lose("west")
	w.cut(nil)
	w.resume("main")
	w.nodes["w1"].warns(".lost-")
	return w
}

// After another move, the realm does not tell whether the store continues the copy.
func TestWayBackLeavesOutAStoreWithoutAFork(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w, third := openKeptMove(t), admin.LostQuery{Cluster: "third"}
		time.Sleep(30 * time.Second)
		w.move("local third", mover, "", "{name: s}", mover+"{name: s}")
		w.resume("third")
		report, err := admin.New(w.c).LostMessages(w.ctx(), third, func(l *client.LostMessage) error {
			return fmt.Errorf("it offers %s", l.Message.Key)
		})
		if w.check(err); !strings.Contains(fmt.Sprint(report.Warnings), "store b is left out") {
			t.Errorf("the report is %+v", *report)
		}
		if status := w.marks(third, "w1"); !strings.Contains(status, "may have lost") {
			t.Errorf("the status is %s", status)
		}
	})
}

func TestWayBackOfAMoveThatStays(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openKeptMove(t)
		if status := w.nodes["e1"].warns(".site-2-"); strings.Contains(status, "0 old messages") {
			t.Errorf("the status of the east is %s", status)
		}
		w.lists(ofLocal, "")
		w.has("b", "b1 b2")
		if status := w.marks(ofMain, "e1"); !strings.Contains(status, "nothing to recover") || !strings.Contains(status, `"nothing-to-recover"`) {
			t.Errorf("the status of the east is %s", status)
		}
		if status := w.marks(ofLocal, "w1"); strings.Contains(status, "may have lost") {
			t.Errorf("the status of the west is %s", status)
		}
	})
}

// The cluster alone is promoted, twice. Its old server is e2.
func TestWayBackOfOneCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := wayBackOf(sitesWith(t, 2, 1, "standby: async"), mover+"{name: p}", "", "")
		disaster := func(work func()) {
			time.Sleep(10 * time.Second)
			w.twoSites.stop("w1")
			work()
			w.twoSites.stop("e2")
			w.start("w1")
			must(w.nodes["w1"].promoteMain(false))
		}
		w.pub("b", "safe")
		disaster(func() { w.put("b", "lost", "k1", "k2", "k3") })
		w.put("b", "new", "k2")
		_, _, err := w.lost(&perdurepb.SiteLostRequest{Cluster: "main"})
		wantRefusal(t, err, siteRefused, "may have lost messages that no other server has: e2")
		w.start("e2")
		lost, _ := w.lists(ofMain, "b:k1[d m] b:k2[d] b:k3[d m]")
		w.recovers(lost[:2])
		if status := w.marks(ofMain, "e2"); !strings.Contains(status, "perdure cluster recover main stores them") {
			t.Errorf("with a message left, the status is %s", status)
		}
		w.nodes["w1"].switchBack()

		disaster(func() { w.put("b", "later", "k3") })
		w.start("e2")
		lost, _ = w.lists(ofMain, "b:k3[d] b:k3[d m]")
		w.recovers(lost)
		w.has("b", "safe new-k2 lost-k1 lost-k2 lost-k3 later-k3", client.OfDurable("d"))
		w.has("b", "safe new-k2 lost-k1 later-k3", client.OfDurable("m"))
		if status := w.marks(ofMain, "e2"); strings.Contains(status, "may have lost") || !strings.Contains(status, "nothing to recover") {
			t.Errorf("after the recovery, the status is %s", status)
		}
		w.lists(ofMain, "")
	})
}

// The standby has an entry, and has not heard of its commit.
func TestWayBackOfOneClusterKnowsTheTail(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := wayBackOf(sitesWith(t, 4, 1, "standby: async"), mover+"{name: p}", "", "")
		w.pub("b", "safe")
		time.Sleep(5 * time.Second)
		leader := w.leader("e")
		p := leader.mustPublisher("b")
		time.Sleep(100 * time.Millisecond)
		term, applied := p.opened.GetTerm(), w.leaderApplied()
		followers := slices.DeleteFunc([]string{"e2", "e3", "e4"}, func(name string) bool { return name == leader.Process.Name })
		w.twoSites.stop(followers...)
		p.send(1, 1, bodies("tail"))
		time.Sleep(100 * time.Millisecond)
		w.twoSites.stop(leader.Process.Name)
		must(w.nodes["w1"].promoteMain(false))
		w.start("e2", "e3", "e4")
		lost, _ := w.lists(ofMain, "b:[d]")
		// The most advanced state counts. So a server adds nothing to its log but the first entry of its term.
		for _, name := range followers {
			aside, _ := w.nodes[name].Transfer.States.SiteStates()
			if m := aside[0].Manifest; m.Term != term+1 || m.Applied != applied+1 {
				t.Errorf("%s has saved entry %d of term %d, and its log ended with entry %d of term %d", name, m.Applied, m.Term, applied, term)
			}
		}
		w.recovers(lost)
		w.has("b", "safe tail")
	})
}

// The second promotion begins from the file of the first. That has the message which the west has recovered.
func TestWayBackAfterAPromotionFromAFile(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := wayBackOf(sitesWith(t, 1, 1, "durability: memory"), mover+"{name: p}", "", "")
		w.part()
		w.pub("b", "once")
		w.lose("west")
		w.cut(nil)
		lost, _ := w.lists(ofMain, "b:once[d m]")
		w.recovers(lost)
		w.pub("b", "west")
		w.cut(wan)
		w.twoSites.stop("e1")
		w.start("e1")
		if p := must(w.nodes["e1"].tryPromote("east", true)).Clusters[0]; p.File == "" {
			t.Fatalf("the plan is %v", p)
		}
		w.use("e1")
		w.cut(nil)
		lost, _ = w.lists(ofMain, "b:west[d m]")
		w.recovers(lost)
		w.has("b", "once west")
	})
}

// A key is deleted while its value is lost: by the history that the next promotion loses, and by the present one.
func TestWayBackKnowsDeletionsOfLostKeys(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: seats, endpoint: true, durables: [{name: m, type: map}]}", "", "")
		remove := func(key string) { w.check(must(w.c.Map(w.ctx(), "seats", "m")).Delete(w.ctx(), key)) }
		w.part()
		w.put("seats", "lost", "k1", "k2", "k3")
		earlier := admin.LostQuery{Cluster: "main", Promotion: w.lose("west")}
		w.cut(nil)
		time.Sleep(10 * time.Second)
		w.part()
		remove("k1")
		w.lose("east")
		w.cut(nil)
		remove("k2")
		w.lists(ofMain, "")
		lost, _ := w.lists(earlier, "seats:k3[m]")
		w.recovers(lost)
		w.has("seats", "lost-k3")
	})
}

// importing imports ten lines into the store work. Two lines fill a batch, and each begins with its number.
type importing struct {
	*wayBack
	session string
}

var errBrokenPipe = errors.New("the pipe is broken")

// run imports the first lines. The input breaks unless these are all.
func (w importing) run(lines int, again bool) (*importer.Report, error) {
	return w.finish(w.open(lines, again))
}

func (w importing) open(lines int, again bool) *importer.Import {
	var text strings.Builder
	for i := range lines {
		fmt.Fprintf(&text, "%d%s\n", i, strings.Repeat(" ", client.DefaultBatchTarget/2))
	}
	input := io.MultiReader(strings.NewReader(text.String()), iotest.ErrReader(map[bool]error{false: errBrokenPipe, true: io.EOF}[lines == 10]))
	return must(importer.New("input", input, importer.Options{Format: portable.Lines, Session: w.session, Again: again}))
}

func (w importing) finish(i *importer.Import) (*importer.Report, error) {
	defer func() { w.check(i.Close()) }()
	return i.Run(w.ctx(), w.c, must(importer.Find(w.ctx(), w.c, "", "work")))
}

func (w importing) breaks(lines int) {
	w.node.t.Helper()
	if _, err := w.run(lines, false); !errors.Is(err, errBrokenPipe) {
		w.node.t.Fatal(err)
	}
}

// forgetReceipt makes the last batch one that was in flight.
func (w importing) forgetReceipt() {
	text := string(must(os.ReadFile(w.session)))
	w.check(os.WriteFile(w.session, []byte(text[:strings.LastIndex(text, `{"confirmed"`)]), 0o600))
}

// A publisher brings an unconfirmed batch to the promoted site, and another one repeats a publish key there.
func TestWayBackKnowsWhatPublishersRepeat(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: work, endpoint: true, durables: [{name: d, type: standard}]}", "", "")
		keyed := func(key string) {
			must(must(w.c.Publisher(w.ctx(), "work")).PublishOnce(w.ctx(), key, &message.Message{Key: key, Body: []byte(key)}))
		}
		both := must(w.connectTo(w.ClientAddr()+","+w.nodes["w1"].ClientAddr(), client.WithRetry(time.Hour)))
		defer func() { w.check(both.Close(w.ctx())) }()
		p := must(both.Publisher(w.ctx(), "work"))
		w.part()
		keyed("repeated")
		keyed("single")
		must(p.Publish(w.ctx(), &message.Message{Key: "confirmed", Body: []byte("same")}))
		networkOf(t).Set(testnet.OneWay("e1", "client"), testnet.Link{Silent: true})
		unconfirmed := p.PublishAsync(w.ctx(), &message.Message{Key: "unconfirmed", Body: []byte("same")})
		time.Sleep(time.Second)
		w.twoSites.stop("e1")
		w.lose("west")
		must(unconfirmed.Wait(w.ctx()))
		keyed("repeated")
		w.cut(nil)
		w.start("e1")
		lost, _ := w.lists(ofMain, "work:single[d] work:confirmed[d]")
		w.recovers(lost)
		w.has("work", "same repeated single same")
	})
}

func TestWayBackAndImportStoreEachLineOnce(t *testing.T) { inBubbles(t, importOrders) }

// The promotion loses six lines, of which two have crossed a link, and two were in flight.
func importOrders() subtests {
	cases := subtests{}
	for _, order := range []string{"import recover", "recover import", "break recover import", "break break import recover"} {
		cases[order] = func(t *testing.T) {
			const kept = "endpoint: true, durables: [{name: d, type: standard}]}"
			w := importing{openWayBack(t, "{name: work, "+kept, localStart+"{name: far, "+kept+"]}\n", "links: [{name: down, from: work, to: far}]\n"),
				filepath.Join(t.TempDir(), "session")}
			w.breaks(2)
			w.part()
			w.breaks(4)
			w.has("far", "0 1 2 3")
			must(w.c.Admin().PauseLink(w.ctx(), "down"))
			time.Sleep(time.Second)
			w.breaks(8)
			w.forgetReceipt()
			w.lose("west")
			w.cut(nil)
			time.Sleep(30 * time.Second)
			for step := range strings.FieldsSeq(order) {
				switch step {
				case "break":
					w.breaks(6)
				case "import":
					must(w.run(10, false))
				default:
					w.recoversAll()
				}
			}
			w.has("work", "0 1 2 3 4 5 6 7 8 9")
			w.has("far", "0 1 2 3 4 5 6 7 8 9")
		}
	}
	return cases
}

// The session file names the store in the cluster to which it had moved. The promoted site has never heard of that one.
func TestImportContinuesAfterAMoveThatIsUndone(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const work = "{name: work, endpoint: true, durables: [{name: d, type: standard}]}, "
		w := importing{openWayBack(t, work+"{name: p}", localStart+"{name: r}]}\n", ""), filepath.Join(t.TempDir(), "session")}
		w.part()
		w.move("main local", work, "", "{name: r}", work+"{name: r}")
		w.resume("local")
		w.breaks(4)
		w.lose("west")
		w.cut(nil)
		time.Sleep(30 * time.Second)
		if _, err := w.run(10, false); err == nil || !strings.Contains(err.Error(), "lost lines 1 to 4") {
			t.Fatalf("the import ends with %v", err)
		}
		must(w.run(10, true))
		w.recoversAll()
		w.has("work", "0 1 2 3 4 5 6 7 8 9")
	})
}

// An import and the log of a table have got further than the promoted site.
func TestProgressIsCheckedAfterAPromotion(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) { testProgressIsCheckedAfterAPromotion(t, 0) })
}

// After an hour the store has forgotten the session, so only the ids tell.
func TestOldProgressIsCheckedAfterAPromotion(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) { testProgressIsCheckedAfterAPromotion(t, 61*time.Minute) })
}

func testProgressIsCheckedAfterAPromotion(t *testing.T, pause time.Duration) {
	w := openWayBack(t, "{name: work, endpoint: true, retention: {time: 24h}}", "", "")
	dir := t.TempDir()
	in := importing{w, filepath.Join(dir, "session")}
	rows := func(last message.ID) int {
		table := must(w.c.Table(w.ctx(), "work", client.TableLog(filepath.Join(dir, "table"))))
		w.check(table.Wait(w.ctx(), last))
		defer func() { w.check(table.Close(w.ctx())) }()
		return int(table.Status().Rows)
	}
	in.breaks(4)
	w.part()
	in.breaks(8)
	if n := rows(w.pub("work", "k1", "k2")); n != 2 {
		t.Errorf("the table has %d rows", n)
	}
	w.twoSites.stop("e1")
	w.lose("west")
	time.Sleep(pause)

	if pause > 0 {
		if _, err := in.run(10, false); !errors.Is(err, client.ErrSessionUnknown) || !strings.Contains(err.Error(), "has lost lines 5 to 8, ids 5 to 8") {
			t.Errorf("the import after the promotion: %v", err)
		}
	}
	if report, err := in.run(10, pause > 0); err != nil || report.Skipped != 4 || report.Published != 6 {
		t.Errorf("the continued import: %+v, %v", report, err)
	}
	if n := rows(w.pub("work", "k3")); n != 1 {
		t.Errorf("the table has %d rows, although the store has lost two of three", n)
	}
}
