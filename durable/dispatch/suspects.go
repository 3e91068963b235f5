package dispatch

import "github.com/perdure/perdure/message"

// A client that is lost cannot say which of its messages its program had begun. One of them may
// have crashed the program. So none of them has failed, and all are suspects. A suspect goes on
// trial: a client gets it while it holds nothing else, and gets nothing else until it has settled
// it. If that client is lost, too, the delivery has failed. A message is no suspect any more
// when a client has outlived its delivery, or returns with it. A client with a lease is lost if that
// ends while the client is silent: see subscriber.gone.
//
// Trials are slow, and most losses are deployments. So trials begin at the second loss of a message. They help only if a failure
// takes the message out of the way, so a durable with neither a limit on deliveries nor a back-off has none. One client
// does the trials while the others continue: see remand.go.
//
// Some programs settle nothing before they have several messages, or only once in a while. So all trials together take at most
// Rules.Patience, until the next loss. That time doubles with each further loss of a message, so a program that crashes late
// is caught in the end. No trial catches a program that lives beyond the longest one, so the count then begins again.

// firstTried is the loss of a message after which it goes on trial.
const firstTried = 2

// maxDoublings bounds how often the patience doubles.
const maxDoublings = 10

// trials is what a Dispatcher knows of suspects.
type trials struct {
	suspects runs             // ended is how often a message was lost since a client has outlived it
	losses   runs             // the same without that limit; see Losses
	running  map[*client]bool // that have a suspect on trial; never ranged over
	next     *client          // in this call of Next: it gets nothing, so that it becomes idle for a trial
	blocked  bool             // in this call of Next, a suspect waits for a subscriber that holds nothing

	allowed  int64 // how long the trials since the last loss may take
	spent    int64 // how long they have taken, up to the last call of Next
	until    int64 // when they end, in the time of Next; 0 while no suspect is on trial or waits for one
	waived   bool  // they have ended
	forgetAt int64 // when the holders have outlived the longest trial; 0 unless the trials have ended
}

// Guilty reports whether a subscriber that is lost holds the only message of its client, which then counts as the
// cause. If the subscriber did not crash for certain, that message must have been a suspect before.
func (d *Dispatcher) Guilty(sub uint64, crashed bool) bool {
	slot, ok := d.slots[sub]
	if !ok || d.subs[slot].client.several() {
		return false
	}
	id := d.Sole(sub)
	return id != 0 && (crashed || d.trials.suspects.has(id))
}

// several reports whether a client that is lost has had several messages. Its subscribers and leases end one by one, and the
// others may get further messages meanwhile. So it remembers the loss.
func (c *client) several() bool {
	earlier := c.lost
	c.lost = true
	return earlier || c.held > 1
}

// Sole returns the message of a subscriber that holds exactly one, and otherwise 0.
func (d *Dispatcher) Sole(sub uint64) (id message.ID) {
	if slot, ok := d.slots[sub]; ok && d.subs[slot].held == 1 {
		d.eachHeld(slot, func(c span) {
			id = c.first
			d.addClaim(c)
		})
	}
	return id
}

// Suspect takes back the messages of a subscriber that is lost, without a failed delivery. It returns
// the highest of them, or 0. The caller records that they may have been delivered.
func (d *Dispatcher) Suspect(sub uint64) (last message.ID) {
	slot, ok := d.slots[sub]
	if !ok {
		return 0
	}
	d.eachHeld(slot, func(c span) {
		d.setFree(c)
		d.trials.accuse(c.first, c.last)
		last = c.last
	})
	if last != 0 {
		d.renewTrials()
	}
	return last
}

// Losses returns how often this Dispatcher has lost the holder of a message without a failed delivery.
func (d *Dispatcher) Losses(id message.ID) uint32 {
	if s, ok := d.trials.losses.find(id); ok && s.first <= id {
		return uint32(s.ended)
	}
	return 0
}

// Suspects returns how many messages are on trial, or wait for one. It is 0 while the time of the trials does not run.
func (d *Dispatcher) Suspects() (n uint64) {
	if d.trials.until == 0 {
		return 0
	}
	for s, ok := d.trials.suspects.find(0); ok; s, ok = d.trials.suspects.find(s.last + 1) {
		if s.ended >= firstTried {
			n += s.size()
		}
	}
	return n
}

// renewTrials gives the trials their whole time again, because a client was lost.
func (d *Dispatcher) renewTrials() {
	t := &d.trials
	t.spent, t.until, t.waived = 0, 0, false
	if len(t.running) == 0 {
		t.allowed = 0
	}
	d.summonAll()
}

// accuse counts one more loss for ids.
func (t *trials) accuse(first, last message.ID) {
	countLoss(&t.suspects, first, last)
	countLoss(&t.losses, first, last)
}

// countLoss adds 1 to the field ended of ids.
func countLoss(counts *runs, first, last message.ID) {
	for first <= last {
		s, ok := counts.find(first)
		switch {
		case ok && s.first <= first:
			s, _ = counts.take(first, last)
		case ok:
			s = span{first: first, last: min(last, s.first-1)}
		default:
			s = span{first: first, last: last}
		}
		s.ended = endedMore(s.ended)
		counts.add(s)
		first = s.last + 1
	}
}

// acquit forgets the suspects among ids.
func (t *trials) acquit(first, last message.ID) { t.suspects.clear(first, last) }

// accused shortens the head, so that either all its ids need a trial or none does. It returns how long the trials may take, or 0.
func (d *Dispatcher) accused() (patience int64) {
	t, head := &d.trials, &d.pass.head
	if len(t.suspects.chunks) == 0 || t.waived || d.most == 0 && !d.rules.Backoff {
		return 0
	}
	switch s, ok := t.suspects.find(head.first); {
	case !ok:
	case s.first > head.first:
		head.last = min(head.last, s.first-1)
	case s.ended < firstTried:
		head.last = min(head.last, s.last)
	default:
		head.last = min(head.last, s.last)
		return d.rules.Patience << min(s.ended-firstTried, maxDoublings)
	}
	return 0
}

// try hands the first id of the head to one of some subscribers for a trial, and reports whether one could take it.
func (d *Dispatcher) try(dst []Delivery, patience int64, among ...[]int32) ([]Delivery, bool) {
	strict := d.most > 0 && patience > d.rules.Patience // it has doubled
	slot, ok := d.idlest(strict, among)
	t, s := &d.trials, &d.subs[slot]
	t.allowed = max(t.allowed, patience)
	if !ok {
		t.blocked = true
		return dst, false
	}
	dst = d.openFor(dst, slot)
	d.handOut(&dst[len(dst)-1], d.pass.head.first)
	s.trial = true
	if t.running == nil {
		t.running = map[*client]bool{}
	}
	t.running[s.client] = true
	if strict {
		d.holdBack(s.client, d.pass.now+t.allowed-t.spent)
	}
	d.closeDelivery(dst)
	return dst, true
}

// endTrial lets a subscriber have other messages again.
func (d *Dispatcher) endTrial(s *subscriber) {
	if s.trial {
		s.trial = false
		if delete(d.trials.running, s.client); s.client.court == d {
			s.client.until = 0
		}
	}
}

// adjourn begins a call of Next. It ends the trials if their time has passed, and otherwise prepares the next one.
func (d *Dispatcher) adjourn(now int64) {
	t := &d.trials
	t.blocked, t.next = false, nil
	outlived := t.forgetAt != 0 && now >= t.forgetAt // in a quiet durable, this call follows the next loss
	if outlived {
		t.acquit(0, lastID)
	}
	if outlived || !t.waived {
		t.forgetAt = 0
	}
	if t.until == 0 {
		return
	}
	t.spent, t.waived = t.allowed-(t.until-now), now >= t.until
	switch {
	case t.waived:
		t.forgetAt = now + d.rules.Patience<<maxDoublings
		d.summonAll()
		for slot := 0; len(t.running) > 0; slot++ {
			d.endTrial(&d.subs[slot])
			d.rank(int32(slot))
		}
	case len(t.running) == 0:
		d.summon()
	}
}

// timeTrials ends a call of Next. The time of the trials runs only while a suspect is on trial, or waits for one.
func (d *Dispatcher) timeTrials(now int64) {
	t := &d.trials
	t.until = 0
	if t.blocked || len(t.running) > 0 || d.total[remanded] > 0 {
		t.until = now + t.allowed - t.spent
	}
}
