package democmd

import (
	"testing"
	"time"
)

func TestPacerDoesNotCatchUp(t *testing.T) {
	const interval = time.Millisecond
	p := pacer{interval: interval, next: time.Now().Add(-time.Hour)}
	began := time.Now()
	for range 100 {
		if err := p.wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	// Although it is an hour late, it may be ahead only by its slack.
	if took := time.Since(began); took < 70*interval {
		t.Errorf("100 messages took %v", took)
	}
}
