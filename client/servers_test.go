package client_test

import (
	"testing"

	"github.com/perdure/perdure/perduretest"
)

// startServers starts real servers in the bubble of a test.
func startServers(t *testing.T, count int, opts ...perduretest.Option) *perduretest.Cluster {
	t.Helper()
	return perduretest.StartCluster(t, count, append(opts, perduretest.MemoryNetwork())...)
}
