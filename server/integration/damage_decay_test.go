//go:build integration

package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// decaying is three servers with a backlog, of which each message has an entry of its own. s1 leads.
type decaying struct {
	t      *testing.T
	nodes  []*node
	client *client.Client
	bodies [][]byte
}

func newDecaying(t *testing.T, durability string, messages int) *decaying {
	return newDecayingOf(t, replace(t, threeRealm, "async", durability), messages)
}

func newDecayingOf(t *testing.T, document string, messages int) *decaying {
	d := &decaying{t: t, nodes: three(t)}
	d.nodes[0].apply(document)
	var addresses []string
	for _, n := range d.nodes {
		n.config.ListenClient = n.ClientAddr()
		addresses = append(addresses, n.ClientAddr())
	}
	d.client = must(client.Connect(t.Context(), strings.Join(addresses, ","), client.WithDialer(clientHost(t).Dial)))
	t.Cleanup(func() { _ = d.client.Close(d.nodes[0].ctx()) }) // its servers may be gone
	d.lead(0)
	d.publish(messages, 500)
	return d
}

func (d *decaying) lead(i int) {
	d.nodes[i].until("it leads", func() bool {
		return second(admin.New(d.client).LeadCluster(d.nodes[i].ctx(), "main", fmt.Sprint("main-", i+1))) == nil
	})
}

func (d *decaying) publish(messages, size int) {
	p := must(d.client.Publisher(d.t.Context(), "flights"))
	for range messages {
		body := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{byte(len(d.bodies)), byte(len(d.bodies) >> 8)}).Read(body) // it never fails
		d.bodies = append(d.bodies, body)
		must(p.Publish(d.t.Context(), &message.Message{Body: body}))
	}
	if err := p.Close(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
	time.Sleep(3 * time.Second) // for the checkpoints
}

// spoil changes a byte in the records of some messages on a server. at counts from the beginning of the header.
func (d *decaying) spoil(server, at int, messages ...int) {
	records := must(bitrot.Publishes(d.nodes[server].config.Data))
	for _, i := range messages {
		if err := records[i].Flip(at); err != nil {
			d.t.Fatal(err)
		}
	}
}

// restart also empties the caches.
func (d *decaying) restart(servers ...int) {
	for _, i := range servers {
		d.nodes[i].stop()
	}
	for _, i := range servers {
		d.nodes[i] = open(d.t, d.nodes[i].config)
	}
	for _, i := range servers {
		d.nodes[i].until("it is ready", d.nodes[i].Ready)
	}
}

func (d *decaying) service(i int) *hosted.Member { return d.nodes[i].Services.All()[0] }

func (d *decaying) verify() *admin.Verification {
	return must(admin.New(d.client).VerifyCluster(d.t.Context(), "main", nil))
}

func (d *decaying) status() client.ClusterStatus {
	return must(d.client.Admin().Status(d.t.Context())).Clusters[0]
}

func (d *decaying) awaitProblem(text string) {
	d.t.Helper()
	d.nodes[0].until("the status says "+text, func() bool {
		time.Sleep(time.Second)
		problems := strings.Join(d.status().Problems, "\n")
		return strings.Contains(problems, text) && (text != "" || problems == "")
	})
}

func (d *decaying) wantEvent(server int, kind string) {
	d.t.Helper()
	n := d.nodes[server]
	events := must(n.admin.Events(n.ctx(), &perdurepb.EventsRequest{})).GetEvents()
	if !slices.ContainsFunc(events, func(e *perdurepb.Event) bool { return e.GetKind() == kind }) {
		d.t.Errorf("server %s has no event %s: %v", n.config.Name, kind, events)
	}
}

func (d *decaying) wantMetric(server int, line string) {
	d.t.Helper()
	if _, all := d.nodes[server].get("/metrics"); !strings.Contains(regexp.MustCompile(`,?server="s\d",?`).ReplaceAllString(all, ""), "\n"+line+"\n") {
		d.t.Errorf("server %d lacks the metric %s", server+1, line)
	}
}

func (d *decaying) wantDelivery() {
	d.t.Helper()
	ctx := d.nodes[0].ctx()
	sub := must(d.client.Subscribe(ctx, "flights"))
	for i, want := range d.bodies {
		got, err := sub.Receive(ctx)
		if err != nil || !bytes.Equal(got.Body(), want) {
			d.t.Fatalf("message %d: %v", i, err)
		}
		if err := got.Ack(); err != nil {
			d.t.Fatal(err)
		}
	}
	if err := sub.Close(ctx); err != nil {
		d.t.Fatal(err)
	}
}

func (d *decaying) wantNoCopying() {
	d.t.Helper()
	for i, n := range d.nodes {
		if h := d.service(i); h.Replica != h.Seat || strings.Contains(n.log.String(), "sending snapshot") {
			d.t.Errorf("a replica was copied as a whole, to or from server %s", n.config.Name)
		}
	}
}

func TestDamagedEntriesAreRepairedWhenTheyAreRead(t *testing.T) {
	t.Parallel()
	for _, durability := range []string{"sync", "async"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				d := newDecaying(t, durability, 30)
				d.spoil(0, 200, 1, 2)
				d.spoil(0, 9, 3) // a header
				d.spoil(1, 200, 2, 4)
				d.spoil(2, 9, 1, 5)
				d.restart(0, 1, 2)
				d.lead(0)
				d.wantDelivery()
				time.Sleep(10 * time.Second)
				d.wantEvent(0, "data-repaired")
				d.wantMetric(0, `perdure_log_repaired_entries_total{durability="`+durability+`"} 3`)
				if s := d.status(); len(s.Problems) > 0 || !slices.Contains(s.Warnings, "service main-1 on server s1 has repaired 3 damaged entries; check its disk") {
					t.Errorf("problems %q, warnings %q", s.Problems, s.Warnings)
				}
				d.wantNoCopying()
			})
		})
	}
}

func TestVerifyRepairsAllReplicas(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 40)
		for server := range d.nodes {
			for i := range 10 {
				d.spoil(server, []int{200, 30}[i%2], 3*(9-i)+server) // the last first, because only whole records count
			}
		}
		v := d.verify()
		if !v.Whole || len(v.Replicas) != 3 || slices.ContainsFunc(v.Replicas, func(r admin.VerifiedReplica) bool { return r.Repaired != 10 || r.Entries < 40 }) {
			t.Fatalf("%+v", v)
		}
		d.restart(0, 1, 2)
		if v := d.verify(); !v.Whole || slices.ContainsFunc([]int{0, 1, 2}, func(i int) bool { return d.service(i).Log.Repaired() > 0 }) {
			t.Fatalf("after a restart: %+v", v)
		}
		d.wantNoCopying()
		d.nodes[2].stop()
		if v := d.verify(); v.Whole || v.Replicas[2].Unverified != "its server does not answer" || v.Replicas[0].Unverified != "" {
			t.Errorf("without a server: %+v", v)
		}
		if _, err := admin.New(d.client).VerifyCluster(t.Context(), "mian", nil); !errors.Is(err, client.ErrNoSuchCluster) {
			t.Error(err)
		}
	})
}

func TestFollowerCatchesUpAcrossADamagedEntry(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 2)
		d.nodes[2].stop()
		d.publish(20, 500)
		d.lead(1)
		d.restart(0)
		d.lead(0)
		d.spoil(0, 200, 10)
		d.restart(2)
		d.nodes[2].until("it has caught up", func() bool { return len(must(bitrot.Publishes(d.nodes[2].config.Data))) == 22 })
		if n := d.service(0).Log.Repaired(); n != 1 {
			t.Errorf("the leader has repaired %d entries", n)
		}
		d.wantNoCopying()
	})
}

func TestNewReplicaIsCopiedAcrossADamagedEntry(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 20)
		d.spoil(0, 200, 10)
		d.nodes[2].stop()
		if err := os.RemoveAll(d.nodes[2].config.Data); err != nil {
			t.Fatal(err)
		}
		d.restart(2)
		if n := d.service(0).Log.Repaired(); n != 1 {
			t.Errorf("the leader has repaired %d entries", n)
		}
		d.spoil(2, 20, 5) // it came with a snapshot, so it has no term, and now no checksum either
		if v := d.verify(); !v.Whole || v.Replicas[2].Repaired != 1 {
			t.Errorf("%+v", v)
		}
		d.lead(2)
		d.wantDelivery()
	})
}

func TestStatusReportsAnEntryWithoutAWholeCopy(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 20)
		const lost = "service main-1 on server s1 has 1 damaged entry: no server has a whole copy of 1 message of store flights; " +
			"to continue, delete what is lost: perdure store purge flights --ids 4"
		index := must(bitrot.Publishes(d.nodes[0].config.Data))[3].Index
		for server := range d.nodes {
			d.spoil(server, 200+server, 3)
		}
		d.nodes[2].stop()
		if v := d.verify(); v.Whole || v.Replicas[0].Damaged != 1 {
			t.Errorf("%+v", v)
		}
		d.awaitProblem("server s3 may have a whole copy, and does not answer")
		d.restart(2)
		d.awaitProblem(lost)
		d.wantEvent(0, "data-damaged")
		d.wantMetric(0, `perdure_cluster_damaged_entries{cluster="main"} 1`)
		d.restart(0, 1, 2)
		d.awaitProblem(lost)
		if _, err := d.service(0).Log.Command(index); !errors.Is(err, raftlog.ErrCorrupt) {
			t.Error(err)
		}
		must(admin.New(d.client).PurgeStore(t.Context(), "flights", 0))
		d.awaitProblem("")
		d.wantMetric(1, `perdure_cluster_damaged_entries{cluster="main"} 0`)
		if v := d.verify(); !v.Whole {
			t.Errorf("%+v", v)
		}
		d.wantNoCopying()
	})
}

func TestRepairContinuesWhenTheWholeCopyReturns(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 20)
		d.spoil(0, 200, 3)
		d.spoil(1, 200, 3)
		d.nodes[2].stop()
		d.restart(0, 1)
		d.awaitProblem("whose repair waits")
		time.AfterFunc(5*time.Second, func() { d.nodes[2] = open(t, d.nodes[2].config) })
		d.wantDelivery()
		d.awaitProblem("")
	})
}

// Its answer needs two calls.
func TestLargeEntryIsRepaired(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 0)
		d.nodes[0].apply(replace(t, replace(t, threeRealm, "async", "sync"), "- name: flights\n", "- name: flights\n        max_message_size: 32MiB\n"))
		d.publish(1, 20<<20)
		d.spoil(1, 18<<20, 0)
		if v := d.verify(); !v.Whole || v.Replicas[1].Repaired != 1 {
			t.Errorf("%+v", v)
		}
	})
}

// The server restarts every few seconds, and still ends its pass.
func TestBackgroundVerificationOutlastsRestarts(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "sync", 0)
		d.publish(24, 500<<10)
		time.Sleep(2 * time.Minute)
		d.spoil(0, 200, 23)
		d.nodes[0].stop()
		file := filepath.Join(d.nodes[0].config.Data, "verified.json")
		due := func() (notes map[string]map[string]any, due time.Time) {
			if err := json.Unmarshal(must(os.ReadFile(file)), &notes); err != nil || len(notes) != 1 {
				t.Fatal(notes, err)
			}
			for _, n := range notes {
				due, n["due"] = must(time.Parse(time.RFC3339, n["due"].(string))), time.Now()
			}
			return notes, due
		}
		notes, first := due()
		if in := time.Until(first); in <= 0 || in > time.Hour {
			t.Errorf("the first pass is due in %v", in)
		}
		if err := os.WriteFile(file, must(json.Marshal(notes)), 0o600); err != nil { // the hour is over
			t.Fatal(err)
		}
		const step, week = 9 * (501 << 10), 7 * 24 * time.Hour
		for starts := 1; ; starts++ {
			d.nodes[0] = open(t, d.nodes[0].config)
			time.Sleep(6500 * time.Millisecond)
			read := d.nodes[0].Engines.Opened()[d.service(0).Durability].Metrics().Verified
			if d.nodes[0].stop(); read == 0 || read > 2*step || starts > 3 {
				t.Fatalf("start %d has read %d bytes", starts, read)
			}
			if _, next := due(); time.Until(next) > 0 {
				if in := time.Until(next); starts == 1 || in < week-time.Hour || in > week {
					t.Errorf("after %d starts, the next pass is due in %v", starts, in)
				}
				break
			}
		}
		if n := len(must(bitrot.Publishes(d.nodes[0].config.Data))); n != 24 {
			t.Errorf("%d records are whole", n)
		}
	})
}

// The only voter and its read replicas repair each other.
func TestReadReplicasRepairAndLend(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecayingOf(t, readerRealm, 20)
		d.spoil(0, 200, 3, 4)
		d.spoil(1, 200, 3, 5)
		d.spoil(2, 200, 4, 5)
		if v := d.verify(); !v.Whole || slices.ContainsFunc(v.Replicas, func(r admin.VerifiedReplica) bool { return r.Repaired == 0 }) {
			t.Errorf("%+v", v)
		}
		for _, n := range d.nodes {
			if whole := len(must(bitrot.Publishes(n.config.Data))); whole != 20 {
				t.Errorf("server %s has %d whole records", n.config.Name, whole)
			}
		}
		d.wantDelivery()
	})
}
