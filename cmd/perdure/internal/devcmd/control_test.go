package devcmd

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestWhyNoLeader(t *testing.T) {
	state := func(states ...string) (s cli.DevState) {
		for i, is := range states {
			s.Servers = append(s.Servers, cli.DevServer{Name: fmt.Sprintf("s%d", i+1), State: is})
		}
		return s
	}
	for _, tc := range []struct {
		state cli.DevState
		want  string
	}{
		{state("running", "stopped", "running"), "perdure status shows"},
		{state("running", "stopped", "paused"), "2 of 3 servers do not run, and a leader needs a majority: perdure dev restart s2"},
	} {
		if got := whyNoLeader(tc.state); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%v: %q, want %q", tc.state, got, tc.want)
		}
	}
}

// The control socket also works if the path of the dev's directory is too long for a socket.
func TestControlWithLongPath(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 25))
	l, remove, err := ListenControl(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := remove(); err != nil {
			t.Error(err)
		}
	}()
	if path := l.Addr().String(); len(path) > maxSocketPath {
		t.Errorf("%s has %d bytes", path, len(path))
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}
