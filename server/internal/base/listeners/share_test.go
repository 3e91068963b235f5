package listeners

import (
	"log/slog"
	"net"
	"testing"
)

// from is a connection from an address. Only its address matters.
type from struct {
	net.Conn
	address string
	closed  bool
}

func (f *from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.address), Port: 1} }

func (f *from) Close() error {
	f.closed = true
	return nil
}

// When all places are taken, the address with most connections gives one to another address,
// until both have as many.
func TestOneAddressCannotKeepAllPlaces(t *testing.T) {
	l := NewBounded(nil, 6, slog.New(slog.DiscardHandler))
	for range 6 {
		if c, instead := l.admit(&from{address: "10.0.0.1"}); c == nil || instead != nil {
			t.Fatal("refused while there was room")
		}
	}
	if c, _ := l.admit(&from{address: "10.0.0.1"}); c != nil {
		t.Error("the address with all connections got one more")
	}
	for i := range 5 {
		c, instead := l.admit(&from{address: "10.0.0.2"})
		if (c != nil) != (i < 3) || (instead != nil) != (i < 3) {
			t.Errorf("connection %d of another address: accepted %v, instead of another %v", i, c != nil, instead != nil)
		}
		if instead == nil {
			continue
		}
		if instead.host != "10.0.0.1" || instead.Close() != nil || !instead.Conn.(*from).closed {
			t.Errorf("connection %d took the place of one from %s", i, instead.host)
		}
	}
	if l.mu.open != 6 || len(l.mu.from["10.0.0.1"]) != 3 || len(l.mu.from["10.0.0.2"]) != 3 {
		t.Errorf("%d open: %d and %d", l.mu.open, len(l.mu.from["10.0.0.1"]), len(l.mu.from["10.0.0.2"]))
	}
}

// A TCP balancer or a NAT gives all users one address.
func TestOneUserCannotKeepAllPlacesOfAnAddress(t *testing.T) {
	l := NewBounded(nil, 400, slog.New(slog.DiscardHandler))
	fill := func(user string) (got int) {
		for ; got < 400; got++ {
			c, instead := l.admit(&from{address: "10.0.0.1"})
			if c == nil {
				break
			}
			if c.SetUser(user); instead != nil && instead.Close() == nil {
				instead.SetUser("late") // a login may end after its connection
			}
		}
		return got
	}
	has := func(user string) int { return len(l.mu.of[owner{"10.0.0.1", user}]) }
	if fill("ada"); fill("bob") == 0 || has("bob") < 199 || has("ada") < 199 || has("late") > 0 {
		t.Errorf("ada has %d connections, and bob %d", has("ada"), has("bob"))
	}
	if got := fill(""); got != mostNewcomers {
		t.Errorf("a stranger has taken %d connections from users", got)
	}
}
