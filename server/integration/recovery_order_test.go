//go:build integration

package integration

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

const roomyDurable = "endpoint: true, durables: [{name: d, type: standard, message_limit: 9, discard: oldest}]}"

// losesKept lets work and hub lose three messages. The store end keeps the first two, and the third had not crossed.
// The list owes all of them to the link to next, as if the old site had stored no confirmation.
func losesKept(t *testing.T, hub, links, next string, test func(*testing.T, *wayBack, []*client.LostMessage)) {
	withStandby(t, "async", "{name: hub, "+hub+", {name: work, "+withDurable, func(t *testing.T, w *wayBack) {
		w.document += links
		w.redefine("endpoints:\n", localStart+"{name: end, "+withDurable+"]}\nendpoints:\n")
		w.part()
		w.pub("work", "1", "2")
		w.has("end", "1 2")
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		time.Sleep(time.Second)
		synctest.Wait()
		w.pub("work", "3")
		w.lose("west")
		w.cut(nil)
		time.Sleep(30 * time.Second)
		lost := w.plans(admin.LostQuery{Cluster: "main", Store: "work"}, "")
		for _, l := range lost {
			l.Links = []string{next}
		}
		test(t, w, lost)
	})
}

// keptAtEnd is losesKept, after which each message must arrive once.
func keptAtEnd(t *testing.T, hub, links, next string, test func(*testing.T, *wayBack, []*client.LostMessage)) {
	losesKept(t, hub, links, next, func(t *testing.T, w *wayBack, lost []*client.LostMessage) {
		test(t, w, lost)
		w.until("all messages fit", func() bool { return w.adds(lost).NoRoom == 0 })
		w.has("end", "1 2 3", client.OfDurable("d"))
		w.has("work", "1 2 3")
	})
}

const workToEnd = "links: [{name: up, from: work, to: end}]\n"

func TestWayBackKnowsWhatIsKeptBehindAHub(t *testing.T) {
	keptAtEnd(t, roomyDurable, viaHub, "hub", func(t *testing.T, w *wayBack, lost []*client.LostMessage) {
		w.refuses(lost, "a link to hub, the line behind a waiting link 3", "store end may have kept")
		w.has("work", "")
		w.redefine("discard: oldest", "discard: refuse")
		w.adds(lost)
		w.has("hub", "1 2 3")
	})
}

// The second call of the run finds the destination again. Its message must not overtake the others.
func TestWayBackKnowsWhatASilentStoreHasKept(t *testing.T) {
	keptAtEnd(t, withDurable, workToEnd, "end", func(t *testing.T, w *wayBack, lost []*client.LostMessage) {
		r := &client.Recovery{Store: "work"}
		w.part()
		w.check(w.c.Admin().Recover(w.ctx(), r, lost[:2]))
		w.cut(nil)
		time.Sleep(30 * time.Second)
		w.check(w.c.Admin().Recover(w.ctx(), r, lost[2:]))
		if r.NoRoom != 3 {
			t.Errorf("recovered %+v", r.Recovered)
		}
	})
}

func TestWayBackKeepsOrderBehindAMissingDurable(t *testing.T) {
	keptAtEnd(t, withDurable, viaHub, "hub", func(_ *testing.T, w *wayBack, lost []*client.LostMessage) {
		lost[0].Durables = []string{"d", "missing"}
		w.adds(lost)
		lost[0].Durables = []string{"d"}
	})
}

func TestWayBackPassesAKeptMessageWithANewerValue(t *testing.T) {
	losesKept(t, withDurable, viaHub, "hub", func(_ *testing.T, w *wayBack, lost []*client.LostMessage) {
		w.redefine("{name: hub, "+withDurable, "{name: hub, endpoint: true, durables: [{name: latest, type: last-value}]}")
		w.pub("hub", "1")
		w.has("end", "1 2 1")
		for range lost {
			w.adds(lost)
			time.Sleep(time.Second)
		}
		w.has("end", "1 2 1 3")
	})
}
