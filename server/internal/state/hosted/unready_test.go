package hosted

import (
	"errors"
	"strings"
	"testing"
)

// Before the reconciler has looked, a server that hosts services is not ready.
func TestServicesThatAreAboutToStart(t *testing.T) {
	for want, h := range map[string]*Member{
		"about to start": nil,
		"waits":          {Waiting: "waits"},
		"broken":         {Err: errors.New("broken"), Progress: new(Progress)},
	} {
		if got := Unready(h); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
