package server

import (
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/server/internal/state/hosted"
)

// Before the reconciler has looked, a server that hosts services is not ready.
func TestServicesThatAreAboutToStart(t *testing.T) {
	for want, h := range map[string]*hosted.Member{
		"about to start": nil,
		"waits":          {Waiting: "waits"},
		"broken":         {Err: errors.New("broken"), Progress: new(hosted.Progress)},
	} {
		if got := hosted.Unready(h); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
