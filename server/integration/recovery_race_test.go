//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// While gateDurable has a message, the next one with its field waits on its way. Other messages pass.
const gateDurable = "{name: gate, type: standard, matcher: {gated: true}, message_limit: 1, discard: refuse}"

func (w *wayBack) pubGated(endpoint, key, text string) {
	m := &message.Message{Key: key, Body: []byte(text)}
	m.SetBool("gated", true)
	must(w.c.Publish(w.ctx(), endpoint, m))
}

// racing recovers a message of work with the key tin. The leader has not refused it, and it waits before the gate of the store end.
func racing(t *testing.T, end string, test func(*testing.T, *wayBack)) {
	t.Parallel()
	run := func(t *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pubGated("work", "tin", "old") })
		w.pubGated("end", "", "a")
		if done := w.adds(w.plans(ofMain, "")); done.Stored != 1 || done.NoRoom > 0 {
			t.Fatalf("recovered %+v", done)
		}
		w.has("end", "a")
		test(t, w)
	}
	t.Run("link", func(t *testing.T) { behindLinks(t, end, toEnd, run) })
	t.Run("hub", func(t *testing.T) { behindLinks(t, end, viaHub, run) })
	t.Run("one cluster", func(t *testing.T) {
		withStandby(t, "async", "{name: end, endpoint: true, "+end+"}, {name: work, "+withDurable, func(t *testing.T, w *wayBack) {
			w.redefine("endpoints:\n", workToEnd+"endpoints:\n")
			w.pubGated("end", "", "a")
			w.losesUncrossed(func() { w.pubGated("work", "tin", "old") })
			w.adds(w.plans(ofMain, ""))
			test(t, w)
		})
	})
}

func TestWayBackLosesRaceForAKey(t *testing.T) {
	racing(t, "durables: [{name: latest, type: last-value}, "+gateDurable+"]", func(_ *testing.T, w *wayBack) {
		w.pub("end", "tin")
		w.ack("end", "gate", 1)
		w.has("end", "old", client.OfDurable("gate"))
		w.has("end", "tin", client.OfDurable("latest"))
	})
}

// The limits come while the message is on its way. The link gets one too, so it would drop the later messages if it waited for room.
func TestWayBackLosesRaceForRoomBehindLinks(t *testing.T) {
	t.Parallel()
	const history, few = "retention: {time: 1h}, durables: [", "durables: [{name: few, type: standard}, "
	for name, c := range map[string]struct{ end, limited, kept string }{
		"durable":   {few, "durables: [{name: few, type: standard, message_limit: 3, discard: oldest}, ", "a b c"},
		"retention": {history, "retention: {messages: 3}, durables: [", "a b c"},
		"store":     {history, "message_limit: 3, retention: {time: 1h, discard: oldest}, durables: [", "b c old"}, // pending messages outrank retained ones
	} {
		t.Run(name, func(t *testing.T) {
			racing(t, c.end+gateDurable+"]", func(t *testing.T, w *wayBack) {
				w.redefine(c.end, c.limited)
				w.redefine("{name: up, ", "{name: up, message_limit: 2, discard: newest, ")
				w.pub("end", "b", "c")
				w.ack("end", "gate", 1)
				w.has("end", "old", client.OfDurable("gate"))
				w.ack("end", "gate", 1)
				w.has("end", c.kept)
				for _, later := range []string{"x", "y", "z"} {
					w.pub("work", later)
					time.Sleep(5 * time.Second)
				}
				w.has("end", "x y z")
			})
		})
	}
}

// The letter waits in retry, while parked gets a limit, and a publisher fills it.
func TestWayBackLetterLosesRaceForRoom(t *testing.T) {
	const stores = `{name: failed, endpoint: true, durables: [{name: parked, type: standard}, ` + gateDurable + `]},
      {name: work, endpoint: true, durables: [{name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}`
	withStandby(t, "async", stores, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pubGated("work", "", "old") })
		w.pubGated("failed", "", "a")
		time.Sleep(45 * time.Second)
		w.adds(w.plans(ofMain, ""))
		w.redefine("{name: parked, ", "{name: parked, message_limit: 2, discard: oldest, ")
		w.has("failed", "a", client.OfDurable("parked"))
		w.pub("failed", "b")
		w.ack("failed", "gate", 1)
		time.Sleep(time.Minute)
		w.has("failed", "a b", client.OfDurable("parked"))
		w.has("failed", "old", client.OfDurable("gate"))
		w.pub("work", "later")
		time.Sleep(time.Minute)
		w.has("failed", "b later", client.OfDurable("parked"))
	})
}

// The destination has room for the later messages, and not for the lost one. The link would wait at that, and drop the later ones.
func TestWayBackStallsNoLinkWithLimits(t *testing.T) {
	t.Parallel()
	const link = "links: [{name: up, from: work, to: end, message_limit: 2, discard: newest}]\n"
	for name, end := range map[string]string{
		"durable": "durables: [{name: all, type: standard, matcher: {gated: false}}, " + gateDurable + "]",
		"store":   "byte_limit: 1MiB, durables: [{name: all, type: standard, matcher: {gated: false}}, {name: gate, type: standard, matcher: {gated: true}}]",
	} {
		t.Run(name, func(t *testing.T) {
			behindLinks(t, end, link, func(t *testing.T, w *wayBack) {
				large := strings.Repeat("a", 600<<10)
				w.losesUncrossed(func() { w.pubGated("work", "", large) })
				w.pubGated("end", "", large)
				lost := w.plans(ofMain, "")
				w.refuses(lost, "a link to end 1", "link up drops messages")
				w.pub("work", "x", "y")
				w.has("end", "x y", client.OfDurable("all"))
				w.redefine("discard: newest", "discard: refuse")
				w.adds(lost)
				w.ack("end", "gate", 1)
				w.has("end", large, client.OfDurable("gate"))
			})
		})
	}
}

// Neither the link that leads back nor one that does not relay gets the lost message, so their limits do not count.
func TestWayBackIgnoresLinksThatItDoesNotTake(t *testing.T) {
	const links = "links: [{name: up, from: work, to: end}, {name: down, from: end, to: work, relay: true, message_limit: 3, discard: oldest}, " +
		"{name: own, from: end, to: hub, message_limit: 3, discard: oldest}]\n"
	behindLinks(t, "retention: {time: 1h}", links, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "old") })
		w.adds(w.plans(ofMain, ""))
		w.has("end", "old")
	})
}

// The server of hub counts as up, but answers too late. The messages take several steps.
func TestWayBackWaitsOnceForASlowServer(t *testing.T) {
	behindLinks(t, "retention: {time: 1h}", "links: [{name: up, from: work, to: hub}]\n", func(t *testing.T, w *wayBack) {
		var lost []*client.LostMessage
		for id := range message.ID(20) { // a step ends before the second copy of a message
			lost = append(lost, &client.LostMessage{Store: "work", ID: 100 + id, Former: 50 + id/2, Links: []string{"hub"}, Message: &message.Message{}})
		}
		for step := range time.Duration(8) { // a sudden delay would count as silence
			networkOf(t).Set(func(a, b string) bool { return a != "client" && b != "client" && wan(a, b) }, testnet.Link{Latency: step * peers.AskTimeout / 12})
			time.Sleep(peers.AskTimeout)
		}
		began := time.Now()
		if done := w.adds(lost); done.NoRoom != 20 || time.Since(began) >= 2*peers.AskTimeout {
			t.Errorf("recovered %+v in %v of virtual time", done, time.Since(began))
		}
	})
}

// The letters of work go to failed, and from there over a link.
func TestWayBackFollowsLettersOverLinks(t *testing.T) {
	const stores = `{name: failed}, {name: end, endpoint: true, retention: {messages: 2}},
      {name: work, endpoint: true, durables: [{name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}`
	withStandby(t, "async", stores, func(_ *testing.T, w *wayBack) {
		w.redefine("endpoints:\n", "links: [{name: up, from: failed, to: end}]\nendpoints:\n")
		w.losesUncrossed(func() { w.pub("work", "1", "2") })
		w.pub("end", "a")
		time.Sleep(45 * time.Second)
		lost := w.plans(ofMain, "")
		w.refuses(lost, "the dead-letter target of durable retry 2", "retention of store end discards")
		w.redefine("retention: {messages: 2}", "retention: {time: 1h}, durables: [{name: latest, type: last-value}]")
		w.refuses(lost, "the dead-letter target of durable retry 2", "durable latest of store end would take")
		w.redefine(", durables: [{name: latest, type: last-value}]", "")
		w.adds(lost)
		w.has("end", "a 1 2")
	})
}
