package dispatch

import "github.com/perdure/perdure/message"

// A client that is lost cannot say which of its messages its program had begun. One of them may
// have crashed the program. So none of them has failed, and all are suspects. A suspect goes on
// trial: a client gets it while it holds nothing else, and gets nothing else until it has settled
// it. If that client is lost, too, the delivery has failed. A message is no suspect any more
// when a client has outlived its delivery, or returns with it. A client with a lease is lost if that
// ends while the client is silent: see subscriber.gone.
//
// Trials are slow. They help only if a failure takes the message out of the way. So a durable with neither a limit on deliveries
// nor a back-off has none, and one with only a back-off begins them at the second loss.
//
// Some programs settle nothing before they have several messages. So the trials end when none has
// begun for Rules.Patience, until the next loss. That time doubles with each loss of a message, so a
// program that crashes late is caught in the end.

// maxDoublings bounds how often the patience doubles.
const maxDoublings = 10

// trials is what a Dispatcher knows of suspects.
type trials struct {
	suspects runs             // ended is how often a message was lost
	running  map[*client]bool // that have a suspect on trial; never ranged over
	blocked  bool             // in the last call of Next, a suspect waited for a subscriber that holds nothing
	until    int64            // when the trials end, in the time of Next; 0 if nothing waits for them
	waived   bool             // they have ended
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
	return last
}

// accuse counts one more loss for ids.
func (t *trials) accuse(first, last message.ID) {
	for first <= last {
		s, ok := t.suspects.find(first)
		switch {
		case ok && s.first <= first:
			s, _ = t.suspects.take(first, last)
		case ok:
			s = span{first: first, last: min(last, s.first-1)}
		default:
			s = span{first: first, last: last}
		}
		s.ended = endedMore(s.ended)
		t.suspects.add(s)
		first = s.last + 1
	}
}

// acquit forgets the suspects among ids.
func (t *trials) acquit(first, last message.ID) { t.suspects.clear(first, last) }

// accused ends the head after its first id if that needs a trial, and returns how long the trial may
// take. Otherwise it ends the head before any id that needs one, and returns 0.
func (d *Dispatcher) accused() (patience int64) {
	t, head := &d.trials, &d.pass.head
	if len(t.suspects.chunks) == 0 || t.waived || d.most == 0 && !d.rules.Backoff {
		return 0
	}
	switch s, ok := t.suspects.find(head.first); {
	case !ok:
	case s.first > head.first:
		head.last = min(head.last, s.first-1)
	case d.most == 0 && s.ended < 2:
		head.last = min(head.last, s.last)
	default:
		head.last = head.first
		return d.rules.Patience << min(s.ended-1, maxDoublings)
	}
	return 0
}

// try hands the head to one of some subscribers for a trial, and reports whether one could take it.
func (d *Dispatcher) try(dst []Delivery, patience int64, among ...[]int32) ([]Delivery, bool) {
	strict := d.most > 0 && patience > d.rules.Patience // it has doubled
	slot, ok := d.idlest(strict, among)
	t, s := &d.trials, &d.subs[slot]
	if !ok {
		if t.blocked = true; t.until == 0 {
			t.until = d.pass.now + patience
		}
		return dst, false
	}
	dst = d.openFor(dst, slot)
	d.handOut(&dst[len(dst)-1], d.pass.head.first)
	s.trial = true
	if t.running == nil {
		t.running = map[*client]bool{}
	}
	t.running[s.client] = true
	t.until = max(t.until, d.pass.now+patience)
	if strict {
		s.client.court, s.client.until = d, t.until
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

// adjourn ends the trials if their time has passed.
func (d *Dispatcher) adjourn(now int64) {
	t := &d.trials
	if t.blocked || len(t.running) > 0 {
		t.waived = t.waived || t.until != 0 && now >= t.until
	}
	for slot := 0; t.waived && len(t.running) > 0; slot++ {
		d.endTrial(&d.subs[slot])
		d.rank(int32(slot))
	}
	t.blocked = false
}
