package idle

import (
	"errors"
	"sync/atomic"
)

// Alarm wakes a loop that may give up its goroutine. A goroutine that only waits still takes a stack of 4 KiB or more.
//
// At most one goroutine runs the loop, and no call of Wake is lost. For example, a sender waits for C while its stream is busy.
// When the stream rests, the sender calls Sleep and returns. The next Wake starts it again.
type Alarm struct {
	C      chan struct{} // has an item after Wake
	Start  func()        // starts the loop on a new goroutine, and does not block; set it before the first Sleep
	asleep atomic.Bool
}

// NewAlarm returns the alarm of a loop that is awake.
func NewAlarm() *Alarm { return &Alarm{C: make(chan struct{}, 1)} }

// Wake never blocks. Any goroutine may call it.
func (a *Alarm) Wake() {
	if a.Interrupt() {
		a.ring() // the loop may have taken the first item before it fell asleep
		a.Start()
	}
}

// Interrupt is Wake for a loop that must end. It reports whether the loop was asleep. Such a loop never starts again.
func (a *Alarm) Interrupt() bool {
	a.ring()
	return a.asleep.Load() && a.asleep.Swap(false)
}

func (a *Alarm) ring() {
	select {
	case a.C <- struct{}{}:
	default:
	}
}

// Sleep reports whether the goroutine of the loop must return now. It must then touch nothing that the loop owns.
func (a *Alarm) Sleep() bool {
	a.asleep.Store(true)
	return len(a.C) == 0 || !a.asleep.Swap(false)
}

// ErrResting tells a loop that it has no work, and may sleep.
var ErrResting = errors.New("the stream rests")
