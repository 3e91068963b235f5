package chaos

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// jobBook records the jobs of the workload queues.
type jobBook struct {
	near, far *ledger
	changes   atomic.Int64              // of matchers
	probes    *guarded[map[string]bool] // by body: whether the matcher of its durable has certainly wanted it, or certainly not
}

func newJobBook(r *run) *jobBook {
	return &jobBook{near: r.ledger("queues"), far: r.ledger("queues-far"), probes: guard(map[string]bool{})}
}

// probeKind is the kind of job that only one matcher of a durable wants.
func probeKind(durable string, n int64) string { return fmt.Sprint(durable, "-", n) }

func matcherOf(durable string, n int64) string {
	return fmt.Sprintf(`{"kind":["long","short",%q]}`, probeKind(durable, n))
}

// changeOwn keeps changing the matcher of the dynamic durable.
func (q *jobBook) changeOwn(l *life) (err error) {
	for before := int64(0); err == nil && l.every(time.Second); {
		n := q.changes.Add(1)
		if _, err = l.c.ChangeDurable(l.ctx, "queues", "own", client.Match(matcherOf("own", n))); err == nil {
			err = q.probe(l.ctx, l.c, "own", before, n)
		}
		if before = n; err == nil {
			l.step()
		}
		err = l.endure(except(err, client.ErrSuspended, client.ErrStoreFull))
	}
	return err
}

// rematch gives the listed durable of the workload queues another matcher.
var rematch = fault{name: "rematch", kind: operation, early: true, do: func(u *turn) error {
	q := u.jobs
	if q == nil {
		return errNotNow
	}
	n, ctx := q.changes.Add(1), u.call()
	u.say("to %s", matcherOf("work", n))
	err := editRealm(ctx, u.admin, func(def *realm.Realm) error {
		_, s := def.Store("queues")
		s.Durables[slices.IndexFunc(s.Durables, func(d realm.Durable) bool { return d.Name == "work" })].Matcher = matcherOf("work", n)
		return nil
	})
	for err == nil && !hasMatcher(ctx, u.cast.auditor, "work", n) { // the cluster adopts the definition later
		sleep(ctx, beat)
		err = ctx.Err()
	}
	if err != nil {
		return err
	}
	return q.probe(ctx, u.cast.auditor, "work", 0, n)
}}

func hasMatcher(ctx context.Context, c *client.Client, durable string, n int64) bool {
	d, err := c.Admin().Durable(ctx, "queues", durable)
	return err == nil && strings.Contains(d.Matcher, fmt.Sprintf("%q", probeKind(durable, n)))
}

// probe publishes a job for matcher n of a durable, and one for an earlier matcher. They count if the durable still has
// matcher n afterwards. Otherwise a change with an unknown outcome may have come late.
func (q *jobBook) probe(ctx context.Context, c *client.Client, durable string, earlier, n int64) error {
	var batch []*message.Message
	for i, kind := range []string{probeKind(durable, earlier), probeKind(durable, n)} {
		batch = append(batch, q.near.beginAs(fmt.Sprint("probe.", n), i, kind+" 0").SetString("kind", kind))
	}
	_, err := c.Tx().Publish(q.near.store, batch...).Commit(ctx)
	counts := err == nil && hasMatcher(ctx, c, durable, n)
	for i, m := range batch {
		if _ = q.near.end(m, 0, err); counts { // it returns err
			q.probes.with(func(probes map[string]bool) { probes[string(m.Body)] = i == 1 })
		}
	}
	if counts {
		q.near.run.count("queues: matchers of " + durable)
	}
	return err
}

// places says where the jobs of one durable are, by body: pending, done, or the reason of a letter.
type places map[string][]string

// audit reads the stores in the order in which jobs move.
func (q *jobBook) audit(a *audit) {
	all := map[string]places{"work": {}, "own": {}}
	for durable, p := range all {
		for _, m := range a.browse("queues", client.OfDurable(durable)) {
			p[m.body] = append(p[m.body], "pending")
		}
	}
	for _, m := range a.browse("queues-done") {
		all[m.key][m.body] = append(all[m.key][m.body], "done")
	}
	for letter, err := range a.c.Admin().DeadLetters(a.ctx, "queues-dead", client.Letters{Content: true}) {
		if a.err = cmp.Or(a.err, err); err != nil {
			return
		}
		p, body := all[letter.Durable], string(letter.Message.Body)
		if a.restored && slices.Equal(p[body], []string{"pending"}) {
			p[body] = nil // the leader may have moved the job meanwhile
		}
		if p[body] = append(p[body], letter.Reason); !a.restored {
			a.count("queues: letters " + letter.Reason)
		}
	}
	for durable, p := range all {
		q.judge(a, durable, p)
	}
	q.auditShelf(a)
	d, err := a.c.Admin().Durable(a.ctx, "queues", "own")
	want := ownRules
	want.Priority, want.MessageLimit = "priority", 20
	if a.err = cmp.Or(a.err, err); err == nil {
		if d.Rules.Discard = ""; d.Rules.String() != want.String() {
			a.violate(rulesStay, "durable own has the rules %v, want %v", d.Rules, want)
		}
	}
}

// judge compares the places of the jobs of a durable with the ledgers. In a restored backup, the link may still have jobs.
func (q *jobBook) judge(a *audit, durable string, p places) {
	for _, body := range slices.Sorted(maps.Keys(p)) {
		kind, g := keyOf(body), q.near
		if kind == "far" {
			g = q.far
		}
		g.saw(0, []byte(body))
		wanted, probed := q.probes.value[body]
		switch place := p[body][0]; {
		case len(p[body]) > 1:
			a.violate(doneOrDead, "job %q of durable %s is %v", body, durable, p[body])
		case probed && !wanted, strings.Contains(kind, "-") && !strings.HasPrefix(kind, durable):
			a.violate(matcherHolds, "durable %s has got %q", durable, body)
		case place != "pending" && place != "done" && place != message.ReasonDiscarded && (place != message.ReasonExpired || kind != "short"):
			a.violate(letterSaysWhy, "job %q of durable %s is a letter with the reason %q", body, durable, place)
		}
	}
	confirmed := q.near.confirmed(a.before)
	if !a.restored {
		confirmed = append(confirmed, q.far.confirmed(a.before)...)
	}
	if text := lacking(confirmed, func(w write) bool {
		kind := keyOf(w.body)
		return p[w.body] != nil || strings.Contains(kind, "-") && !(q.probes.value[w.body] && strings.HasPrefix(kind, durable))
	}); text != "" {
		a.violate(noLoss, "durable %s of store queues, its results and its letters lack %s", durable, text)
	}
}

// auditShelf checks that the durable without workers has each job in its level, and hands out the most urgent ones.
func (q *jobBook) auditShelf(a *audit) {
	var list []stored
	var got, want []uint64
	err := a.await(func(ctx context.Context) (err error) { // a restored link may still bring jobs
		if list, err = browse(ctx, a.c, "queues", client.OfDurable("shelf")); err != nil {
			return err
		}
		d, err := a.c.Admin().Durable(ctx, "queues", "shelf")
		if err != nil {
			return err
		}
		if d.Pending != uint64(len(list)) {
			return fmt.Errorf("durable shelf has %d jobs, and a browser sees %d", d.Pending, len(list))
		}
		got, want = d.Levels, make([]uint64, levels)
		return nil
	})
	if a.err = cmp.Or(a.err, err); a.err != nil {
		return
	}
	for _, m := range list {
		if want[levelOf(m.body)]++; keyOf(m.body) == "far" && !a.restored {
			a.count("queues: jobs through the link")
		}
	}
	if !slices.Equal(got, want) {
		a.violate(urgentFirst, "the levels of durable shelf have %v jobs, want %v", got, want)
	}
	if len(list) == 0 {
		return
	}
	taken, err := a.c.Take(a.ctx, "queues", "shelf", client.TakeOptions{Max: 50, Wait: 30 * time.Second, Lease: time.Minute})
	a.err = cmp.Or(a.err, err)
	judgeShelf(a, list, storedOf(taken))
}

// judgeShelf checks that a take has passed none of the jobs that were there before it.
func judgeShelf(a *audit, before, taken []stored) {
	judgeTake(a.run, "shelf", taken)
	for _, m := range before {
		if !slices.ContainsFunc(taken, func(t stored) bool { return t.id == m.id }) && (len(taken) == 0 || byUrgency(m, taken[len(taken)-1]) < 0) {
			a.violate(urgentFirst, "a take from durable shelf passes %v, and has %v", m, taken)
			return
		}
	}
}
