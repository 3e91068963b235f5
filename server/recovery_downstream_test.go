//go:build integration

package server

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

const (
	behindEnd = "full the stores behind a link to end "
	behindHub = "full the stores behind a link to hub "
	toEnd     = "links: [{name: up, from: [work, more], to: end}]\n"
)

func behindLinks(t *testing.T, end, links string, test func(*testing.T, *wayBack)) {
	withStandby(t, "async", "{name: more, endpoint: true}, {name: work, "+withDurable, func(t *testing.T, w *wayBack) {
		w.document += links
		w.redefine("endpoints:\n", "  - {name: shop, services: [{name: shop-1, server: w1}], "+
			"stores: [{name: hub}, {name: end, endpoint: true, "+end+"}]}\nendpoints:\n")
		test(t, w)
	})
}

// losesUncrossed promotes west. The messages of publish do not reach that site.
//
//lint:ignore house its callers run in the bubble of withStandby
func (w *wayBack) losesUncrossed(publish func()) {
	w.part()
	publish()
	w.nodes["e1"].stop()
	w.lose("west")
	w.cut(nil)
	w.start("e1")
}

// addsEach recovers each message in a run of its own, so only the stores know what the earlier ones take.
func (w *wayBack) addsEach(lost []*client.LostMessage) {
	for _, l := range lost {
		w.check(w.c.Admin().Recover(w.ctx(), &client.Recovery{Store: l.Store}, []*client.LostMessage{l}))
	}
}

// advises demands a text in the notes of a plan.
func (w *wayBack) advises(q client.LostQuery, want string) {
	w.node.t.Helper()
	report := must(w.c.Admin().LostMessages(w.ctx(), q, func(*client.LostMessage) error { return nil }))
	if !strings.Contains(strings.Join(report.Notes, "\n"), want) {
		w.node.t.Errorf("the notes %q lack %q", report.Notes, want)
	}
}

func TestWayBackKeepsNewerMessagesBehindLinks(t *testing.T) {
	t.Parallel()
	for name, links := range map[string]string{"end": toEnd, "hub": viaHub} {
		t.Run(name, func(t *testing.T) {
			behindLinks(t, limitedWork, links, func(_ *testing.T, w *wayBack) {
				w.losesUncrossed(func() { w.pub("work", "1", "2", "3", "4") })
				w.pub("end", "a")
				lost := w.plans(ofMain, "full the stores behind a link to "+name+" 2")
				w.advises(ofMain, "durable few of store end is full")
				w.addsEach(lost)
				w.has("end", "a 1 2", client.OfDurable("few"))
				w.has("work", "1 2 3 4")
				w.ack("end", "few", 3)
				w.adds(w.plans(ofMain, ""))
				w.adds(lost)
				w.has("end", "a 1 2 3 4")
				w.has("work", "1 2 3 4")
				w.lists(ofMain, "")
			})
		})
	}
}

func TestWayBackSharesRoomAmongSources(t *testing.T) {
	behindLinks(t, limitedWork, toEnd, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() {
			w.pub("more", "1")
			w.pub("work", "2", "3")
		})
		w.pub("end", "a")
		w.addsEach(w.plans(ofMain, behindEnd+"1"))
		w.hasOnce("end", "1 2 a")
	})
}

// The refusing durable gate keeps recovered messages in the hub. They take room in few, also from its own lost message.
func TestWayBackCountsBacklogsOfLinks(t *testing.T) {
	const end = "durables: [{name: few, type: standard, message_limit: 3, discard: oldest}, {name: gate, type: standard, message_limit: 1, discard: refuse}]"
	behindLinks(t, end, viaHub, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "1", "2", "3") })
		w.pub("end", "a")
		w.addsEach(w.plans(ofMain, behindHub+"1"))
		w.advises(ofMain, "keeps room for 2 messages")
		w.addsEach([]*client.LostMessage{{Store: "end", ID: 99, Durables: []string{"few"}, Message: &message.Message{Body: []byte("own")}}})
		w.ack("end", "gate", 3)
		w.has("end", "a 1 2", client.OfDurable("few"))
	})
}

func TestWayBackKnowsMatchersAndBytesBehindLinks(t *testing.T) {
	const end = "durables: [{name: other, type: standard, message_limit: 1, discard: oldest, matcher: {n: 1}}, " +
		"{name: small, type: standard, byte_limit: 4KiB, discard: oldest}]"
	behindLinks(t, end, toEnd, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() {
			for _, text := range []string{"1", "2", "3"} {
				m := &message.Message{Body: []byte(text)}
				m.SetString("padding", strings.Repeat("x", 1500))
				must(w.c.Publish(w.ctx(), "work", m))
			}
		})
		w.pub("end", "a")
		w.adds(w.plans(ofMain, behindEnd+"1"))
		w.has("end", "a 1 2")
	})
}

func TestWayBackKeepsWhatIsRetainedBehindLinks(t *testing.T) {
	behindLinks(t, "message_limit: 2, retention: {time: 1h, discard: oldest}", toEnd, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "1", "2") })
		w.pub("end", "a")
		w.adds(w.plans(ofMain, behindEnd+"1"))
		w.has("end", "a 1")
	})
}

// The store hub has no limit, so its link gets the message in any case.
func TestWayBackWaitsForAPausedLink(t *testing.T) {
	behindLinks(t, limitedWork, "links: [{name: up, from: work, to: [hub, end]}]\n", func(t *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "1") })
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		w.has("end", "")
		w.adds(w.plans(ofMain, behindEnd+"1"))
		w.advises(ofMain, "resume the link")
		must(w.c.Admin().ResumeLink(w.ctx(), "up"))
		w.has("end", "")
		w.adds(w.plans(ofMain, ""))
		w.has("end", "1")
	})
}

// A program may have made a durable with a limit in end, but not in hub.
func TestWayBackWaitsForAnUnreachableDestination(t *testing.T) {
	behindLinks(t, "retention: {time: 1h}", "links: [{name: up, from: work, to: [hub, end]}]\n", func(t *testing.T, w *wayBack) {
		old := &message.Message{Body: []byte("old")}
		lost := []*client.LostMessage{{Store: "work", ID: 98, Links: []string{"end"}, Message: old}, {Store: "work", ID: 99, Links: []string{"hub"}, Message: old}}
		w.part()
		if done := w.adds(lost); done.Stored != 1 || done.NoRoom != 1 {
			t.Errorf("recovered %+v", done)
		}
		w.cut(nil)
		w.has("end", "")
		w.until("the destination answers", func() bool { return w.adds(lost).Stored == 1 })
		w.adds(lost)
		w.has("end", "old")
	})
}

// Only gold has a value from before its lost ones. The source has set tin again, and the destination has set zinc itself.
func TestWayBackKeepsNewerValuesBehindLinks(t *testing.T) {
	t.Parallel()
	for name, links := range map[string]string{"end": toEnd, "hub": viaHub} {
		t.Run(name, func(t *testing.T) {
			behindLinks(t, "durables: [{name: latest, type: last-value}]", links, func(_ *testing.T, w *wayBack) {
				set := func(endpoint, values string) {
					for v := range strings.FieldsSeq(values) {
						must(w.c.Publish(w.ctx(), endpoint, &message.Message{Key: v[:len(v)-1], Body: []byte(v)}))
					}
				}
				set("work", "gold1")
				w.has("end", "gold1")
				w.losesUncrossed(func() { set("work", "tin1 gold2 zinc1 tin2 gold3 lead1") })
				set("end", "zinc9")
				set("work", "tin9")
				w.hasOnce("end", "gold1 tin9 zinc9")
				w.addsEach(w.plans(ofMain, "full keys with newer values behind a link to "+name+" 1"))
				w.advises(ofMain, "give these up with --store work --without "+name)
				w.hasOnce("end", "gold3 lead1 tin9 zinc9")
				must(w.c.Admin().PurgeStore(w.ctx(), "end", 0))
				w.addsEach(w.plans(ofMain, ""))
				w.hasOnce("end", "zinc1")
				w.lists(ofMain, "")
			})
		})
	}
}

// A newer value waits in the backlog, because the durable gate refuses it.
func TestWayBackKeepsValuesThatItCannotSee(t *testing.T) {
	const end = "durables: [{name: latest, type: last-value}, {name: gate, type: standard, message_limit: 1, discard: refuse}]"
	behindLinks(t, end, toEnd, func(t *testing.T, w *wayBack) {
		w.pub("more", "gold", "tin")
		lost := []*client.LostMessage{{Store: "work", ID: 99, Links: []string{"end"}, Message: &message.Message{Key: "tin"}}}
		if done := w.adds(lost); done.Stored != 1 {
			t.Errorf("recovered %+v", done)
		}
		w.ack("end", "gate", 3)
		w.has("end", "gold tin", client.OfDurable("latest"))
	})
}

// Both stores have lost three messages, whose crossing the source had not recorded. The link gets them late, and out of order.
func TestWayBackStoresLateCopiesOnceBehindLinks(t *testing.T) {
	const end = "{name: end, endpoint: true, durables: [{name: d, type: standard, message_limit: 9, discard: oldest}]}"
	withStandby(t, "async", end+", {name: work, "+withDurable, func(_ *testing.T, w *wayBack) {
		w.redefine("endpoints:\n", "links: [{name: up, from: work, to: end}]\nendpoints:\n")
		w.losesUncrossed(func() {
			w.pub("work", "1", "2", "3")
			w.has("end", "1 2 3")
		})
		lost, _ := w.lists(ofMain, "end:1[d] end:2[d] end:3[d] work:1[d] work:2[d] work:3[d]")
		ofEnd, ofWork := lost[:3], lost[3:]
		for _, l := range ofWork {
			l.Links = []string{"end"}
		}
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		w.has("end", "")
		w.adds(ofWork)
		must(w.c.Admin().ResumeLink(w.ctx(), "up"))
		w.addsEach(ofEnd[:1])
		w.has("end", "1")
		w.adds(ofWork[2:])
		w.adds(ofWork)
		w.has("end", "1 3 2")
		w.addsEach(ofEnd)
		w.has("end", "1 3 2")
		w.hasOnce("work", "1 2 3")
	})
}
