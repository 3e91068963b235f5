package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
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
	r := openSites(t, 1, "async")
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
		got = append(got, string(m.Body()))
	}
	if strings.Join(got, " ") != want {
		w.node.t.Errorf("%s has %q, want %q", endpoint, got, want)
	}
}

// lists waits until the old site has set its data aside, and compares its lost messages.
func (w *wayBack) lists(q client.LostQuery, want string) (lost []*client.LostMessage, notes string) {
	w.node.t.Helper()
	var got []string
	w.until("the old site has set everything aside", func() bool {
		lost, got = nil, nil
		report, err := w.c.Admin().LostMessages(w.ctx(), q, func(l *client.LostMessage) error {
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

var ofMain = client.LostQuery{Cluster: "main"}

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

	lost, _ = w.lists(client.LostQuery{Cluster: "main", Retained: true}, "work:done[]")
	w.recovers(lost)
	w.has("work", "half open done")
	w.has("work", "half open", client.OfDurable("b"))

	stray := []*client.LostMessage{{Store: "work", ID: 99, Durables: []string{"a", "c"}, Message: &message.Message{}}}
	if done := w.recovers(stray); done.Stored != 0 || done.Unwanted != 1 || !slices.Equal(done.Missing, []string{"durable c"}) {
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

	earlier := client.LostQuery{Cluster: "main", Promotion: first}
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
		earlier := client.LostQuery{Cluster: "main", Promotion: w.lose("west")}
		w.cut(nil)
		w.lists(ofMain, "seats:both[m] seats:early[m]")
		time.Sleep(10 * time.Second)
		w.part()
		must(must(w.c.Map(w.ctx(), "seats", "m")).Put(w.ctx(), "both", []byte("new-both")))
		w.lose("east")
		report := must(w.c.Admin().LostMessages(w.ctx(), earlier, func(l *client.LostMessage) error {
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
		report := must(w.c.Admin().LostMessages(w.ctx(), ofMain, func(l *client.LostMessage) error {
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
		must(w.c.Admin().SuspendCluster(w.ctx(), c))
	}
	must(w.c.Admin().ApplyRealm(w.ctx(), []byte(strings.NewReplacer(a+b, "", "{name: q}", a+"{name: q}", "{name: r}", b+"{name: r}").Replace(w.document)), ""))
	for _, c := range clusters {
		w.until("cluster "+c+" is resumed", func() bool { return w.c.Admin().ResumeCluster(w.ctx(), c) == nil })
	}
	w.pub("a", "a2")
	w.pub("b", "b2")
	w.lose("west")
	w.cut(nil)

	w.lists(client.LostQuery{Cluster: "other"}, "")
	ofA, _ := w.lists(client.LostQuery{Cluster: "main", Store: "a"}, "a:a1[d] a:a2[d]")
	ofB, _ := w.lists(client.LostQuery{Cluster: "main", Store: "b"}, "b:b1[d] b:b2[d]")
	w.recovers(append(ofA, ofB...))
	w.lists(ofMain, "")
	w.has("b", "b1 b2")
	if status := must(w.nodes["e1"].admin.Status(w.ctx(), &perdurepb.StatusRequest{})).String(); strings.Contains(status, "cluster load local") {
		t.Errorf("the status advises a load into a cluster that lacks the store: %s", status)
	}
}

// The promotion undoes the move of a store out of a cluster without sites, which still has the earlier messages.
func TestWayBackLeavesOutAStoreWithoutAFork(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const b = "{name: b, endpoint: true, durables: [{name: d, type: standard}]}, "
		w := openWayBack(t, "{name: p}", "  - {name: local, services: [{name: l, server: e1}], stores: ["+b+"{name: r}]}\n", "")
		w.pub("b", "b1")
		w.part()
		for _, c := range []string{"main", "local"} {
			must(w.c.Admin().SuspendCluster(w.ctx(), c))
		}
		must(w.c.Admin().ApplyRealm(w.ctx(), []byte(strings.NewReplacer(b, "", "{name: p}", b+"{name: p}").Replace(w.document)), ""))
		w.until("main is resumed", func() bool { return w.c.Admin().ResumeCluster(w.ctx(), "main") == nil })
		w.pub("b", "b2")
		w.lose("west")
		w.cut(nil)
		time.Sleep(30 * time.Second)
		report, err := w.c.Admin().LostMessages(w.ctx(), client.LostQuery{Cluster: "local"}, func(l *client.LostMessage) error {
			return fmt.Errorf("it offers %s", l.Message.Key)
		})
		if w.check(err); !strings.Contains(fmt.Sprint(report.Warnings), "store b is left out") {
			t.Errorf("the report is %+v", *report)
		}
		status := must(w.nodes["e1"].admin.Status(w.ctx(), &perdurepb.StatusRequest{})).String()
		if !strings.Contains(status, "recover local stores them, perdure site lost main") {
			t.Errorf("the status does not name both clusters before the discard: %s", status)
		}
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
	var lines []string // two fill a batch
	for i := range 10 {
		lines = append(lines, fmt.Sprintf("%d%s\n", i, strings.Repeat("x", client.DefaultBatchTarget/2)))
	}
	dir, broken := t.TempDir(), errors.New("the pipe is broken")
	run := func(n int, end error, again bool) (*importer.Report, error) {
		input := io.MultiReader(strings.NewReader(strings.Join(lines[:n], "")), iotest.ErrReader(end))
		i := must(importer.New("input", input, importer.Options{Format: portable.Lines, Session: filepath.Join(dir, "session"), Again: again}))
		defer func() { w.check(i.Close()) }()
		return i.Run(w.ctx(), w.c, must(importer.Find(w.ctx(), w.c, "", "work")))
	}
	rows := func(last message.ID) int {
		table := must(w.c.Table(w.ctx(), "work", client.TableLog(filepath.Join(dir, "table"))))
		w.check(table.Wait(w.ctx(), last))
		defer func() { w.check(table.Close(w.ctx())) }()
		return int(table.Status().Rows)
	}
	if _, err := run(4, broken, false); !errors.Is(err, broken) {
		t.Fatal(err)
	}
	w.part()
	if report, err := run(8, broken, false); !errors.Is(err, broken) || report.Published != 4 {
		t.Fatal(report, err)
	}
	if n := rows(w.pub("work", "k1", "k2")); n != 2 {
		t.Errorf("the table has %d rows", n)
	}
	w.twoSites.stop("e1")
	w.lose("west")
	time.Sleep(pause)

	if _, err := run(10, io.EOF, false); !errors.Is(err, client.ErrSessionUnknown) || !strings.Contains(err.Error(), "has lost lines 5 to 8, ids 5 to 8") {
		t.Errorf("the import after the promotion: %v", err)
	}
	if report, err := run(10, io.EOF, true); err != nil || report.Skipped != 4 || report.Published != 6 {
		t.Errorf("the continued import: %+v, %v", report, err)
	}
	if n := rows(w.pub("work", "k3")); n != 1 {
		t.Errorf("the table has %d rows, although the store has lost two of three", n)
	}
}
