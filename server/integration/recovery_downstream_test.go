//go:build integration

package integration

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

const toEnd = "links: [{name: up, from: [work, more], to: end}]\n"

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

// addsEach recovers each message in a run of its own.
func (w *wayBack) addsEach(lost []*client.LostMessage) {
	for _, l := range lost {
		w.check(w.c.Admin().Recover(w.ctx(), &client.Recovery{Store: l.Store}, []*client.LostMessage{l}))
	}
}

func TestWayBackKeepsNewerMessagesBehindLinks(t *testing.T) {
	t.Parallel()
	for name, links := range map[string]string{"end": toEnd, "hub": viaHub} {
		t.Run(name, func(t *testing.T) {
			behindLinks(t, limitedWork, links, func(_ *testing.T, w *wayBack) {
				w.losesUncrossed(func() { w.pub("work", "1", "2", "3", "4") })
				w.pub("end", "a")
				lost := w.plans(ofMain, "")
				w.refuses(lost, "a link to "+name+" 4", "durable few of store end discards")
				w.has("end", "a")
				w.has("work", "1 2 3 4")
				w.redefine("message_limit: 3, discard: oldest", "message_limit: 5, discard: refuse")
				w.adds(w.plans(ofMain, ""))
				w.adds(lost)
				w.has("end", "a 1 2 3 4")
				w.has("work", "1 2 3 4")
				w.lists(ofMain, "")
			})
		})
	}
}

// Each of these stores has room, but could drop the lost message when it arrives.
func TestWayBackRefusesLinksToAllThatDiscards(t *testing.T) {
	t.Parallel()
	const relay = "links: [{name: up, from: work, to: end}, {name: on, from: end, to: hub, relay: true, message_limit: 9, discard: oldest}]\n"
	for name, c := range map[string]struct{ end, links, cause, discards, advised string }{
		"bytes":     {"durables: [{name: small, type: standard, byte_limit: 4KiB, discard: newest}]", toEnd, "durable small", "discard: newest", "discard: refuse"},
		"retention": {"retention: {messages: 9}", toEnd, "retention", "messages: 9", "time: 1h"},
		"store":     {"message_limit: 9, retention: {time: 1h, discard: oldest}", toEnd, "retention", ", discard: oldest", ""},
		"relay":     {"retention: {time: 1h}", relay, "a link to hub", "discard: oldest", "discard: refuse"},
	} {
		t.Run(name, func(t *testing.T) {
			behindLinks(t, c.end, c.links, func(_ *testing.T, w *wayBack) {
				w.losesUncrossed(func() { w.pub("work", "1") })
				w.refuses(w.plans(ofMain, ""), "a link to end 1", c.cause+" of store end discards")
				w.has("work", "1")
				w.has("end", "")
				w.redefine(c.discards, c.advised)
				w.adds(w.plans(ofMain, ""))
				w.has("end", "1")
			})
		})
	}
}

// The store hub has no limit, so its link gets the message. A paused link takes it too.
func TestWayBackRefusesOnlyOneOfTwoLinks(t *testing.T) {
	behindLinks(t, limitedWork, "links: [{name: up, from: work, to: [hub, end]}]\n", func(t *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "1") })
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		w.refuses(w.plans(ofMain, ""), "a link to end 1", "durable few of store end")
		w.lists(ofMain, "work:1[end]")
	})
}

// A program may have made a durable with a limit in end.
func TestWayBackWaitsForAnUnreachableDestination(t *testing.T) {
	behindLinks(t, "retention: {time: 1h}", toEnd, func(t *testing.T, w *wayBack) {
		old := &message.Message{Body: []byte("old")}
		lost := []*client.LostMessage{{Store: "work", ID: 98, Links: []string{"end"}, Message: old}}
		w.part()
		w.refuses(lost, "a link to end 1", "no leader of store end")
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
			behindLinks(t, "durables: [{name: latest, type: last-value}]", links, func(t *testing.T, w *wayBack) {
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
				lost := w.plans(ofMain, "")
				w.refuses(lost, "keys with other values behind a link to "+name+" 1", "store end has values from other stores")
				w.hasOnce("end", "gold3 lead1 tin9 zinc9")
				must(admin.New(w.c).PurgeStore(w.ctx(), "end", 0))
				w.adds(w.plans(ofMain, ""))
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
		w.refuses(ofWork, "a link to end 3", "durable d of store end")
		w.redefine("message_limit: 9, discard: oldest", "message_limit: 9, discard: refuse")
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
