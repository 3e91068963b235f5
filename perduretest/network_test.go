package perduretest

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/perdure/perdure/internal/testnet"
)

func TestKilledServerSeesNoClientCrash(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		n := newNetwork(true)
		n.plug("s1")
		p, err := n.open("s1", true)
		check(err)
		listener := p.enter()
		client, err := n.dial(t.Context(), p.Addr().String())
		check(err)
		accepted, err := listener.Accept()
		check(err)
		seen := make(chan error, 1)
		go func() {
			_, err := accepted.Read(make([]byte, 1))
			seen <- err
		}()
		n.unplug("s1")
		if _, err := client.Read(make([]byte, 1)); err == nil {
			t.Error("the client does not see the end")
		}
		if synctest.Wait(); len(seen) > 0 {
			t.Error("the server sees the end before it stops")
		}
		check(errors.Join(listener.Close(), client.Close(), p.close()))
		if <-seen == nil {
			t.Error("the read has succeeded")
		}
	})
}
