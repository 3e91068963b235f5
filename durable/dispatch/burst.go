package dispatch

// A shared durable gives each message to the subscriber that holds the fewest. If messages come one
// by one, each then costs a packet to its subscriber and a packet back. That is more work than many
// handlers do. So a quick subscriber keeps its turn for a burst: as many messages as it handles in
// burstTime, and only those that come within that time. No message waits for a burst to fill.

// At a low rate, packets cost little, and handlers may be slow. So a durable deals its messages one by one, also those of
// one batch. It does so for at most one message in each dealTime, and saves unused ones up to mostDealt.

const (
	// burstTime is the longest time of a burst, in nanoseconds.
	burstTime = 1e6

	dealTime  = 4e6
	mostDealt = 256
)

// burst is the turn of the subscriber that was served last.
type burst struct {
	sub   uint64
	left  int64 // messages
	until int64
}

// SetBurst records how many messages a subscriber handles in a millisecond.
func (d *Dispatcher) SetBurst(sub uint64, messages uint32) {
	if slot, ok := d.slots[sub]; ok {
		d.subs[slot].burst = int64(messages)
	}
}

// Deal lets a subscriber get single messages while the rate is low.
func (d *Dispatcher) Deal(sub uint64) {
	if slot, ok := d.slots[sub]; ok {
		d.subs[slot].deals = true
	}
}

// deal reports whether the next delivery may be cut to one message, and counts it.
func (d *Dispatcher) deal() bool {
	at := max(d.dealt, d.pass.now-mostDealt*dealTime) + dealTime
	if at > d.pass.now {
		return false
	}
	d.dealt, d.burst.left = at, 0
	return true
}

// inTurn returns the subscriber that gets the next message, of size bytes.
func (d *Dispatcher) inTurn(size int64) (slot int32, ok bool) {
	b := &d.burst
	if b.left > 0 && d.pass.now < b.until {
		if slot, ok = d.slots[b.sub]; ok && d.subs[slot].fits(size) > 0 && !d.barred(d.subs[slot].client) {
			return slot, true
		}
	}
	if slot, ok = d.pick(size); ok {
		s := &d.subs[slot]
		*b = burst{sub: s.id, left: min(s.burst, s.window/2), until: d.pass.now + burstTime}
	}
	return slot, ok
}
