//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// plans waits for the old site, compares what the plan leaves out, and returns the lost messages.
func (w *wayBack) plans(q admin.LostQuery, want string) (lost []*client.LostMessage) {
	w.node.t.Helper()
	var report *admin.LostReport
	w.until("the old site has set everything aside", func() bool {
		lost = nil
		report, _ = admin.New(w.c).LostMessages(w.ctx(), q, func(l *client.LostMessage) error {
			lost = append(lost, l)
			return nil
		})
		return report != nil && len(report.Warnings) == 0
	})
	var got []string
	for _, l := range report.LeftOut {
		got = append(got, fmt.Sprint(l.Why, " ", l.Target, " ", l.Messages))
	}
	if strings.Join(got, ", ") != want {
		w.node.t.Errorf("the plan leaves out %q, want %q", got, want)
	}
	return lost
}

// adds gives the store work what fits.
func (w *wayBack) adds(lost []*client.LostMessage) client.Recovered {
	r := &client.Recovery{Store: "work"}
	w.check(w.c.Admin().Recover(w.ctx(), r, lost))
	return r.Recovered
}

// refuses is adds, and compares the targets that refuse and the number of their messages. The causes must contain a text.
func (w *wayBack) refuses(lost []*client.LostMessage, want, cause string) client.Recovered {
	w.node.t.Helper()
	done := w.adds(lost)
	if got := fmt.Sprint(strings.Join(done.Full, ", "), " ", done.NoRoom); got != want {
		w.node.t.Errorf("the recovery is refused for %q, want %q", got, want)
	}
	if !strings.Contains(strings.Join(done.Causes, "\n"), cause) {
		w.node.t.Errorf("the causes %q lack %q", done.Causes, cause)
	}
	return done
}

func onWayBack(t *testing.T, work string, test func(*testing.T, *wayBack)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		test(t, openWayBack(t, "{name: failed, endpoint: true}, {name: work, endpoint: true, "+work+"}", "", ""))
	})
}

const limitedWork = `durables: [{name: all, type: standard}, {name: few, type: standard, message_limit: 3, discard: oldest}]`

func TestWayBackServesEachDurableByItself(t *testing.T) {
	onWayBack(t, `retention: {time: 1h}, durables: [{name: all, type: standard}, {name: few, type: standard, message_limit: 3, discard: oldest},
        {name: strict, type: standard, message_limit: 3, discard: refuse}]`, func(t *testing.T, w *wayBack) {
		w.part()
		must(w.c.Admin().EnsureDurable(w.ctx(), "work", "late"))
		w.pub("work", "1", "2", "3")
		w.lose("west")
		w.pub("work", "a", "b")
		w.cut(nil)
		lost := w.plans(ofMain, "missing durable late 3")
		if done := w.refuses(lost, "durable few, durable strict 2", "durable few of store work is full"); done.Stored != 3 || done.Unwanted != 3 {
			t.Errorf("recovered %+v", done)
		}
		w.has("work", "a b 1", client.OfDurable("few"))
		w.ack("work", "few", 2)
		must(w.c.Admin().EnsureDurable(w.ctx(), "work", "late"))
		w.refuses(w.plans(ofMain, ""), "durable strict 2", "durable strict of store work is full")
		w.lists(admin.LostQuery{Cluster: "main", Targets: &admin.LostTargets{{Name: "strict"}}}, "")

		w.ack("work", "strict", 2)
		w.adds(lost)
		for _, name := range []string{"few", "strict", "late"} {
			w.has("work", "1 2 3", client.OfDurable(name))
		}
		w.has("work", "a b 1 2 3", client.OfDurable("all"))
		w.lists(ofMain, "")
	})
}

// The second disaster loses a recovery that has served only one of two durables.
func TestWayBackKeepsDebtsThroughNextDisaster(t *testing.T) {
	onWayBack(t, limitedWork, func(_ *testing.T, w *wayBack) {
		w.part()
		w.pub("work", "1")
		first := admin.LostQuery{Cluster: "main", Promotion: w.lose("west")}
		w.pub("work", "a", "b", "c")
		w.cut(nil)
		lost := w.plans(first, "")
		time.Sleep(10 * time.Second)
		w.part()
		w.adds(lost)
		w.lose("east")
		w.cut(nil)
		w.ack("work", "few", 3)
		w.recoversOf(first)
		w.recoversAll()
		w.has("work", "1", client.OfDurable("few"))
		w.has("work", "a b c 1", client.OfDurable("all"))
		w.lists(first, "")
	})
}

func TestWayBackKeepsToBytesAndStores(t *testing.T) {
	for name, tc := range map[string]struct{ work, full, want string }{
		"bytes": {"durables: [{name: d, type: standard, byte_limit: 7KiB, discard: oldest}]", "durable d", "k0 n0 k1"},
		"store": {"message_limit: 3, durables: [{name: d, type: standard}]", "the store", "k0 n0 k1"},
	} {
		t.Run(name, func(t *testing.T) {
			onWayBack(t, tc.work, func(t *testing.T, w *wayBack) {
				put := func(text string) {
					must(w.c.Publish(w.ctx(), "work", &message.Message{Body: []byte(text + strings.Repeat(" ", 1780))}))
				}
				put("k0")
				w.part()
				put("k1")
				put("l0")
				w.lose("west")
				put("n0")
				w.cut(nil)
				w.refuses(w.plans(ofMain, ""), tc.full+" 1", "is full")
				w.has("work", tc.want)
			})
		})
	}
}

func TestWayBackRevivesNothing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, `{name: failed, endpoint: true},
      {name: work, endpoint: true, durables: [{name: all, type: standard}, {name: brief, type: standard, message_ttl: 20s},
        {name: retry, type: shared, message_ttl: 20s, dead_letter: failed, dead_letter_expired: true}]}`, "", "")
		w.part()
		for _, ttl := range []time.Duration{15 * time.Second, 55 * time.Second, 90 * time.Second} {
			must(w.c.Publish(w.ctx(), "work", &message.Message{Body: []byte(ttl.String()), TTL: ttl}))
		}
		w.nodes["e1"].stop()
		time.Sleep(2 * time.Minute) // an outage expires nothing
		w.lose("west")
		promoted := time.Now()
		time.Sleep(25 * time.Second)
		w.cut(nil)
		w.start("e1")
		lost := w.plans(ofMain, "expired durable all 1, expired durable brief 3")
		time.Sleep(time.Until(promoted.Add(time.Minute))) // the messages also age in a file
		w.adds(lost)
		w.has("work", "1m30s", client.OfDurable("all"))
		w.has("work", "", client.OfDurable("brief"))
		w.has("failed", "15s 55s 1m30s")
		time.Sleep(25 * time.Second)
		w.has("work", "")
		w.lists(ofMain, "")
		w.adds(w.plans(admin.LostQuery{Cluster: "main", Expired: true}, ""))
		w.has("work", "15s 55s", client.OfDurable("all"))
		w.has("work", "15s 55s 1m30s", client.OfDurable("brief"))
		must(w.c.Admin().RedriveDeadLetters(w.ctx(), "failed", client.Letters{}, ""))
		w.has("work", "15s 55s 1m30s", client.OfDurable("retry"))
	})
}

func TestWayBackRetainsWhatHasExpiredInDurables(t *testing.T) {
	onWayBack(t, "retention: {time: 1h}, durables: [{name: brief, type: standard, message_ttl: 1m}]", func(_ *testing.T, w *wayBack) {
		w.part()
		w.pub("work", "1")
		w.lose("west")
		w.cut(nil)
		time.Sleep(time.Minute)
		w.adds(w.plans(ofMain, "expired durable brief 1"))
		w.has("work", "1")
		w.has("work", "", client.OfDurable("brief"))
		w.lists(ofMain, "")
	})
}

// A publish takes the last room just before the recovery. Its entry is in the log, and waits for the standby site.
func TestWayBackLosesRaceForRoom(t *testing.T) {
	withStandby(t, "sync", "{name: work, endpoint: true, "+limitedWork+"}", func(t *testing.T, w *wayBack) {
		p := must(w.c.Publisher(w.ctx(), "work"))
		w.pub("work", "a", "b")
		w.cut(wan)
		p.PublishAsync(w.ctx(), &message.Message{Body: []byte("c")})
		time.Sleep(100 * time.Millisecond)
		time.AfterFunc(200*time.Millisecond, func() { w.cut(nil) })
		lost := []*client.LostMessage{{Store: "work", ID: 99, Durables: []string{"all", "few"}, Message: &message.Message{Body: []byte("old")}}}
		if done := w.adds(lost); done.NoRoom != 1 {
			t.Errorf("recovered %+v", done)
		}
		w.has("work", "a b c", client.OfDurable("few"))
		w.has("work", "a b c old", client.OfDurable("all"))
		w.ack("work", "few", 1)
		w.adds(lost)
		w.has("work", "b c old", client.OfDurable("few"))
		w.has("work", "a b c old", client.OfDurable("all"))
	})
}

func TestWayBackPlanWarnsOfResends(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: work, endpoint: true, "+limitedWork+"}",
			"  - {name: shop, services: [{name: shop-1, server: w1}], stores: [{name: rio, retention: {time: 1h}}]}\n", "links: [{name: up, from: rio, to: work}]\n")
		w.part()
		time.Sleep(10 * time.Second)
		w.use("w1")
		if plan := must(admin.New(w.c).PlanPromotion(w.ctx(), "west")); !strings.Contains(fmt.Sprint(plan.Warnings), "can push out newer ones") {
			t.Errorf("the plan warns of %q", plan.Warnings)
		}
	})
}
