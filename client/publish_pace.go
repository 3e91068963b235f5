package client

import "time"

// A batch that is not full waits for the confirmations of the earlier ones, so batches grow with the load. But if a
// commit mostly waits for a network or a disk, that wait doubles the time of a publish. The publisher then spreads
// some batches over the time of one commit.
//
// It judges by the fastest confirmation of its stream, because more batches would harm a cluster that is slow from
// overload. For example, the fastest one took 4 ms. Then a batch may leave every 0.5 ms.

const (
	// slowCommit is the time for a confirmation from which batches overlap. Below it, smaller batches cost more than they save.
	slowCommit = 2 * time.Millisecond
	// overlapping is how many batches share the time of one commit.
	overlapping = 8
)

// measure takes note of the time for a confirmation.
func (l *publishLink) measure(took time.Duration) {
	if took = max(took, 1); l.fastest == 0 || took < l.fastest {
		l.fastest = took
	}
}

// due reports whether a batch that is not full may follow those of a window. All of them have left.
// If only time must pass, due wakes the sender afterwards.
func (l *publishLink) due(w *window) bool {
	if l.fastest < slowCommit || len(w.batches) > overlapping {
		return false
	}
	at := w.batches[len(w.batches)-1].left.Add(l.fastest / overlapping)
	left := time.Until(at)
	if left > 0 && !at.Equal(l.wakes) {
		l.wakes = at
		time.AfterFunc(left, l.wake.nudge)
	}
	return left <= 0
}
