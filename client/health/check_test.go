//go:build integration

package health_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

func TestSuspendedClusterNeedsAttention(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSuspendedClusterNeedsAttention)
}

func testSuspendedClusterNeedsAttention(t *testing.T) {
	c := perduretest.Start(t, perduretest.MemoryNetwork()).Connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	looks := 0
	report, err := health.Check(ctx, c, health.Options{Wait: true, Progress: func(*health.Report) { looks++ }})
	if err != nil || !report.Healthy || looks == 0 {
		t.Fatalf("a new realm: %+v after %d looks, %v", report, looks, err)
	}
	if _, err := health.Check(ctx, c, health.Options{Clusters: []string{"mian"}}); !errors.Is(err, client.ErrNoSuchCluster) {
		t.Errorf("a cluster that does not exist: %v", err)
	}

	if _, err := admin.New(c).SuspendCluster(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	const want = "cluster main: the cluster is suspended; perdure cluster resume main ends that"
	if e, err := health.Examine(ctx, c); err != nil || e.Healthy || !slices.Contains(e.Attention, want) {
		t.Errorf("Examine: %+v, %v", e, err)
	}
	brief, stop := context.WithTimeout(ctx, 3*time.Second)
	defer stop()
	if report, err := health.Check(brief, c, health.Options{Wait: true}); err != nil || report.Healthy || brief.Err() == nil {
		t.Errorf("a wait in vain: %+v, %v", report, err)
	}
	s, err := health.Status(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	if list, err := health.Attention(ctx, c, s); err != nil || !slices.Contains(list, want) {
		t.Errorf("Attention: %q, %v", list, err)
	}
}
