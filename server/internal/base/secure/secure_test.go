package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/records"
)

// member returns the certificates of a server.
func member(t *testing.T, a *certs.Authority, ca []byte, name string) *certs.Keeper {
	t.Helper()
	pair, err := a.Issue(certs.Subject{Name: name, Hosts: []string{"127.0.0.1"}}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := certs.Files{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	for file, text := range map[string][]byte{files.Cert: pair.Cert, files.Key: pair.Key, files.CA: ca} {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	k, err := certs.Keep(files, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// While a realm changes to TLS, servers with and without it reach each other. After that,
// those without it are refused.
func TestMixedConnections(t *testing.T) {
	t.Parallel()
	a, pair, err := certs.NewAuthority("ours", time.Now(), 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	here, there := member(t, a, pair.Cert, "s1"), member(t, a, pair.Cert, "s2")
	plainDial := func(ctx context.Context, address string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}
	for _, tc := range []struct {
		name          string
		config        *tls.Config // of the listener; nil: it does not know TLS
		plain         bool        // it accepts both
		dial          Dial
		here, there   string // names that both sides have proven
		refused, dead bool
	}{
		{"both require it", here.Server(true), false, Dialer(nil, there.Member(), false), "s2", "s1", false, false},
		{"both accept both", here.Server(true), true, Dialer(nil, there.Member(), true), "s2", "s1", false, false},
		{"the caller has none yet", here.Server(true), true, plainDial, "", "", false, false},
		{"the listener has none yet", nil, true, Dialer(nil, there.Member(), true), "", "", false, false},
		{"the caller still has none", here.Server(true), false, plainDial, "", "", true, false},
		{"the listener still has none", nil, true, Dialer(nil, there.Member(), false), "", "", false, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			raw, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer raw.Close()
			type seen struct {
				name string
				err  error
			}
			accepted := make(chan seen, 1)
			go serve(raw, tc.config, tc.plain, func(name string, err error) { accepted <- seen{name, err} })
			c, err := tc.dial(t.Context(), raw.Addr().String())
			if tc.dead {
				if err == nil {
					t.Fatal("connected without TLS")
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if name, err := Identify(c); err != nil || name != tc.there {
				t.Errorf("the listener is %q, %v", name, err)
			}
			if _, err := c.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			_, err = io.ReadFull(c, make([]byte, 5))
			got := <-accepted
			if tc.refused {
				if !errors.Is(got.err, errPlain) || err == nil {
					t.Errorf("accepted: %v, %v", got.err, err)
				}
				return
			}
			if err != nil || got.err != nil || got.name != tc.here {
				t.Errorf("the caller is %q, %v, %v", got.name, got.err, err)
			}
		})
	}
}

// serve accepts connections and returns what they send, until one sends hello. A server without
// TLS closes a connection that begins with something else.
func serve(raw net.Listener, config *tls.Config, plain bool, identified func(string, error)) {
	l := net.Listener(Listen(raw, config, plain))
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		name, err := Identify(c)
		if secured, _ := c.(*Conn).Settled().(*records.Conn); name != "" && !secured.Direct() {
			err = errors.New("TLS hides the socket, so a server cannot answer without waiting")
		}
		text := make([]byte, 5)
		if err == nil {
			_, err = io.ReadFull(c, text)
		}
		if err == nil && string(text) != "hello" {
			_ = c.Close() // as a server of an earlier version does
			continue
		}
		if err == nil {
			_, err = c.Write(text)
		}
		identified(name, err)
		_ = c.Close()
		return
	}
}
