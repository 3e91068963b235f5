package meter

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Party names the user and the store in whose shares a request counts. An empty name has no share.
type Party struct{ User, Store string }

// nameless has the share of memory of requests without names.
var nameless = Party{Store: "_"}

// A room is an amount of places or of memory that the requests of gateways share.
//
// The claim of a request is what its user or its store has, whichever is more, plus what that user has at that store. A
// request gets no more than makes its claim twice what is free. So one user gets half of a room at one store, and then an
// eighth at a second one. Two such users get a third each, and any number of them leaves room for a newcomer.
type room struct {
	meter    *Meter
	full     error         // the refusal
	patience time.Duration // how long a request waits for room
	memory   bool          // it has bytes, not places
	largest  int64         // that one request counts
	silence  time.Duration // if not 0: how long a caller may stall while only its own user waits for room
	// lends says that one party may use the whole room, because its requests lose nothing if they end early. Then a request
	// with a smaller claim takes the place of one of them.
	lends bool

	sweeping atomic.Bool

	mu struct {
		sync.Mutex
		most, used int64
		tallies    map[tallyKey]*tally
		spare      []*tally // for reuse, so that a request allocates none
		stakes     []*stake // that have something, or wait
		queue      []*stake // that wait, the oldest first
		searches   int      // for a victim
		// least has, for each party in the queue, no more than any of its stakes waits for. Thousands of requests may wait for
		// one user's share. With this, the releases of other users do not look at each of them.
		least map[*tally]int64
	}
}

// tally is what a user, a store or a party has of a room.
type tally struct {
	key         tallyKey
	used        int64
	blocked     int64 // of that, by windows, and by requests that wait for more
	members     int
	user, store *tally // of a party
}

type tallyKey struct {
	Party
	total bool // of the one name that it has
}

// stake is what one request has of a room. Only the request sets room. The lock of that room guards the other fields.
type stake struct {
	request *Request
	room    *room
	party   *tally // nil if the request has lost its place
	n, want int64
	at      int           // in stakes
	granted chan struct{} // nil unless it waits for want
	window  bool          // it is for data that others must load first
	turn    uint64        // of a large delivery, otherwise 0; see passes
	brief   bool          // it waits only for the patience of the room
	giveWay func()        // ends the wait of a request that frees nothing before it has got more; otherwise nil
	since   time.Duration // when it began to wait; a request that asks again at once still waits
	refused time.Duration // when its last wait ended without room, or 0
}

// block says whether the stake waits, with 1, or waits no longer, with -1.
func (s *stake) block(sign int64) {
	if !s.window { // that always counts as blocked
		s.party.owner().blocked += sign * s.n
	}
}

// withinShare reports whether a request may have a claim while so much of a room is free.
func withinShare(claim, free int64) bool { return claim <= 2*free }

// claim returns the claim of a party that has n more.
func (p *tally) claim(n int64) (claim int64) {
	if p.key.Store != "" {
		claim = p.store.used + n
	}
	if p.key.User != "" {
		claim = max(claim, p.user.used+n) + p.used + n
	}
	return claim
}

// owner returns the tally of a party's user, or that of its store if the user is anonymous.
func (p *tally) owner() *tally {
	if p.key.User != "" {
		return p.user
	}
	return p.store
}

// The caller of the methods from here to victim has locked o.mu.

func (o *room) tallyOf(key tallyKey) *tally {
	t := o.mu.tallies[key]
	if t == nil {
		if last := len(o.mu.spare) - 1; last >= 0 {
			t, o.mu.spare = o.mu.spare[last], o.mu.spare[:last]
		} else {
			t = new(tally)
		}
		if t.key, o.mu.tallies[key] = key, t; !key.total {
			t.user, t.store = o.tallyOf(tallyKey{Party{User: key.User}, true}), o.tallyOf(tallyKey{Party{Store: key.Store}, true})
		}
	}
	t.members++
	return t
}

func (o *room) forget(t *tally) {
	if t.members--; t.members > 0 {
		return
	}
	if !t.key.total {
		o.forget(t.user)
		o.forget(t.store)
	}
	delete(o.mu.tallies, t.key)
	delete(o.mu.least, t)
	*t, o.mu.spare = tally{}, append(o.mu.spare, t)
}

func (o *room) join(s *stake, p Party) {
	if s.party == nil {
		s.party, s.at, o.mu.stakes = o.tallyOf(tallyKey{Party: p}), len(o.mu.stakes), append(o.mu.stakes, s)
	}
}

func (o *room) drop(s *stake) {
	if s.party == nil {
		return
	}
	o.set(s, 0)
	o.forget(s.party)
	last := len(o.mu.stakes) - 1
	o.mu.stakes[s.at], o.mu.stakes[last].at = o.mu.stakes[last], s.at
	s.party, o.mu.stakes[last], o.mu.stakes = nil, nil, o.mu.stakes[:last]
}

func (o *room) set(s *stake, n int64) {
	p, more := s.party, n-s.n
	s.n = n
	o.mu.used += more
	p.used += more
	p.store.used += more
	if p.user != p.store { // they are one tally if both have no name
		p.user.used += more
	}
	if s.window {
		p.owner().blocked += more
	}
	if o.memory && more != 0 {
		o.meter.hold(int(more))
	}
}

// fits reports whether a stake may grow to n.
func (o *room) fits(s *stake, n int64) bool {
	more, free := n-s.n, o.mu.most-o.mu.used
	switch {
	case more <= 0:
		return true
	case more > free:
		return false
	case o.lends || withinShare(s.party.claim(more), free-more+1):
		return !o.passes(s)
	}
	// If all requests of a user wait for more memory, one goes beyond the share. Otherwise they would wait for each other.
	owner := s.party.owner()
	running := owner.used - owner.blocked
	if s.granted == nil {
		running -= s.n
	}
	return o.memory && !s.window && running <= o.minor(s) && free-more >= o.mu.most/8 && !o.passes(s)
}

// passes reports whether a large delivery would pass an earlier one that it must not pass. Otherwise a steady flow of 1 MB would keep out
// one of 15 MB for ever. It may pass one that waits for the share of another owner, and a small delivery may pass any. So a few stalled
// workers stop only the large deliveries of their own owner.
func (o *room) passes(s *stake) bool {
	return s.turn != 0 && slices.ContainsFunc(o.mu.queue, func(other *stake) bool {
		if other.granted == nil || other.turn == 0 || other.turn >= s.turn {
			return false
		}
		owner := other.party.owner()
		return owner == s.party.owner() || owner.used <= o.minor(other)
	})
}

// minor returns how much the other requests of a user may have while a stake goes beyond the share.
func (o *room) minor(s *stake) int64 {
	if s.turn == 0 {
		return 0
	}
	return o.mu.most / 8 // small deliveries never all end at once
}

// grant serves the waiting requests that fit now.
func (o *room) grant() {
	if !o.mayGrant() {
		return
	}
	clear(o.mu.least)
	o.mu.queue = slices.DeleteFunc(o.mu.queue, func(s *stake) bool {
		if !o.fits(s, s.want) {
			o.waits(s)
			return false
		}
		o.serve(s)
		return true
	})
}

// serve gives a waiting stake what it wants. The caller removes it from the queue.
func (o *room) serve(s *stake) {
	close(s.granted)
	s.block(-1)
	s.granted, s.refused = nil, 0
	o.set(s, s.want)
}

// waits notes in least that a stake waits.
func (o *room) waits(s *stake) {
	more := s.want - s.n
	least, known := o.mu.least[s.party]
	if !known || more < least {
		o.mu.least[s.party] = more
	}
}

// mayGrant reports false only if no waiting stake fits.
func (o *room) mayGrant() bool {
	free := o.mu.most - o.mu.used
	for p, more := range o.mu.least {
		owner := p.owner()
		mayExceed := o.lends || owner.used-owner.blocked <= o.mu.most/8
		if more <= 0 || more <= free && (mayExceed || withinShare(p.claim(more), free-more+1)) {
			return true
		}
	}
	return false
}

// victim returns the stake that must give its place to s, or nil. That is the one whose caller has kept the server waiting
// longest, unless it claims less than s. A room that lends also ends a request of the party that claims most.
// In a large room it looks at an even sample, because each refused request comes here.
func (o *room) victim(s *stake) (victim *stake, stalled bool) {
	var greediest *stake
	own, most, longest := s.party.claim(0), s.party.claim(1), o.meter.clock()-patience
	step := len(o.mu.stakes)/mostSearched + 1
	o.mu.searches++
	for i := o.mu.searches % step; i < len(o.mu.stakes); i += step {
		other := o.mu.stakes[i]
		claim := other.party.claim(0)
		if other.n == 0 || claim < own {
			continue
		}
		if since, ok := other.request.overdue(longest); ok {
			victim, longest = other, since
		} else if o.lends && claim > most {
			greediest, most = other, claim
		}
	}
	if victim == nil {
		return greediest, false
	}
	return victim, true
}

// take lets a stake grow or shrink to n. If that does not fit, it may wait for the room's patience.
func (o *room) take(ctx context.Context, s *stake, p Party, n int64, wait bool) bool {
	o.mu.Lock()
	o.join(s, p)
	if o.fits(s, n) {
		less := n < s.n
		s.refused = 0
		if o.set(s, n); less {
			o.grant()
		}
		o.mu.Unlock()
		return true
	}
	if !o.memory {
		if victim, stalled := o.victim(s); victim != nil {
			loser := victim.request
			o.drop(victim)
			o.set(s, n)
			o.mu.Unlock()
			loser.losePlace(stalled)
			return true
		}
	}
	if !wait || o.patience == 0 {
		o.mu.Unlock()
		return false
	}
	granted := make(chan struct{})
	s.want, s.granted, o.mu.queue = n, granted, append(o.mu.queue, s)
	if now := o.meter.clock(); !s.retries(now) {
		s.since = now
	}
	s.block(1)
	o.waits(s)
	o.mu.Unlock()
	return o.await(ctx, s, granted)
}

func (o *room) await(ctx context.Context, s *stake, granted chan struct{}) bool {
	o.meter.sweepWhile(&o.sweeping, o.short, func([]*Conn) { o.relieve() })
	timer := time.NewTimer(o.patience)
	defer timer.Stop()
	select {
	case <-granted:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if s.granted == nil {
		return true
	}
	s.block(-1)
	s.refused = o.meter.clock()
	s.granted, o.mu.queue = nil, slices.DeleteFunc(o.mu.queue, func(other *stake) bool { return other == s })
	return false
}

// behindFirst returns the turn behind the large delivery that has waited longest, if that is earlier than the given one.
func (o *room) behindFirst(turn uint64) uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.mu.queue {
		if s.turn != 0 && !s.brief {
			turn = min(turn, s.turn+1)
		}
	}
	return turn
}

// force gives a stake n, whether that fits or not.
func (o *room) force(s *stake, p Party, n int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.join(s, p)
	frees := n < s.n || s.granted != nil
	o.set(s, n)
	if s.granted != nil {
		o.waits(s)
	}
	if frees {
		o.grant()
	}
}

// move lets a stake of memory count for another store of its user. It waits while that store has its share already.
// The memory exists, so the stake never lets go of it.
func (o *room) move(ctx context.Context, s *stake, p Party) bool {
	probe := &stake{request: s.request, room: o}
	defer probe.leave()
	if s.request.held.Load() > 0 && !o.take(ctx, probe, Party{Store: p.Store}, 1, true) {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	n := s.n
	o.drop(s)
	o.join(s, p)
	o.set(s, n)
	return true
}

// leave gives everything back.
func (s *stake) leave() {
	if o := s.room; o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.drop(s)
		o.grant()
		s.room, s.refused = nil, 0
	}
}

func (o *room) use() (used, most int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.used, o.mu.most
}

func (o *room) short() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.mu.queue) > 0
}
