package client

import "time"

// A batch that is not full waits for the confirmations of the earlier ones, so batches grow with the load. If each
// confirmation takes a round trip to a standby site, that wait doubles the time of a publish. Then the publisher
// spreads its window over the round trip. It does that only for such a cluster: more batches would harm one that is
// slow from overload.

// farFrom is the least time for a confirmation from which a standby site counts as far.
const farFrom = 10 * time.Millisecond

// measure takes note of the time for a confirmation.
func (l *publishLink) measure(took time.Duration) {
	if took = max(took, 1); l.fastest == 0 || took < l.fastest {
		l.fastest = took
	}
}

// due reports whether a batch that is not full may follow those of a window. All of them have left.
func (l *publishLink) due(w *window) bool {
	return l.opened.TwoSites && l.fastest >= farFrom && time.Since(w.batches[len(w.batches)-1].left) >= l.fastest/time.Duration(w.maxBatches)
}
