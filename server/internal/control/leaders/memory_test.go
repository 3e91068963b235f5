package leaders

import (
	"runtime"
	"testing"
	"weak"

	"github.com/perdure/perdure/server/internal/state/hosted"
)

func TestEstimatesDoNotKeepAServiceInMemory(t *testing.T) {
	var last estimates
	h := &hosted.Member{Copy: 7}
	ended := weak.Make(h)
	last.renew(t.Context(), []*hosted.Member{h})
	// The goroutine of the survey may still be ending.
	for range 100 {
		if ended.Value() == nil {
			break
		}
		runtime.GC()
	}
	if ended.Value() != nil {
		t.Error("the service stays in memory")
	}
	if len(last) != 1 {
		t.Errorf("the estimates are %v, want those of one service", last)
	}
}
