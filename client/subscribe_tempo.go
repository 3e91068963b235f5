package client

import "time"

// mostBurst bounds the messages that wait behind a handler which turns slow without warning.
const mostBurst = 64

// tempo measures how long the program takes for a message. A shared durable gives a quick program
// several messages in a row, which then share their packets. The subscription's lock guards it.
//
// A spell of work lasts from the first message that the program takes until it has settled all and
// waits for more. So the clock is read twice in a spell, and not for each message.
type tempo struct {
	began time.Time
	taken int64         // messages of the present spell
	each  time.Duration // rises at once, and falls slowly
}

// newTempo assumes a slow program.
func newTempo() tempo { return tempo{each: 2 * time.Millisecond} }

// take counts a message that the program has got.
func (t *tempo) take() {
	if t.taken == 0 {
		t.began = time.Now()
	}
	t.taken++
}

// rest ends the spell.
func (t *tempo) rest() {
	if t.taken > 0 {
		t.each, t.taken = max(t.spell(), t.each-t.each/8), 0
	}
}

// spell returns the time for each message of the present spell.
func (t *tempo) spell() time.Duration {
	if t.taken == 0 {
		return 0
	}
	return time.Since(t.began) / time.Duration(t.taken)
}

// burst returns how many messages the program handles in a millisecond.
func (t *tempo) burst() uint32 {
	return uint32(max(1, time.Millisecond/max(t.each, t.spell(), time.Millisecond/mostBurst)))
}
