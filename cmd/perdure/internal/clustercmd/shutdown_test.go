//go:build integration

package clustercmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/perduretest"
)

// A server can be asked to stop after the only server whose address the user gave has ended.
//
//lint:ignore house commands connect through sockets
func TestConnectEach(t *testing.T) {
	t.Parallel()
	cluster := perduretest.StartCluster(t, 3)
	status, err := cluster.Connect(t).Admin().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	given, _, _ := strings.Cut(cluster.Addresses(), ",")
	c, err := connectEach(t.Context(), &cli.Connection{Addresses: given, Timeout: 10 * time.Second}, status.Servers)
	if err != nil {
		t.Fatal(err)
	}
	defer cli.CloseClient(c)
	cluster.Kill("s1")
	for _, name := range []string{"s2", "s3"} {
		if err := c.Admin().StopServer(t.Context(), name); err != nil {
			t.Errorf("server %s: %v", name, err)
		}
	}
}
