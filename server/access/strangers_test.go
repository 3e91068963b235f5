package access

import (
	"net"
	"net/netip"
	"testing"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

func TestTLSAloneIsNoLogin(t *testing.T) {
	for _, tc := range []struct {
		address      string
		open, served bool
	}{
		{"127.0.0.1:1", false, true}, {"[::1]:1", false, true}, {"192.0.2.9:1", false, false}, {"192.0.2.9:1", true, true},
	} {
		a := NewAuthenticator(Options{Open: tc.open, State: func() State { return State{} }})
		caller := &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(tc.address)), AuthInfo: credentials.TLSInfo{}}
		who, err := a.Identify(peer.NewContext(t.Context(), caller))
		if (err == nil) != tc.served || (a.Still(who.Shared("a gateway")) == nil) != tc.served {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
