package peer

import (
	"crypto/tls"
	"net"
	"syscall"
	"testing"
	"time"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	"github.com/perdure/perdure/internal/records"
)

// A firewall may forget an append connection alone. Heartbeats take another one, so only TCP can notice.
func TestAppendConnectionLimitsSilence(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for kind, want := range map[peerpb.ConnectionKind]time.Duration{
		peerpb.ConnectionKind_CONNECTION_KIND_APPEND: appendSilence, peerpb.ConnectionKind_CONNECTION_KIND_CALL: 0,
	} {
		tcp, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer tcp.Close()
		below := records.NewRaw(tcp, 1<<10)
		newDialed(records.NewConn(tls.Client(below, new(tls.Config)), below), kind)
		raw, err := tcp.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var ms int
		const userTimeout = 0x12
		if err := raw.Control(func(fd uintptr) { ms, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, userTimeout) }); err != nil {
			t.Fatal(err)
		}
		if got := time.Duration(ms) * time.Millisecond; got != want || err != nil {
			t.Errorf("%v: TCP gives up after %v, want %v; %v", kind, got, want, err)
		}
	}
}
