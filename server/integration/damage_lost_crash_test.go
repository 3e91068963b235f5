//go:build integration

package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// kill stops servers, and leaves their directories as after kill -9.
func kill(t *testing.T, nodes ...*node) {
	time.Sleep(20 * time.Millisecond) // for the followers; no checkpoint is due yet
	var restores []func()
	for _, n := range nodes {
		restores = append(restores, copyDisk(t, n.config))
	}
	for i, n := range nodes {
		n.stop()
		restores[i]()
	}
}

// fillAndKill adds the message g to those of fill. Its record says that the others were on disk, so their damage is no torn write.
func (r *lostRig) fillAndKill() {
	r.fill("mover")
	time.Sleep(20 * time.Millisecond)
	r.publish("mover", "g")
	kill(r.t, r.nodes...)
}

// force waits until the status advises force-quorum, and follows that advice. It returns the detail of the first service before that.
func (r *lostRig) force() (detail string) {
	r.t.Helper()
	r.nodes[0].until("the status advises force-quorum", func() bool {
		time.Sleep(time.Second)
		e, err := health.Examine(r.ctx, r.c)
		return err == nil && strings.Contains(fmt.Sprintf("%+v", e), "perdure cluster force-quorum main")
	})
	time.Sleep(time.Minute) // nothing may happen without the operator
	detail = r.nodes[0].service("main-1").GetDetail()
	if plan := must(admin.New(r.c).ForceQuorum(r.ctx, "main", nil, false)); plan.Source == "" {
		r.t.Fatalf("the cluster would begin empty: %+v", plan)
	}
	must(admin.New(r.c).ForceQuorum(r.ctx, "main", nil, true))
	return detail
}

// After a crash, no server has a whole copy of an entry that all must apply again.
func TestForceQuorumKeepsAllBeforeALostEntry(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newLostRig(t, servers)
				r.fillAndKill()
				for i, n := range r.nodes {
					r.spoil(n)
					r.reopen(i)
				}
				if status := r.force(); !strings.Contains(status, "its log is usable only before the damaged entry") {
					t.Errorf("the status is %s", status)
				}
				if id := must(r.c.Publish(r.ctx, "mover", &message.Message{Body: []byte("new")})).ID; id <= 7 {
					t.Errorf("a new message has the id %v of a lost one", id)
				}
				r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", "b", "new")
				if status := fmt.Sprintf("%+v", must(r.c.Admin().Status(r.ctx))); !strings.Contains(status, "keeps 3 old messages") {
					t.Errorf("the status is %s", status)
				}
				for _, n := range r.nodes {
					r.want("behind the damage", takeBehind(t, n), "e", "f", "g")
				}
				if !r.healthy() {
					t.Errorf("the status is %+v", must(health.Examine(r.ctx, r.c)))
				}
			})
		})
	}
}

// One bit in Pebble's log takes the record of the only copy. The journal still has its messages.
func TestForceQuorumSetsAsideWhatPebbleHasLost(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1, "durability: async")
		r.publish("mover", "a", "b")
		time.Sleep(time.Second)
		r.nodes[0].stop()
		logs := must(filepath.Glob(filepath.Join(r.nodes[0].config.Data, "async", "data", "*.log")))
		content := must(os.ReadFile(logs[len(logs)-1]))
		content[10] ^= 1
		r.check(os.WriteFile(logs[len(logs)-1], content, 0o600))
		for range 2 {
			r.reopen(0)
			time.Sleep(time.Minute)
			r.nodes[0].stop()
		}
		r.reopen(0)
		time.Sleep(10 * time.Second)
		must(admin.New(r.c).ForceQuorum(r.ctx, "main", nil, true))
		r.publish("mover", "new")
		r.want("without a state", takeBehind(t, r.nodes[0]), "a", "b")
	})
}

// takeBehind deletes the only file that a server has for the entries behind a damaged one, and returns its messages.
func takeBehind(t *testing.T, n *node) (bodies []string) {
	t.Helper()
	files := must(filepath.Glob(filepath.Join(n.config.Data, "state", "*.behind-*.set-aside")))
	if len(files) != 1 {
		t.Fatalf("server %s has the files %v", n.config.Name, files)
	}
	content := must(os.ReadFile(files[0]))
	if _, _, err := statefile.Verify(bytes.NewReader(content), nil); err != nil || os.Remove(files[0]) != nil {
		t.Fatal(err)
	}
	if err := statefile.Export(bytes.NewReader(content), statefile.Selection{}, func(m *statefile.Message) error {
		bodies = append(bodies, string(m.Body))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return bodies
}

// Behind the lost entry, each server has another damaged one. No record of the journal says that they were on disk.
func TestAllWholeMessagesBehindALostEntryAreSetAside(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3, "durability: async", "sync_interval: 10s")
		r.publish("mover", "a", doomed, "b", "c", "d")
		r.publish("risky", "e")
		time.Sleep(time.Millisecond)
		r.publish("mover", "f")
		kill(t, r.nodes...)
		for i, n := range r.nodes {
			r.check(must(bitrot.Publishes(n.config.Data))[2+i].Flip(bitrot.Header + 9))
			r.spoil(n)
			r.reopen(i)
		}
		r.force()
		for _, n := range r.nodes {
			r.want("behind the damage", takeBehind(t, n), "b", "c", "d", "f", "e")
		}
	})
}

// The disk damages the newest confirmed message after a crash. The server must not drop it as a torn write, and give its id again.
func TestDamageInTheLastWriteIsNoticed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		r.publish("mover", "a")
		time.Sleep(5 * time.Second)
		lost := must(r.c.Publish(r.ctx, "mover", &message.Message{Body: []byte(doomed)})).ID
		restore := copyDisk(t, r.nodes[0].config)
		r.nodes[0].stop()
		restore()
		r.spoil(r.nodes[0])
		r.reopen(0)
		r.force()
		if id := must(r.c.Publish(r.ctx, "mover", &message.Message{Body: []byte("new")})).ID; id <= lost {
			t.Errorf("a new message has the id %v, and the lost one had %v", id, lost)
		}
		r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", "new")
	})
}

// An entry decays after its messages were settled. A crash must not make the replica need it again.
func TestCrashNeedsNoOldEntry(t *testing.T) {
	for _, verifies := range []bool{false, true} {
		t.Run(fmt.Sprint("verifies ", verifies), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newLostRig(t, 1)
				r.publish("mover", doomed)
				must(admin.New(r.c).PurgeStore(r.ctx, "mover", 0))
				r.publish("mover", "a")
				if time.Sleep(3 * time.Second); verifies {
					must(admin.New(r.c).VerifyCluster(r.ctx, "main", nil))
				} else {
					time.Sleep(70 * time.Second)
				}
				r.publish("mover", "b")
				kill(t, r.nodes...)
				r.spoil(r.nodes[0])
				r.reopen(0)
				r.nodes[0].until("it is ready", r.nodes[0].Ready)
				r.want("after the crash", must(r.receive("mover", client.Durable("d"))), "a", "b")
			})
		})
	}
}

// The server with the only whole copy returns after the others are fenced, and lacks later messages.
func TestForceQuorumRepairsFencedLogs(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3)
		r.publish("mover", "a")
		r.nodes[0].until("it leads", func() bool { return second(admin.New(r.c).LeadCluster(r.ctx, "main", "main-1")) == nil })
		r.publish("mover", doomed)
		kill(t, r.nodes[2])
		r.publish("mover", "b", "c")
		kill(t, r.nodes[:2]...)
		for i := range 2 {
			r.spoil(r.nodes[i])
			r.reopen(i)
		}
		time.Sleep(time.Minute)
		r.reopen(2)
		r.force()
		r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", doomed, "b", "c")
	})
}

// Each server lacks the header of another old entry, so no checksum proves the copies of the others.
func TestNewEpochKeepsMessagesThatAFencedReplicaHas(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3)
		r.publish("mover", "w", "x", "y", "z", "z")
		time.Sleep(5 * time.Second)
		for i, n := range r.nodes { // a stop syncs the checkpoint
			n.stop()
			r.reopen(i)
			r.nodes[i].until("it is ready", r.nodes[i].Ready)
		}
		r.fillAndKill()
		for i, n := range r.nodes {
			r.check(must(bitrot.Publishes(n.config.Data))[1+i].Flip(9))
			r.spoil(n)
			r.reopen(i)
		}
		r.force()
		r.want("after the command", must(r.receive("mover", client.Durable("d"))), "w", "x", "y", "z", "z", "a", "b")
	})
}

func TestUnappliedEntriesAreRepairedAfterACrash(t *testing.T) {
	flip := func(at ...int) func(int, []bitrot.Record) error {
		return func(server int, records []bitrot.Record) error { return records[1+server].Flip(at[server]) }
	}
	for name, damage := range map[string]func(server int, records []bitrot.Record) error{
		"one header":                          flip(9, bitrot.Header+9, bitrot.Header+9),
		"all servers wait for another header": flip(9, 9, 9),
		"the headers of all segments":         func(_ int, records []bitrot.Record) error { return bitrot.Record{File: records[0].File}.Flip(28) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newLostRig(t, 3)
				r.fillAndKill()
				for i, n := range r.nodes {
					r.check(damage(i, must(bitrot.Publishes(n.config.Data))))
					r.reopen(i)
				}
				r.want("after the start", must(r.receive("mover", client.Durable("d"))), "a", "b", doomed, "d", "e", "f", "g")
				time.Sleep(time.Minute)
				for _, n := range r.nodes {
					if h := n.Services.All()[0]; !h.Running() || h.Replica != h.Seat || h.Epoch != 0 {
						t.Errorf("server %s has a new replica", n.config.Name)
					}
				}
			})
		})
	}
}

// The entry that has loaded the state of an epoch has no whole copy. The file of that state is still there.
func TestForceQuorumLoadsALostBeginningAgain(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newLostRig(t, servers)
				r.publish("mover", "a", doomed, "b", "c")
				kill(t, r.nodes...)
				for i, n := range r.nodes {
					r.check(must(bitrot.Publishes(n.config.Data))[3].Flip(bitrot.Header + 9))
					r.reopen(i)
				}
				r.force()
				r.nodes[0].until("the realm knows that the epoch has its state", func() bool { return r.nodes[0].Realm.View().Cluster("main").StateHash == "" })
				first := must(r.c.Publish(r.ctx, "mover", &message.Message{Body: []byte("d")})).ID
				kill(t, r.nodes...)
				for i, n := range r.nodes {
					r.spoil(n)
					r.reopen(i)
				}
				r.force()
				if id := must(r.c.Publish(r.ctx, "mover", &message.Message{Body: []byte("new")})).ID; id <= first {
					t.Errorf("a new message has the id %v, and an earlier one %v", id, first)
				}
				r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", doomed, "b", "new")
				r.want("behind the damage", takeBehind(t, r.nodes[0]), "d")
			})
		})
	}
}

func TestDamagedPagesAreReported(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDecaying(t, "async", 20)
		// A large page of another copy makes Pebble write a table, which no cache has.
		engine := d.nodes[2].Engines.Opened()[realm.Async]
		other := must(engine.Create(1<<40, raftlog.Copy{ReplicaID: 1}))
		if err := other.Checkpoint(cluster.Checkpoint{First: 1, Pages: []cluster.Page{{Key: []byte("large"), Value: make([]byte, 20<<20)}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		tables := must(filepath.Glob(filepath.Join(d.nodes[2].config.Data, "async", "data", "*.sst")))
		if len(tables) == 0 {
			t.Fatal("Pebble has no table")
		}
		for _, file := range tables {
			b := must(os.ReadFile(file))
			b[20] ^= 1 // Pebble searches for a single changed bit, and would take long to find none
			if err := os.WriteFile(file, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if v := d.verify(); v.Whole || v.Replicas[2].Damaged != 1 || len(v.Replicas[0].Problems) > 0 {
			t.Fatalf("%+v", v)
		}
		d.awaitProblem("service main-3 on server s3 has a damaged state on its disk, which no repair covers; if another service of the cluster is whole")
		d.wantEvent(2, "data-damaged")
		d.wantMetric(2, `perdure_cluster_damaged_entries{cluster="main"} 1`)
		d.nodes[2].stop()
		if err := os.RemoveAll(d.nodes[2].config.Data); err != nil {
			t.Fatal(err)
		}
		d.restart(2)
		d.awaitProblem("")
		d.lead(2)
		d.wantDelivery()
	})
}

// The only server cannot know what it had promised before its crash. The status names the way out.
func TestStatusNamesTheWayOutOfAFencedRealm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		r.fillAndKill()
		r.check(bitrot.Record{File: filepath.Join(r.nodes[0].config.Data, "sync", "watermark.recent")}.Flip(9))
		r.reopen(0)
		r.nodes[0].until("the status advises force-quorum", func() bool {
			time.Sleep(time.Second)
			e, err := health.Examine(r.ctx, r.c)
			return err == nil && strings.Contains(fmt.Sprintf("%+v", e), "run perdure realm force-quorum")
		})
	})
}
