//go:build integration

package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const (
	withDurable = "endpoint: true, durables: [{name: d, type: standard}]}"
	otherStart  = "  - {name: other, sites: [east, west], services: [{name: o-e, server: e1}, {name: o-w, server: w1}], stores: ["
	viaHub      = "links: [{name: up, from: work, to: hub}, {name: on, from: hub, to: end, relay: true}]\n"
)

// hasOnce compares the messages of a store with sorted ones.
func (w *wayBack) hasOnce(endpoint, want string) {
	w.node.t.Helper()
	time.Sleep(3 * time.Second)
	var got []string
	for m, err := range w.c.Browse(w.ctx(), endpoint) {
		w.check(err)
		got = append(got, strings.TrimSpace(string(m.Body())))
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		w.node.t.Errorf("%s has %q, want %q", endpoint, got, want)
	}
}

// steps continues the import, recovers the cluster, or recovers one store. The links work after each step.
func (w importing) steps(order string) {
	for step := range strings.FieldsSeq(order) {
		switch step {
		case "break":
			w.breaks(4)
		case "import":
			must(w.run(10, false))
		case "recover":
			w.recoversOf(ofMain)
		default:
			w.recoversOf(admin.LostQuery{Cluster: "main", Store: step})
		}
		time.Sleep(3 * time.Second)
	}
}

func TestWayBackAndImportStoreEachLineOnceBehindLinks(t *testing.T) { inBubbles(t, linkedImportOrders) }

// An import and another publisher write to the store work, whose messages cross to a hub and on to the store end. The promotion
// loses all of them in work and in the hub. The last two lines had not crossed.
func linkedImportOrders() subtests {
	cases := subtests{}
	for name, realm := range map[string]struct{ stores, clusters, keep string }{
		"all lose":           {"{name: work, " + withDurable + ", {name: hub, " + withDurable + ", {name: end, " + withDurable, "", "work hub end"},
		"only the end keeps": {"{name: work, endpoint: true}, {name: hub}, {name: end, " + withDurable, "", "end"},
		"the end survives":   {"{name: work, " + withDurable + ", {name: hub, " + withDurable, localStart + "{name: end, " + withDurable + "]}\n", "work hub end"},
	} {
		for _, order := range []string{"import recover", "recover import", "hub import recover", "break recover import"} {
			cases[name+": "+order] = func(t *testing.T) {
				w := importing{openWayBack(t, realm.stores, realm.clusters, viaHub), filepath.Join(t.TempDir(), "session")}
				w.part()
				w.breaks(2)
				w.pub("work", "between")
				w.breaks(6)
				w.hasOnce("end", "0 1 2 3 4 5 between")
				must(w.c.Admin().PauseLink(w.ctx(), "up"))
				time.Sleep(time.Second)
				w.breaks(8)
				w.lose("west")
				w.cut(nil)
				time.Sleep(30 * time.Second)
				w.steps(order)
				for store := range strings.FieldsSeq(realm.keep) {
					w.hasOnce(store, "0 1 2 3 4 5 6 7 8 9 between")
				}
				w.lists(ofMain, "")
			}
		}
	}
	return cases
}

// The recovery has sent later lines over the link. That does not prove that the destination has had the earlier ones.
func TestImportedLinesCrossBehindRecoveredOnes(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := importing{openWayBack(t, "{name: work, endpoint: true}, {name: end, "+withDurable, "", "links: [{name: up, from: work, to: end}]\n"),
			filepath.Join(t.TempDir(), "session")}
		w.part()
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		time.Sleep(time.Second)
		w.breaks(4)
		w.lose("west")
		w.cut(nil)
		lost, _ := w.lists(ofMain, "work:[end] work:[end] work:[end] work:[end]")
		w.recovers(lost[2:])
		w.steps("import recover")
		w.has("end", "2 3 0 1 4 5 6 7 8 9")
	})
}

// The import has no receipt for two lines, which the promotion has lost at both ends of a link.
func TestWayBackKnowsLinesInFlightBehindLinks(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := importing{openWayBack(t, "{name: work, endpoint: true}, {name: end, "+withDurable, "", "links: [{name: up, from: work, to: end}]\n"),
			filepath.Join(t.TempDir(), "session")}
		w.part()
		w.breaks(4)
		w.forgetReceipt()
		w.lose("west")
		w.cut(nil)
		i := w.open(10, false)
		must(w.finish(i))
		if warnings := fmt.Sprint(i.Warnings()); !strings.Contains(warnings, "lines 3 to 4 were in flight") {
			t.Errorf("the warnings are %s", warnings)
		}
		w.steps("recover")
		w.has("end", "0 1 2 3 4 5 6 7 8 9")
	})
}

func (w *wayBack) keyed(keys ...string) {
	for _, key := range keys {
		must(must(w.c.Publisher(w.ctx(), "work")).PublishOnce(w.ctx(), key, &message.Message{Key: key, Body: []byte(key)}))
	}
}

// The first store keeps no message, and is in another cluster than the destinations.
func TestWayBackKnowsRepeatedKeysBehindLinks(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: hub, "+withDurable+", {name: end, "+withDurable, otherStart+"{name: work, endpoint: true}]}\n", viaHub)
		w.part()
		w.keyed("repeated", "single")
		w.lose("west")
		w.keyed("repeated")
		w.cut(nil)
		lost, _ := w.lists(ofMain, "end:single[d] hub:single[d]")
		w.recovers(lost)
		w.has("hub", "repeated single")
		w.has("end", "repeated single")
	})
}

// The promotion loses the link from the hub too, so the repeated message ends there.
func TestWayBackKnowsLinksThatMissedARepeat(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const first = "links: [{name: up, from: work, to: hub}]\n"
		w := openWayBack(t, "{name: work, endpoint: true}, {name: hub, "+withDurable+", {name: end, "+withDurable, "", first)
		w.part()
		w.move("", first, viaHub)
		time.Sleep(time.Second)
		w.keyed("repeated")
		w.lose("west")
		w.keyed("repeated")
		w.has("hub", "repeated")
		w.move("")
		w.cut(nil)
		lost, _ := w.lists(ofMain, "end:repeated[d]")
		w.recovers(lost)
		w.has("end", "repeated")
	})
}

func TestPromotionNamesPausedLinks(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: work}, {name: hub}, {name: end, "+withDurable, "", viaHub)
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		w.part()
		must(w.c.Admin().ResumeLink(w.ctx(), "up"))
		time.Sleep(time.Second)
		warnings := fmt.Sprint(w.nodes["w1"].promote("west").Warnings)
		if !strings.Contains(warnings, "perdure link resume up") || strings.Contains(warnings, "link on ") {
			t.Errorf("the warnings are %s", warnings)
		}
	})
}
