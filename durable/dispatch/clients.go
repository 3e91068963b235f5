package dispatch

// One program may hold messages through many subscribers and leases, of several durables. When it crashes, any of these messages may
// be the cause. So the rules of suspects.go count the messages of a whole client.
//
// The first trial of a suspect holds back only its own durable. Most suspects are healthy, and their handlers may need the other
// durables. After a further loss the trial is strict: the client must hold nothing at all. That matters only if deliveries have a limit.
// The strict trials of all durables together hold a client back once, for Rules.Patience. If it then gets other messages and is lost,
// the trial is undecided, and no delivery has failed.
//
// No Dispatcher calls another one. It looks again after a short time instead, while it waits for a client.

// recheckStep is that time, in ns.
const recheckStep = 20_000_000

// Clients has the clients of the Dispatchers of one leader. The zero value is ready.
type Clients struct {
	byID map[uint64]*client // never ranged over
}

// client is what subscribers, takes and leases have in common. Each has one of its own until Belong is called.
type client struct {
	of    *Clients // nil if it has no id
	id    uint64
	slots int
	takes int    // that wait, and streams for takes
	held  uint64 // messages
	heard int64  // when it last took or settled something, in the clock of Next
	lost  bool   // it was lost with messages, and has not taken or settled anything since
	vague bool   // an earlier leader gave it its lease, and knew which other ones it has

	// Until a time, only this Dispatcher gives the client a message, for a strict trial.
	court *Dispatcher
	until int64
	freed int64 // from then on, no trial holds it back; 0 before its first strict one
}

// Belong says that a subscriber or take belongs to a client; 0 is unknown. Call it before the subscriber holds anything.
func (d *Dispatcher) Belong(sub uint64, all *Clients, id uint64) {
	slot, ok := d.slots[sub]
	if !ok || id == 0 {
		return
	}
	s := &d.subs[slot]
	s.client = all.join(id, s.client)
}

// Attend notes that a client has a stream for takes, so it is alive until the caller calls end.
func (all *Clients) Attend(id uint64) (end func()) {
	s := subscriber{take: true, client: &client{slots: 1, takes: 1}}
	if id != 0 {
		s.client = all.join(id, s.client)
	}
	return s.leave
}

// join returns the client with an id, and adds what a new subscriber has counted in own.
func (all *Clients) join(id uint64, own *client) *client {
	if c := all.byID[id]; c != nil {
		c.slots, c.takes = c.slots+1, c.takes+own.takes
		return c
	}
	if all.byID == nil {
		all.byID = map[uint64]*client{}
	}
	own.of, own.id, all.byID[id] = all, id, own
	return own
}

// Hear notes that the client of a take or lease has called, so it is alive. now is as in Next.
func (d *Dispatcher) Hear(sub uint64, now int64) {
	if slot, ok := d.slots[sub]; ok {
		d.subs[slot].client.heard, d.subs[slot].client.lost = now, false
	}
}

// Close takes the subscribers and leases of a Dispatcher from their clients. It hands out nothing afterwards.
func (d *Dispatcher) Close() {
	for slot := range d.subs {
		if s := &d.subs[slot]; s.attached {
			d.endTrial(s)
			s.leave()
		}
	}
}

// leave takes a subscriber from its client.
func (s *subscriber) leave() {
	c := s.client
	if c.held -= s.held; s.take && !s.lease {
		c.takes--
	}
	if c.slots--; c.slots > 0 {
		s.client = new(client)
		return
	}
	if c.of != nil && c.of.byID[c.id] == c {
		delete(c.of.byID, c.id)
	}
	*c = client{} // for the next subscriber in this slot
}

// gone reports whether the client of a lease has probably ended: it has no stream or waiting take, and was silent for half the time of the lease.
func (s *subscriber) gone(now int64) bool {
	return s.client.takes == 0 && now-s.client.heard >= s.term/2
}

// barred reports whether a trial keeps a client from getting messages of this Dispatcher.
func (d *Dispatcher) barred(c *client) bool {
	return d.pass.now < c.until && c.court != d || c == d.trials.next || len(d.trials.running) > 0 && d.trials.running[c]
}

// holdBack keeps the messages of other durables from a client, at most until a time.
func (d *Dispatcher) holdBack(c *client, until int64) {
	if c.freed == 0 {
		c.freed = d.pass.now + d.rules.Patience
	}
	c.court, c.until = d, min(until, c.freed)
}

// mayHoldBack reports whether a trial of a client can still be strict.
func (d *Dispatcher) mayHoldBack(c *client) bool { return c.freed == 0 || d.pass.now < c.freed }

// bench sets a subscriber aside while its client is barred.
func (d *Dispatcher) bench(slot int32) {
	d.subs[slot].benched = true
	d.benched = append(d.benched, slot)
	d.rank(slot)
}

// unbench lets those subscribers have messages again whose clients are not barred any more.
func (d *Dispatcher) unbench() {
	kept := d.benched[:0]
	for _, slot := range d.benched {
		switch s := &d.subs[slot]; {
		case !s.benched || !s.attached: // it has left since
		case d.barred(s.client):
			kept = append(kept, slot)
		default:
			s.benched = false
			d.rank(slot)
		}
	}
	d.benched = kept
}

// idlest returns one of some subscribers that has credit, and whose client is idle enough for a trial. If a strict trial finds none,
// it keeps further messages of other durables from one client, so that this client becomes idle.
func (d *Dispatcher) idlest(strict bool, among [][]int32) (slot int32, ok bool) {
	holdsHere := map[*client]bool{}
	for i := range d.subs {
		if s := &d.subs[i]; s.held > 0 {
			holdsHere[s.client] = true
		}
	}
	var busy *client
	for _, list := range among {
		for _, slot := range list {
			s := &d.subs[slot]
			alone := strict && d.mayHoldBack(s.client)
			switch {
			case !s.open(), s.lacksRoom():
			case d.barred(s.client):
				d.recheck = d.pass.now + recheckStep
			case s.client.held == 0, !alone && !holdsHere[s.client]:
				return slot, true
			case alone && (busy == nil || s.client.held < busy.held):
				busy = s.client
			}
		}
	}
	if busy != nil && busy.slots > 1 {
		d.holdBack(busy, d.pass.now+4*recheckStep)
		d.recheck = d.pass.now + recheckStep
	}
	return 0, false
}
