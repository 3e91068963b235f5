//go:build integration

package client_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
	"github.com/perdure/perdure/server"
)

// startServers starts real servers in the bubble of a test.
func startServers(t *testing.T, count int, opts ...perduretest.Option) *perduretest.Cluster {
	t.Helper()
	return perduretest.StartCluster(t, count, append(opts, perduretest.MemoryNetwork())...)
}

// connectAtLevel0 starts the server s1 in a realm as release 0.2.0 has left it, and applies a definition.
func connectAtLevel0(t *testing.T, definition string) *client.Client {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	host, data := testnet.New().Host("s1"), t.TempDir()
	open := func(hold bool) *server.Server {
		s, err := server.OpenOn(t.Context(), server.Network{Listen: host.Listen, Dial: host.Dial}, server.Config{
			Name: "s1", Data: data, Core: "s1=127.0.0.1:7401", HoldLevel: hold,
			ListenClient: "127.0.0.1:7400", ListenPeer: "127.0.0.1:7401", ListenOps: "127.0.0.1:7402",
		}, slog.New(slog.DiscardHandler))
		check(err)
		t.Cleanup(func() { check(s.Close(context.Background())) })
		for end := time.Now().Add(time.Minute); !s.Ready(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the server is not ready")
			}
		}
		return s
	}
	check(open(true).Close(t.Context()))
	c, err := client.Connect(t.Context(), open(false).ClientAddr(), client.WithDialer(host.Dial))
	check(err)
	t.Cleanup(func() { _ = c.Close(context.Background()) }) // the test has reported what its streams did
	_, err = c.Admin().ApplyRealm(t.Context(), []byte(definition), "test.yaml")
	check(err)
	return c
}
