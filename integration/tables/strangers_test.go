//go:build integration

package tables

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
)

// fromAfar is a listener on loopback whose clients seem to be on another machine.
type fromAfar struct{ net.Listener }

func (l fromAfar) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return remoteConn{c}, err
}

type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 9), Port: 1} }

func TestOtherMachinesNeedACertificate(t *testing.T) {
	r := newRig(t, 1, "kept")
	r.publish("a=x")
	table := r.open("store", "a=x")
	for _, insecure := range []bool{false, true} {
		ctx, cancel := context.WithCancel(r.ctx)
		l := r.listen()
		var served sync.WaitGroup
		served.Go(func() { _ = client.ServeTable(ctx, fromAfar{l}, table, nil, client.TableInsecure(insecure)) }) // the query shows a failure
		remote, err := client.NewRemoteTable(l.Addr().String(), client.WithRetry(0))
		r.check(err)
		for _, err = range remote.Query(ctx, "") {
			break
		}
		if insecure != (err == nil) || err != nil && !strings.Contains(err.Error(), "certificate") {
			t.Errorf("with insecure %t, the query gets %v", insecure, err)
		}
		cancel()
		served.Wait()
	}
}
