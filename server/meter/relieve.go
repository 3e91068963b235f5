package meter

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// relieve makes room for the waiting requests. It ends those whose callers have kept the server waiting longest.
func (o *room) relieve() {
	var all []debtor
	var wanted int64
	o.mu.Lock()
	now := o.meter.clock()
	o.grant() // a stake that has grown, or has stopped waiting, may let a large delivery pass
	o.passStalled(now)
	o.breakDeadlock()
	least := map[*tally]int64{} // the smallest claim that waits, by user
	for _, s := range o.mu.queue {
		wanted += s.want - s.n
		user := s.party.user // all anonymous callers are one user
		claim, known := least[user]
		if !known || s.party.claim(0) < claim {
			least[user] = s.party.claim(0)
		}
	}
	for _, s := range o.mu.stakes {
		since, ok := s.request.overdue(now - patience)
		if ok && s.n > 0 && o.givesWay(s, now-since, least) {
			all = append(all, s.request.debtor(since, int(s.n)))
		}
	}
	o.mu.Unlock()
	if ended := endOldest(all, wanted); len(ended) > 0 {
		o.meter.logger.Warn("ended requests: others wait for room, and their callers have not read the answers, or not finished the requests, for the longest time",
			"requests", len(ended), "address", ended[0].address())
	}
}

// givesWay reports whether a stake that has stalled for a time must end for one that waits. It never ends for one that claims more.
func (o *room) givesWay(s *stake, stalled time.Duration, least map[*tally]int64) bool {
	for user, claim := range least {
		if s.party.claim(0) >= claim && (user != s.party.user || stalled >= o.silence) {
			return true
		}
	}
	return false
}

// passStalled serves the small requests of an owner whose share is held by consumers that do not read. Otherwise a few workers with long jobs
// would stop all other consumers of their user. It uses the room beyond the share, one request of an owner at a time, and leaves a quarter
// to other owners: the request may be for a stalled consumer too. The caller has locked o.mu.
//
// For example, 20 workers leave jobs of 2 MB unread. A consumer of another queue still gets its 300 KB, and a further job waits.
func (o *room) passStalled(now time.Duration) {
	if o.silence == 0 {
		return // this room ends those that stall
	}
	minor := o.mu.most / 8
	stalled := map[*tally]int64{}
	for _, s := range o.mu.stakes {
		if _, ok := s.request.overdue(now - patience); ok {
			stalled[s.party.owner()] += s.n
		}
	}
	o.mu.queue = slices.DeleteFunc(o.mu.queue, func(s *stake) bool {
		owner, more, free := s.party.owner(), s.want-s.n, o.mu.most-o.mu.used
		heldUp := stalled[owner] > minor && owner.used-stalled[owner] <= minor
		small := more <= free/8 && free-2*more >= o.mu.most/4
		if heldUp && small {
			o.serve(s)
			delete(stalled, owner)
		}
		return s.granted == nil
	})
}

// breakDeadlock lets one request give way if several wait for memory that only they could free. That is the one which holds least.
// The caller has locked o.mu.
//
// For example, four transactions have 14 MB each of a room of 64 MiB, and each needs more before it can commit.
func (o *room) breakDeadlock() {
	var stuck []*stake
	free := o.mu.most // when all others have finished
	for _, s := range o.mu.queue {
		if s.giveWay != nil && s.n > 0 {
			stuck, free = append(stuck, s), free-s.n
		}
	}
	willFit := func(s *stake) bool { return free-(s.want-s.n) >= o.mu.most/8 } // beyond the share; see fits
	if len(stuck) < 2 || slices.ContainsFunc(stuck, willFit) {
		return
	}
	slices.MinFunc(stuck, func(a, b *stake) int { return cmp.Compare(a.n, b.n) }).giveWay()
}

// retries reports whether the last wait of a stake has just ended without room.
func (s *stake) retries(now time.Duration) bool { return s.refused != 0 && now-s.refused < patience }

// LongWait is how long a call waits for memory before the status shows it.
const LongWait = 5 * time.Second

// Wait describes the calls of a party that have waited for memory for at least [LongWait].
type Wait struct {
	Party
	Calls   int
	Longest time.Duration
}

// LongWaits returns the parties that have such calls, by name.
func (m *Meter) LongWaits() []Wait {
	byParty := map[Party]Wait{}
	for _, k := range memoryKinds {
		m.rooms.bytes[k].addLongWaits(byParty)
	}
	return slices.SortedFunc(maps.Values(byParty), func(a, b Wait) int { return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Store, b.Store)) })
}

func (o *room) addLongWaits(to map[Party]Wait) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.meter.clock()
	for _, s := range o.mu.stakes {
		waits := s.granted != nil || s.retries(now)
		if waits && now-s.since >= LongWait {
			p := s.party.key.Party
			if p == nameless {
				p = Party{}
			}
			to[p] = Wait{p, to[p].Calls + 1, max(to[p].Longest, now-s.since)}
		}
	}
}
