//go:build integration

package client_test

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/perduretest"
)

// startServers starts real servers in the bubble of a test.
func startServers(t *testing.T, count int, opts ...perduretest.Option) *perduretest.Cluster {
	t.Helper()
	return perduretest.StartCluster(t, count, append(opts, perduretest.MemoryNetwork())...)
}

// connectDefined starts one server, and applies a definition.
func connectDefined(t *testing.T, definition string) *client.Client {
	t.Helper()
	return startServers(t, 1, perduretest.Realm(definition)).Connect(t)
}
