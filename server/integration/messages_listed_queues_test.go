//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// listingWork returns a realm whose store jobs lists the shared durable work, with further keys.
func listingWork(keys string) string {
	return `realm: r
clusters:
  - name: main
    durability: async
    stores:
      - name: jobs
        endpoint: true
        durables: [{name: work, type: shared, ` + keys + `}]
        templates: [{name: limited, type: shared, message_limit: 50, discard: oldest}]
      - name: failed
`
}

// takeListed receives and acknowledges the messages of the durable work, until none comes for a second.
func takeListed(ctx context.Context, c *client.Client) (bodies []string) {
	s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared()))
	defer func() { _ = s.Drain(ctx) }() // the bodies show what has arrived
	for {
		idle, cancel := context.WithTimeout(ctx, time.Second)
		d, err := s.Receive(idle)
		if cancel(); err != nil || d.Ack() != nil {
			return bodies
		}
		bodies = append(bodies, string(d.Body()))
	}
}

func publishListed(ctx context.Context, c *client.Client, subject, body string, priority int64) {
	m := about(subject).SetInt("priority", priority)
	m.Body = []byte(body)
	must(c.Publish(ctx, "jobs", m))
}

// Message 1 is rejected and message 2 has failed too often. Both wait, because the dead-letter store is full.
func TestRemovingDeadLetterNeedsConsent(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const rules = "max_deliveries: 1, dead_letter: failed"
		document := strings.Replace(listingWork(rules), "- name: failed", "- {name: failed, byte_limit: 1B}", 1)
		n := start(t, document)
		c, ctx := clientOf(t, n), n.ctx()
		s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared()))
		publishListed(ctx, c, "eu", "1", 0)
		publishListed(ctx, c, "eu", "2", 0)
		if err := errors.Join(must(s.Receive(ctx)).Reject("bad"), must(s.Receive(ctx)).Nack()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if d := must(c.Admin().Durable(ctx, "jobs", "work")); d.Failed != 2 || d.FailedWhy == "" {
			t.Fatalf("%+v", d)
		}
		for next, want := range map[string]uint64{"max_deliveries: 1, discard_failed: true": 2, "discard_failed: true": 1, "prefetch: 256": 0} {
			plan := must(admin.New(c).PlanRealm(ctx, []byte(replace(t, document, rules, next)), ""))
			at := slices.IndexFunc(plan.Changes, func(c client.Change) bool { return strings.HasSuffix(c.Path, "durables[work]") })
			if holds := plan.Changes[at].Holds; holds == nil && want > 0 || holds != nil && holds.Pending != want {
				t.Errorf("%s deletes %+v, want %d", next, holds, want)
			}
		}
	})
}

func TestListedPrioritiesSortTheBacklog(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		document := listingWork("template: limited, priorities: 3")
		n := start(t, document)
		c, ctx := clientOf(t, n), n.ctx()
		for i, priority := range []int64{0, 2, 1, 9, 0, 1} {
			publishListed(ctx, c, "eu", fmt.Sprint(i), priority)
		}
		plan := must(admin.New(c).PlanRealm(ctx, []byte(replace(t, document, "50", "4")), ""))
		if len(plan.Changes) != 2 || !strings.HasSuffix(plan.Changes[0].Path, "durables[work]") || plan.Changes[0].Holds.Pending != 2 {
			t.Errorf("a lower limit of the template: %+v", plan.Changes)
		}
		if got := strings.Join(takeListed(ctx, c), ""); got != "132504" {
			t.Errorf("the order is %s", got)
		}
		stored := string(must(admin.New(c).GetRealm(ctx, 0)).Document)
		if !strings.Contains(stored, "template: limited") || strings.Count(stored, "message_limit") != 1 {
			t.Errorf("the realm has\n%s", stored)
		}
	})
}

func TestListedRulesMakeLetters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		document := listingWork("message_limit: 9, message_ttl: 1m, dead_letter: failed, dead_letter_expired: true, dead_letter_discarded: true")
		n := start(t, document)
		c, ctx := clientOf(t, n), n.ctx()
		for range 3 {
			publishListed(ctx, c, "eu", "job", 0)
		}
		// The lower limit needs no permission, because it deletes nothing.
		document = replace(t, document, "limit: 9", "limit: 2")
		must(c.Admin().ApplyRealm(ctx, []byte(document), ""))

		// A held message that has expired is not a letter yet, so the end of the rule would delete it.
		s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared()))
		held := []client.Delivery{must(s.Receive(ctx)), must(s.Receive(ctx))}
		ended := []byte(replace(t, document, "dead_letter_expired: true, ", ""))
		if holds := must(admin.New(c).PlanRealm(ctx, ended, "")).Changes[0].Holds; holds.Any() {
			t.Errorf("before the messages expire: %+v", holds)
		}
		time.Sleep(70 * time.Second)
		if _, err := c.Admin().ApplyRealm(ctx, ended, ""); !errors.Is(err, client.ErrWouldDelete) {
			t.Errorf("after they have expired: %v", err)
		}
		if err := errors.Join(held[0].Release(), held[1].Release()); err != nil {
			t.Fatal(err)
		}
		var got []string
		n.until("three letters", func() bool {
			got = nil
			for l, err := range c.Admin().DeadLetters(ctx, "failed", client.Letters{}) {
				got = append(got, fmt.Sprint(must(l, err).OriginID, " ", l.Reason))
			}
			return len(got) >= 3
		})
		if want := []string{"1 discarded", "2 expired", "3 expired"}; !slices.Equal(got, want) {
			t.Errorf("the letters are %q, want %q", got, want)
		}
	})
}

func TestListedMatcherChangesUnderLoad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := three(t)
		nodes[0].apply(listingWork("subjects: [both, old]"))
		c, ctx := clientOf(t, nodes...), nodes[0].ctx()
		var wg sync.WaitGroup
		var stop atomic.Bool
		var got []string
		subjects, sent := []string{"both", "old", "new"}, make([]atomic.Int64, 3)
		for i, subject := range subjects {
			wg.Go(func() {
				for ; !stop.Load(); time.Sleep(10 * time.Millisecond) {
					publishListed(ctx, c, subject, fmt.Sprint(subject, sent[i].Load()), 0)
					sent[i].Add(1)
				}
			})
		}
		time.Sleep(200 * time.Millisecond) // a backlog grows
		oldBefore, newBefore := sent[1].Load(), sent[2].Load()
		plan := must(c.Admin().ApplyRealm(ctx, []byte(listingWork("subjects: [both, new]")), ""))
		oldAfter, newAfter := sent[1].Load()+1, sent[2].Load()+1 // one may be under way
		if len(plan.Changes) != 1 || !strings.HasSuffix(plan.Changes[0].Detail, "(for later messages; the backlog stays)") {
			t.Errorf("%+v", plan.Changes)
		}
		wg.Go(func() { got = takeListed(ctx, c) })
		time.Sleep(200 * time.Millisecond)
		stop.Store(true)
		wg.Wait()
		times := map[string]int{}
		for _, body := range got {
			times[body]++
		}
		want := func(subject string, from, to int64, n int) {
			if from >= to {
				t.Errorf("no message %s from %d on", subject, from)
			}
			for i := from; i < to; i++ {
				if body := fmt.Sprint(subject, i); times[body] != n {
					t.Errorf("%s has arrived %d times, want %d", body, times[body], n)
				}
			}
		}
		want("both", 0, sent[0].Load(), 1)
		want("old", 0, oldBefore, 1)
		want("old", oldAfter, sent[1].Load(), 0)
		want("new", 0, newBefore, 0)
		want("new", newAfter, sent[2].Load(), 1)
	})
}

func TestStateLoadsAcrossANewMatcher(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, listingWork("subjects: old"))
		c, ctx := clientOf(t, n), n.ctx()
		publishListed(ctx, c, "old", "saved", 0)
		n.suspend()
		file, _, _ := n.save(&perdurepb.SaveClusterRequest{})
		moved := replace(t, listingWork("subjects: new"), "endpoint: true", "endpoint: true\n        durability: memory")
		if _, err := c.Admin().ApplyRealm(ctx, []byte(moved), ""); !strings.Contains(fmt.Sprint(err), "their matchers change; change these before or after") {
			t.Errorf("with a move: %v", err)
		}
		if plan := must(c.Admin().ApplyRealm(ctx, []byte(listingWork("subjects: new")), "")); len(plan.Unfinished) > 0 {
			t.Errorf("the suspended cluster: %+v", plan)
		}
		must(n.load(&perdurepb.LoadOpen{Replace: true}, file))
		n.resume()
		publishListed(ctx, c, "old", "unwanted", 0)
		publishListed(ctx, c, "new", "later", 0)
		if got := takeListed(ctx, c); !slices.Equal(got, []string{"saved", "later"}) {
			t.Errorf("%q", got)
		}
	})
}

// The old site had the messages for the durable. Its matcher has changed since, and it has room for fewer of them.
func TestWayBackServesADurableThatHasChanged(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, `{name: work, endpoint: true, durables: [{name: a, type: standard}]}`, "", "")
		w.part()
		w.pub("work", "1", "2", "3")
		w.lose("west")
		w.cut(nil)
		lost, _ := w.lists(ofMain, "work:1[a] work:2[a] work:3[a]")
		document := string(must(admin.New(w.c).GetRealm(w.ctx(), 0)).Document)
		must(w.c.Admin().ApplyRealm(w.ctx(), []byte(replace(t, document, "name: a,", "name: a, subjects: other, message_limit: 2, discard: refuse,")), ""))
		impatient := must(w.connectTo(w.ClientAddr(), client.WithRetry(time.Second)))
		_, err := impatient.Admin().RecoverMessages(w.ctx(), "work", lost)
		if w.check(impatient.Close(w.ctx())); !errors.Is(err, client.ErrStoreFull) {
			t.Errorf("beyond the limit: %v", err)
		}
		w.has("work", "1 2", client.OfDurable("a"))
		w.ack("work", "a", 1)
		w.recovers(lost)
		w.has("work", "2 3", client.OfDurable("a"))
	})
}

func TestAdoptionCountsWhatItDeletes(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		document := listingWork("message_limit: 1, discard: oldest")
		n := start(t, replace(t, document, "name: work", "name: other"))
		c, ctx := clientOf(t, n), n.ctx()
		takeListed(ctx, c) // creates the durable
		for range 3 {
			must(c.Publish(ctx, "jobs", new(message.Message)))
		}
		document = replace(t, document, "durables: [", "durables: [{name: other, type: shared, message_limit: 1, discard: oldest}, ")
		change := must(admin.New(c).PlanRealm(ctx, []byte(document), "")).Changes[0]
		if !change.Destroys || change.Holds.Pending != 2 || !strings.Contains(change.Detail, "with what is pending; message_limit: none -> 1") {
			t.Errorf("%+v", change)
		}
		if _, err := c.Admin().ApplyRealm(ctx, []byte(document), ""); !errors.Is(err, client.ErrWouldDelete) {
			t.Errorf("without the permission: %v", err)
		}
		must(c.Admin().ApplyRealm(ctx, []byte(document), "", client.AllowDelete()))
		n.until("the limit holds", func() bool { return must(c.Admin().Durable(ctx, "jobs", "work")).Pending == 1 })
	})
}
