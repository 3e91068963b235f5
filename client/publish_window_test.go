package client

import "testing"

// A batch whose stream has ended may be stored. A rejection proves that it is not, so another session may take it.
func TestARejectionEndsTheDoubtAboutABatch(t *testing.T) {
	for rejected, want := range map[bool]int{false: 1, true: 0} {
		w := newWindow(4, 1<<20)
		w.push(&batch{})
		w.take()
		w.lost()
		w.take()
		if rejected {
			w.reject()
			w.take()
		}
		w.sessionEnded()
		if unknown := w.abandon(); len(unknown) != want {
			t.Errorf("rejected: %v; %d batches have an unknown outcome, want %d", rejected, len(unknown), want)
		}
	}
}
