package statecli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// The meter shows no rate at the start of a phase, and does not count the bytes of the previous
// phase.
func TestStateMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		m := NewMeter((&cli.Program{Stderr: &out}), "checked")
		tell := m.Of("")
		for _, now := range []admin.StateProgress{
			{Bytes: 1 << 20},
			{Bytes: 1 << 20, Loading: true},
			{Bytes: 3 << 20, Loading: true},
			{Bytes: 1 << 20, Loading: true}, // another server
			{Bytes: 2 << 20, Loading: true},
		} {
			time.Sleep(time.Second)
			tell(now)
		}
		m.End()
		want := "checked 1.0 MiB, 1.0 MiB/s\nloaded 1.0 MiB\nloaded 3.0 MiB, 2.0 MiB/s\nloaded 1.0 MiB\nloaded 2.0 MiB, 1.0 MiB/s\n"
		if out.String() != want {
			t.Errorf("shown %q, want %q", out.String(), want)
		}
	})
}
