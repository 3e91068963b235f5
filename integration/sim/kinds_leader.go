package sim

import (
	"cmp"
	"errors"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// A leader's server reads messages outside the turns of the group: for dead letters, replays and
// ordering by key. This file does that as package server/internal/control/upkeep does. Time passes between the turn and
// the reading, so the state may change meanwhile.

func (k *kinds) equip(n *node) {
	n.svc.OnUnread = n.chore(n.readKeys)
	n.svc.OnReplay = n.chore(n.backfill)
	n.svc.OnFailed = n.chore(n.bury)
	n.svc.Patience = func() int64 { return clientTimeout }
	n.svc.Hasty = k.w.opts.Mutant == HastyLapse
	n.svc.Disorderly = k.w.opts.Mutant == PassWithheld
}

// chore returns a function that makes the node run step in turns, until step reports no more work.
func (n *node) chore(step func(now cluster.Now, done func(more bool))) func() {
	running, asked := false, false
	var next func(bool)
	next = func(more bool) {
		if running = more || asked; running {
			asked = false
			n.aside(func() { n.call(func(now cluster.Now) { step(now, next) }) })
		}
	}
	return func() {
		if asked = true; !running {
			next(true)
		}
	}
}

// aside runs f as another goroutine of the process would: soon, and sometimes late.
func (n *node) aside(f func()) {
	most := 2 * ms
	if n.w.fault(0.1) {
		most = 100 * ms
	}
	n.after(1+n.w.draw(most), f)
}

func (n *node) readKeys(_ cluster.Now, done func(bool)) {
	u, ok := n.svc.NextUnread()
	if !ok {
		done(false)
		return
	}
	n.aside(func() {
		keyed, err := stored.Keys(n.log, u)
		if errors.Is(err, cluster.ErrCollected) {
			n.call(func(cluster.Now) { n.svc.Unreadable(u) })
			done(true)
			return
		}
		n.w.judge.Check(err)
		if n.w.opts.Mutant == ForgetKey && len(keyed) > 0 {
			keyed = keyed[1:]
		}
		n.call(func(cluster.Now) { n.svc.Learn(u, keyed) })
		done(true)
	})
}

func (n *node) backfill(_ cluster.Now, done func(bool)) {
	w, list := n.w, n.svc.Replays()
	if n.leads == 0 || len(list) == 0 {
		done(false)
		return
	}
	r := list[w.rng.IntN(len(list))]
	found, next := n.svc.Browse(r.Reading(), 1+w.rng.IntN(16))
	n.aside(func() {
		matcher, err := message.ParseStoredMatcher(cmp.Or(r.Matcher, "{}"))
		w.judge.Check(err)
		if w.opts.Mutant == SkipReplayed && len(found) > 0 {
			found = found[1:]
		}
		c, err := stored.Backfill(n.log, r, matcher, found, next)
		if errors.Is(err, cluster.ErrCollected) {
			done(true)
			return
		}
		w.judge.Check(err)
		n.propose(store.AppendBackfill(nil, c), func(store.Result, error) { done(true) })
	})
}

func (n *node) bury(now cluster.Now, done func(bool)) {
	w := n.w
	f, wait, ok := n.svc.NextFailures(1+w.rng.Uint64N(10), now)
	if !ok {
		if wait > 0 {
			n.after(wait, n.svc.OnFailed)
		}
		done(false)
		return
	}
	if w.opts.Mutant == ExpireHeld {
		n.buryHeld(&f)
	}
	n.aside(func() {
		t, batches, _, err := stored.Letters(n.log, &f)
		if w.judge.Check(err); err != nil {
			return
		}
		if w.opts.Mutant == LoseLetter {
			t.Posts, batches = nil, nil
		}
		n.propose(store.AppendTransact(nil, 0, 0, 0, t, batches...), func(r store.Result, err error) {
			n.call(func(now cluster.Now) {
				if err == nil && r.Code == store.OK {
					n.svc.Buried(f.Durable)
				} else {
					n.svc.Postpone(f.Durable, r.Detail, now)
				}
				done(true)
			})
		})
	})
}
