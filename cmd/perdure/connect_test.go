package main

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/devcmd"
)

// A command takes its servers from the flag, the variable, a running dev, or the default, in this
// order. An error names the source.
func TestWhichServers(t *testing.T) {
	dir := t.TempDir()
	control, remove, err := devcmd.ListenControl(dir)
	if err != nil {
		t.Fatal(err)
	}
	state := &cli.DevState{Control: control.Addr().String(), Connect: "127.0.0.1:3"}
	if err := state.Write(dir); err != nil {
		t.Fatal(err)
	}
	dev := "PERDURE_DEV_DATA=" + dir
	servers := func(environ []string, args ...string) (addresses, origin string) {
		t.Helper()
		p := &cli.Program{Environ: environ}
		cmd, _, err := rootFor(t, p).Find([]string{"status"})
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		if err := p.FromEnvironment(cmd); err != nil {
			t.Fatal(err)
		}
		flag := cmd.Flags().Lookup("connect")
		return flag.Value.String(), (&cli.Connection{Flag: flag}).Origin()
	}
	check := func(environ []string, args []string, addresses, origin string) {
		t.Helper()
		if a, o := servers(environ, args...); a != addresses || !strings.Contains(o, origin) {
			t.Errorf("%q %q: %s%s, want %s from %s", environ, args, a, o, addresses, origin)
		}
	}
	check([]string{dev, "PERDURE_CONNECT=127.0.0.1:2"}, []string{"--connect", "127.0.0.1:1"}, "127.0.0.1:1", "from --connect")
	check([]string{dev, "PERDURE_CONNECT=127.0.0.1:2\r"}, nil, "127.0.0.1:2", "from PERDURE_CONNECT")
	check([]string{dev}, nil, "127.0.0.1:3", "from the perdure dev that has its files in "+dir)
	if err := control.Close(); err != nil {
		t.Error(err)
	}
	if err := remove(); err != nil {
		t.Error(err)
	}
	// A killed dev leaves its file behind.
	check([]string{dev}, nil, cli.DefaultConnect, "from the default")
	check([]string{"PERDURE_DEV_DATA=" + filepath.Join(dir, "none")}, nil, cli.DefaultConnect, "from the default")
}

// The error for a port that accepts connections, but is not for clients, differs from that of a
// server that does not run.
func TestWrongPort(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	code, _, errs := output(t, "", "status", "--timeout", "300ms", "--connect", l.Addr().String())
	if want := l.Addr().String() + " accepts connections, but does not answer clients"; code != cli.ExitFailed || !strings.Contains(errs, want) {
		t.Errorf("%d, %s", code, errs)
	}
}
