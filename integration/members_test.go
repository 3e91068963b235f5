//go:build integration

package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var (
	yieldKills = flag.Int("yield-kills", 2, "how often TestVoterThatDoesNotLead kills a leader")
	readerMB   = flag.Int("reader-mb", 8, "how much TestReadReplicaInMemory publishes, in MB")
)

// TestVoterThatDoesNotLead lets only the service with weight 0 have the newest messages, so that it must win
// the election. It must hand them over, and confirm nothing itself.
func TestVoterThatDoesNotLead(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, strings.Replace(harness.Definition(harness.Cluster{Name: "main"}), "server: s3}", "server: s3, weight: 0}", 1))
	h, light := harness.NewHistory(t), f.Node("s3")
	h.Subscribe(f.Client(), "main")
	h.Publish(f.Client(), "main", harness.Load{Rate: 200, Size: 200}, client.WithRetry(3*time.Minute))
	weighted := func() (leader *harness.Node) {
		harness.Await(t, time.Minute, "a leader with a weight", func(context.Context) error {
			if leader = f.Leader("main"); leader == light {
				return fmt.Errorf("%s leads", light.Name)
			}
			return nil
		})
		return leader
	}
	var longest time.Duration
	for round, messages := 0, 10_000; round < *yieldKills; round, messages = round+1, 100 {
		a := weighted()
		b := f.Other(a, light)
		b.Stop()
		if err := h.Publish(f.Client(), "main", harness.Load{Size: 200, Limit: messages}).Wait(within(t, 3*time.Minute)); err != nil {
			t.Fatal(err)
		}
		a.Kill()
		began := time.Now()
		b.Start()
		weighted()
		took := time.Since(began)
		if longest = max(longest, took); round == 0 {
			t.Logf("server %s leads with %d more messages %v after its start", b.Name, messages, took.Round(time.Millisecond))
		}
		h.AwaitProgress(time.Minute)
		a.Start()
		a.Ready()
	}
	h.Finish()
	r, err := http.Get("http://" + light.Ops + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	metrics, err := io.ReadAll(r.Body)
	err = errors.Join(err, r.Body.Close())
	if confirmed := regexp.MustCompile(`perdure_cluster_publish_seconds_count\S* [1-9]\S*`).Find(metrics); err != nil || confirmed != nil {
		t.Errorf("the service with weight 0 has confirmed batches: %s, %v", confirmed, err)
	}
	t.Logf("%d kills: a service with a weight led after %v at the latest", *yieldKills, longest.Round(time.Millisecond))
}

// TestReadReplicaInMemory checks that such a replica leaves its disk alone, copies its data after a restart,
// and gets a log on disk with its vote.
func TestReadReplicaInMemory(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const size, first = 16 << 10, "      - {name: main-1, server: s1}\n"
	count, definition := *readerMB<<20/size, harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1"}})
	f := harness.Start(t, 1, definition)
	reader := f.Auxiliary("r")
	f.Apply(strings.Replace(definition, first, first+"      - {name: main-r, server: r, voter: false, durability: memory}\n", 1))
	hasAll := func() {
		t.Helper()
		f.AwaitIdentical("main")
		conn, seen := f.Conn(reader), 0
		harness.Await(t, 3*time.Minute, "the read replica to answer", func(ctx context.Context) error {
			stream, err := perdurepb.NewMessagesClient(conn).Browse(ctx, &perdurepb.BrowseRequest{Endpoint: "main"})
			for seen = 0; err == nil; {
				var r *perdurepb.BrowseResponse
				if r, err = stream.Recv(); len(r.GetBatch()) > 0 {
					var batch message.Batch
					batch, err = message.OpenBatch(r.GetBatch())
					seen += batch.Count()
				}
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
		if seen != count || f.Cluster("main").Durability != "sync" {
			t.Fatalf("the read replica shows %d of %d messages, in a cluster with durability %s", seen, count, f.Cluster("main").Durability)
		}
	}
	f.AwaitState("main", reader, "follower")
	before := reader.FileBytes()
	if err := harness.NewHistory(t).Publish(f.Client(), "main", harness.Load{Size: size, Limit: count}).Wait(within(t, 3*time.Minute)); err != nil {
		t.Fatal(err)
	}
	hasAll()
	reader.Kill()
	reader.Start()
	reader.Ready()
	hasAll()
	grown := reader.FileBytes() - before
	t.Logf("after %d MB and a restart, the directory has grown by %d bytes", *readerMB, grown)
	if grown >= 1<<20 {
		t.Error("the read replica has used its disk")
	}

	f.Apply(strings.Replace(definition, first, "      - {name: main-1, server: s1, voter: false}\n      - {name: main-r, server: r}\n", 1))
	f.AwaitState("main", reader, "leader")
	reader.Kill()
	reader.Start()
	reader.Ready()
	hasAll()
}
