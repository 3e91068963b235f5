//go:build integration

package server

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

// racing recovers a message of work with the key tin. It has passed the leader's look, and waits before the gate of the store end.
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

// The link has a limit, so it would drop the later messages if it waited for room.
func TestWayBackLosesRaceForRoomBehindLinks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ end, kept string }{
		"durable":   {"durables: [{name: few, type: standard, message_limit: 3, discard: oldest}, ", "a b c"},
		"retention": {"retention: {messages: 3}, durables: [", "a b c"},
		"store":     {"message_limit: 3, retention: {time: 1h, discard: oldest}, durables: [", "b c old"}, // pending messages outrank retained ones
	} {
		t.Run(name, func(t *testing.T) {
			racing(t, c.end+gateDurable+"]", func(t *testing.T, w *wayBack) {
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

// The letter waits in retry. It keeps its room from a lost message of failed, but not from a publisher.
func TestWayBackLetterLosesRaceForRoom(t *testing.T) {
	const stores = `{name: failed, endpoint: true, durables: [{name: parked, type: standard, message_limit: 2, discard: oldest}, ` + gateDurable + `]},
      {name: work, endpoint: true, durables: [{name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}`
	withStandby(t, "async", stores, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pubGated("work", "", "old") })
		w.pubGated("failed", "", "a")
		time.Sleep(45 * time.Second)
		w.adds(w.plans(ofMain, ""))
		w.addsEach([]*client.LostMessage{{Store: "failed", ID: 99, Durables: []string{"parked"}, Message: &message.Message{Body: []byte("own")}}})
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
		"durable": "retention: {messages: 100}, durables: [{name: all, type: standard, matcher: {gated: false}}, " + gateDurable + "]",
		"store":   "byte_limit: 1MiB, durables: [{name: all, type: standard, matcher: {gated: false}}, {name: gate, type: standard, matcher: {gated: true}}]",
	} {
		t.Run(name, func(t *testing.T) {
			behindLinks(t, end, link, func(t *testing.T, w *wayBack) {
				large := strings.Repeat("a", 600<<10)
				w.losesUncrossed(func() { w.pubGated("work", "", large) })
				w.pubGated("end", "", large)
				lost := w.plans(ofMain, behindEnd+"1")
				ended := make(chan error, 1)
				go func() {
					ended <- w.c.Admin().Recover(t.Context(), &client.Recovery{Store: "work", Patience: time.Minute}, lost)
				}()
				time.Sleep(5 * time.Second)
				w.pub("work", "x", "y")
				w.has("end", "x y", client.OfDurable("all"))
				w.ack("end", "gate", 1)
				w.check(<-ended)
				w.has("end", large, client.OfDurable("gate"))
			})
		})
	}
}

// The fields of each message take 4 KB, so parked has room for one letter.
func TestWayBackChargesALetterForItsFields(t *testing.T) {
	const stores = `{name: failed, endpoint: true, durables: [{name: parked, type: standard, byte_limit: 6KiB, discard: oldest}]},
      {name: work, endpoint: true, durables: [{name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}`
	withStandby(t, "async", stores, func(t *testing.T, w *wayBack) {
		var lost []*client.LostMessage
		for id := range message.ID(3) {
			m := &message.Message{TTL: 1}
			m.SetString("text", strings.Repeat("a", 4000))
			lost = append(lost, &client.LostMessage{Store: "work", ID: 100 + id, Born: -1, Durables: []string{"retry"}, Message: m})
		}
		done := w.adds(lost)
		if done.Stored != 1 || done.NoRoom != 2 {
			t.Errorf("recovered %+v", done)
		}
	})
}

// One message has expired in two durables, and parked has room for one of its letters.
func TestWayBackChargesEachLetterOfAMessage(t *testing.T) {
	const retry = "type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}"
	const stores = "{name: failed, endpoint: true, durables: [{name: parked, type: standard, message_limit: 1, discard: oldest}]}, " +
		"{name: work, endpoint: true, durables: [{name: one, " + retry + ", {name: two, " + retry + "]}"
	withStandby(t, "async", stores, func(_ *testing.T, w *wayBack) {
		m := &message.Message{TTL: 1, Body: []byte("old")}
		for range 2 {
			w.adds([]*client.LostMessage{{Store: "work", ID: 99, Born: -1, Durables: []string{"one", "two"}, Message: m}})
			w.has("failed", "old", client.OfDurable("parked"))
			w.ack("failed", "parked", 1)
		}
	})
}

// The letter waits before the gate of failed, and keeps its room behind the link.
func TestWayBackKeepsRoomForALetterBeforeALink(t *testing.T) {
	const stores = `{name: failed, endpoint: true, durables: [` + gateDurable + `]},
      {name: end, endpoint: true, durables: [{name: few, type: standard, message_limit: 2, discard: oldest}]},
      {name: work, endpoint: true, durables: [{name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}`
	withStandby(t, "async", stores, func(_ *testing.T, w *wayBack) {
		w.redefine("endpoints:\n", "links: [{name: up, from: failed, to: end}]\nendpoints:\n")
		w.losesUncrossed(func() { w.pubGated("work", "", "old") })
		w.pubGated("failed", "", "a")
		time.Sleep(45 * time.Second)
		w.adds(w.plans(ofMain, ""))
		w.addsEach([]*client.LostMessage{{Store: "end", ID: 99, Durables: []string{"few"}, Message: &message.Message{Body: []byte("own")}}})
		w.ack("failed", "gate", 1)
		time.Sleep(time.Minute)
		w.has("end", "a old")
	})
}

// The letter of work waits before the gate. Neither a letter of more nor a message of its link may take its room in parked.
func TestWayBackGivesTheRoomOfALetterOnlyOnce(t *testing.T) {
	const retry = "endpoint: true, durables: [{name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}"
	const stores = "{name: failed, endpoint: true, durables: [{name: parked, type: standard, message_limit: 2, discard: oldest}, " + gateDurable + "]}, " +
		"{name: work, " + retry + ", {name: more, " + retry
	withStandby(t, "async", stores, func(t *testing.T, w *wayBack) {
		w.redefine("endpoints:\n", "links: [{name: up, from: more, to: failed}]\nendpoints:\n")
		w.losesUncrossed(func() { w.pubGated("work", "", "old") })
		w.pubGated("failed", "", "a")
		time.Sleep(45 * time.Second)
		w.adds(w.plans(ofMain, ""))
		for _, lost := range []*client.LostMessage{
			{Store: "more", ID: 98, Born: -1, Durables: []string{"retry"}, Message: &message.Message{TTL: 1}},
			{Store: "more", ID: 99, Links: []string{"failed"}, Message: &message.Message{}},
		} {
			r := &client.Recovery{Store: "more"}
			w.check(w.c.Admin().Recover(w.ctx(), r, []*client.LostMessage{lost}))
			if r.NoRoom != 1 {
				t.Errorf("message %v: recovered %+v", lost.ID, r.Recovered)
			}
		}
		w.ack("failed", "gate", 1)
		time.Sleep(time.Minute)
		w.has("failed", "a old", client.OfDurable("parked"))
	})
}

// The backlog of more takes the room of a durable in work, but not that of the link which leads back.
func TestWayBackChargesABacklogOnlyWhereItGoes(t *testing.T) {
	const stores = "{name: more, " + withDurable + ", {name: work, endpoint: true, " + limitedWork + "}"
	withStandby(t, "async", stores, func(t *testing.T, w *wayBack) {
		w.redefine("endpoints:\n", "links: [{name: up, from: more, to: work}, "+
			"{name: down, from: work, to: more, relay: true, message_limit: 3, discard: oldest}]\nendpoints:\n")
		must(w.c.Admin().PauseLink(w.ctx(), "up"))
		w.has("work", "")
		w.pub("more", "a", "b", "c")
		done := w.adds([]*client.LostMessage{
			{Store: "work", ID: 99, Durables: []string{"few"}, Links: []string{"more"}, Message: &message.Message{Body: []byte("old")}},
		})
		if strings.Join(done.Full, ", ") != "durable few" {
			t.Errorf("recovered %+v", done)
		}
		w.has("more", "a b c old")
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
		if done := w.adds(lost); done.Stored != 10 || time.Since(began) >= 2*peers.AskTimeout {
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
		w.addsEach(w.plans(ofMain, "full the dead-letter target of durable retry 1"))
		w.has("end", "a 1")
		w.pub("work", "later")
		time.Sleep(45 * time.Second)
		w.has("end", "1 later")
	})
}

// Two sources have lost a value of one key. The second must wait for the operator, also while the first is on its way.
func TestWayBackDropsNoValueOfASecondSource(t *testing.T) {
	behindLinks(t, "durables: [{name: latest, type: last-value}, "+gateDurable+"]", toEnd, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() {
			w.pubGated("more", "tin", "1")
			w.pubGated("work", "tin", "2")
		})
		w.pubGated("end", "", "a")
		w.addsEach(w.plans(ofMain, ""))
		w.ack("end", "gate", 2)
		w.plans(ofMain, "full keys with newer values behind a link to end 1")
	})
}
