package dispatch

// Suspects are returned messages, so they come before all new ones. While they wait for their trials, they must not stop the
// healthy clients. So Next remands them: it sets them aside, and serves the other clients from behind them.
//
// Invariant: at most one client waits for the trials of a durable, apart from those of groups. A suspect is remanded only if
// another client can take a message. So a lone client gets all messages in order.
//
// Example: 1 to 3 are suspects, and the clients A and B have credit. A gets 1, B gets 4 and the later ones, and 2 and 3 are
// remanded. A gets 2 when it has settled 1.

// tryHead begins the trial of the first id of the head, or remands the head. It reports whether Next can continue.
func (d *Dispatcher) tryHead(dst []Delivery, patience int64) ([]Delivery, bool) {
	t, head := &d.trials, &d.pass.head
	if len(t.running) == 0 && t.next == nil {
		var began bool
		dst, began = d.try(dst, patience, d.ready, d.tight)
		if began {
			return dst, true
		}
		t.next = d.leastBusy()
	}
	if _, ok := d.pick(d.pass.size); !ok {
		return dst, false
	}
	c := span{first: head.first, last: head.last, ended: head.ended, state: remanded}
	d.takeHead(c.last)
	d.addClaim(c)
	return dst, true
}

// leastBusy returns the client that would get the next message, or nil.
func (d *Dispatcher) leastBusy() *client {
	if slot, ok := d.pick(d.pass.size); ok {
		return d.subs[slot].client
	}
	return nil
}

// summon makes the first run of remanded ids available again, and reports whether there was one.
func (d *Dispatcher) summon() bool {
	if d.total[remanded] == 0 {
		return false
	}
	c, _ := d.claims.findIn(remanded, 0, lastID)
	d.takeClaim(c.first, c.last)
	d.setFree(c)
	return true
}

// summonAll makes all remanded ids available again.
func (d *Dispatcher) summonAll() {
	for d.summon() {
	}
}
