package opscmd

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

func TestDoctorTellsTheServerFromAStranger(t *testing.T) {
	own, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	listeners, err := listenersOf(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	running, address := &runningServer{listeners: listeners}, own.Addr().String()
	for _, c := range []struct {
		name, address string
		running       *runningServer
		attention     int
	}{
		{"no server runs", address, nil, 1},
		{"another port", "127.0.0.1:1", running, 1},
		{"its own address", address, running, 0},
		{"a second key with that address", address, running, 1},
		{"its listeners are not known", address, &runningServer{hidden: errors.ErrUnsupported}, 0},
	} {
		r := &report{}
		r.cannotListen("s1", &perdurepb.DiagnosedListener{Name: "client", Address: c.address}, syscall.EADDRINUSE, c.running)
		if r.finish() != c.attention {
			t.Errorf("%s: %v", c.name, r.Findings)
		}
	}
}
