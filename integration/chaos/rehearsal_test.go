package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/realm"
)

// An ordinary run leaves it to chance which faults occur, and passes without those that never were possible. A run with
// -rehearsal must have each fault three times. So its decks deal the rarest fault first, and it prepares the realm for
// faults that need a certain state. For example, power-loss-of-all is possible only while all stores have the class sync.

const (
	leastTimes    = 3                // that each fault must occur
	fullRehearsal = 90 * time.Minute // a shorter run only reports the faults that were too rare
	alonePerRound = 4                // with one, the storms would leave these faults too little time
	longStorm     = 35 * time.Second // a usual storm has time for only one or two of the operator's faults
	overtime      = 30 * time.Minute // for the faults that are still too rare at the end
)

// occurred returns how often a fault has taken effect.
func (r *run) occurred(f fault) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.counts[f.name] + r.mu.counts[f.name+rightlyRefused]
}

// rarestFirst returns the faults of a deck. Those that have occurred often enough come last, in a random order.
// A failure counts as a part of an occurrence, so that a fault which always fails does not keep the others waiting.
func (d *deck) rarestFirst() []fault {
	const failuresPerOccurrence = 3
	rank := map[string]int{}
	for _, f := range d.all {
		d.mu.Lock()
		failures := d.mu.counts[f.name+hasFailed]
		d.mu.Unlock()
		rank[f.name] = min(failuresPerOccurrence*d.occurred(f)+failures, failuresPerOccurrence*leastTimes-1)
		if d.occurred(f) >= leastTimes || failures >= failuresPerOccurrence*leastTimes {
			rank[f.name] = failuresPerOccurrence * leastTimes
		}
	}
	list := shuffled(d.rng, d.all)
	slices.SortStableFunc(list, func(a, b fault) int { return cmp.Compare(rank[a.name], rank[b.name]) })
	return list
}

// owes reports whether a rehearsal still needs one of these faults.
func (r *run) owes(some ...fault) bool {
	return r.rehearsal && slices.ContainsFunc(r.faults, func(f fault) bool {
		return r.occurred(f) < leastTimes && slices.ContainsFunc(some, func(s fault) bool { return s.name == f.name })
	})
}

// hasTime reports whether another round begins. A full rehearsal continues for the faults that it still needs.
func (r *run) hasTime(passed, total time.Duration) bool {
	inRounds := slices.DeleteFunc(slices.Clone(r.faults), func(f fault) bool { return f.kind == last })
	return passed < total || total >= fullRehearsal && passed < total+overtime && r.owes(inRounds...)
}

// operate lets the operator work while only clients fail. Among crashes, half of the slow commands fail, and so do not count.
// It reports whether the realm works.
func (r *run) operate(round int, length time.Duration, rng *rand.Rand) bool {
	sources := []*deck{r.deck(operation, fmt.Sprint("operator ", round)), r.deck(ofClients, fmt.Sprint("clients ", round))}
	r.prepare(rng)
	r.note("only faults of the operator and of clients follow")
	r.storm(slices.DeleteFunc(sources, func(d *deck) bool { return len(d.all) == 0 }), length, 1)
	return r.recovers()
}

// few limits the workloads whose stores change their class at once. Eight servers on two cores need two minutes to copy all stores.
func (r *run) few(moving []workload) []workload {
	if r.rehearsal {
		return moving[:min(len(moving), mostMoving)]
	}
	return moving
}

// strengthen gives all stores the class of the run, and keeps the next storm from weakening it. It reports whether the realm works.
func (r *run) strengthen(round int) bool {
	u := &turn{run: r, name: "strengthen", rng: r.rng(fmt.Sprint("strengthen ", round))}
	defer u.finish()
	err := u.gather()
	if !r.recovers() {
		return false
	}
	if err != nil {
		u.say("failed: %v", err)
	} else {
		r.hazards.weakest = r.home()
	}
	return true
}

// finishRehearsal examines the spared server, and lets the faults happen that may lose confirmed writes.
func (r *run) finishRehearsal() {
	if r.givesUp() {
		return
	}
	leak := r.examineSpared()
	r.spared = nil
	for _, f := range []fault{lostSiteTail, lostTail} { // the second one ends the standby site
		for try := 0; try < 2*leastTimes && r.owes(f) && !r.givesUp(); try++ {
			u := &turn{run: r, name: f.name, storm: r.ctx, rng: r.rng(fmt.Sprint(f.name, try))}
			if err := u.emptyTailStores(); err != nil {
				r.violate(clientsContinue, "before %s: %v", f.name, err)
				break
			}
			u.happen(f)
		}
	}
	if leak != nil { // only now, because a violation ends the faults
		r.violate(noLeak, "%v", leak)
	}
}

// emptyTailStores lets a last fault begin with empty stores and ledgers. The audit before it has judged their content.
func (u *turn) emptyTailStores() error {
	if err := u.healed(); err != nil {
		return err
	}
	u.witness = u.ledger(u.witness.store)
	return u.await(func(ctx context.Context) (err error) {
		for _, s := range append([]store{{name: u.witness.store}, consumedStore}, tailStores...) {
			left, unread := browse(ctx, u.cast.auditor, s.name)
			err = errors.Join(err, unread)
			if len(left) > 0 {
				err = errors.Join(err, fmt.Errorf("store %s has %d messages", s.name, len(left)), failure(u.admin.PurgeStore(ctx, s.name, 0)))
			}
		}
		return err
	})
}

// leaveSites takes the standby site from the clusters for the rest of the run. The actors must have ended.
func (u *turn) leaveSites() error {
	if u.sites == "" {
		return nil
	}
	home := u.site(east)
	if err := errors.Join(u.setStandby("async"), u.activate(home, home)); err != nil {
		return err
	}
	if err := u.await(func(ctx context.Context) error {
		return editRealm(ctx, u.admin, func(def *realm.Realm) error {
			for i := range def.Clusters {
				c := &def.Clusters[i]
				c.Sites, c.Standby, c.StandbyLog = nil, 0, 0
				c.Services = slices.DeleteFunc(c.Services, func(s realm.Service) bool { return def.SiteOf(s.Server) != east })
			}
			return nil
		})
	}); err != nil {
		return err
	}
	u.sites = ""
	return u.healed()
}

// checkOccurrences reports the faults that were too rare.
func (r *run) checkOccurrences() {
	var rare []string
	for _, f := range r.faults {
		if r.owes(f) {
			rare = append(rare, fmt.Sprintf("%s %d", f.name, r.occurred(f)))
		}
	}
	r.t.Logf("the rehearsal has %d of %d workloads, and %d of %d faults", len(r.workloads), len(workloads), len(r.faults), len(faults))
	text := fmt.Sprintf("these faults have occurred fewer than %d times: %s", leastTimes, strings.Join(rare, ", "))
	switch {
	case len(rare) == 0:
		r.t.Logf("each of its faults has occurred at least %d times", leastTimes)
	case r.time < fullRehearsal || r.givesUp():
		r.t.Log(text)
	default:
		r.violate(everyFault, "%s", text)
	}
}
