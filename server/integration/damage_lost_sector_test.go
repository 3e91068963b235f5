//go:build integration

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/internal/testnet"
)

// restartAll stops all servers, calls between for each, and starts them again. A stop syncs the checkpoint, and a start begins a segment.
func (r *lostRig) restartAll(between func(server int, data string)) {
	time.Sleep(5 * time.Second)
	for _, n := range r.nodes {
		n.stop()
	}
	for i, n := range r.nodes {
		between(i, n.config.Data)
		r.reopen(i)
	}
}

// zero clears the newest segment with messages from its beginning to the end of the header of its n-th entry with messages.
func (r *lostRig) zero(data string, n int) {
	records := must(bitrot.Publishes(data))
	file := records[len(records)-1].File
	records = slices.DeleteFunc(records, func(x bitrot.Record) bool { return x.File != file })
	b := must(os.ReadFile(file))
	clear(b[:records[n-1].Offset+bitrot.Header])
	r.check(os.WriteFile(file, b, 0o600))
}

// Each fenced log lacks other applied entries. The next epoch has all messages, whichever log it continues.
func TestNewEpochRepairsItsSource(t *testing.T) {
	for name, lost := range map[string][3]int{"one server is whole": {2, 0, 2}, "none is whole": {3, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newLostRig(t, 3, "durability: async")
				r.publish("mover", "a")
				r.restartAll(func(int, string) {})
				r.publish("mover", "b", "c", "d", "e")
				r.purge("mover", 2)
				r.restartAll(func(server int, data string) {
					if lost[server] > 0 {
						r.zero(data, lost[server])
					}
				})
				if time.Sleep(time.Minute); !r.healthy() { // a checkpoint may have kept the positions of the lost records
					r.force()
				}
				r.want("afterwards", must(r.receive("mover", client.Durable("d"))), "a", "c", "d", "e")
			})
		})
	}
}

// A new replica would meet the damaged table again. So the status names the way out, and no command goes round in a circle.
func TestDamagedTableNamesTheWayOut(t *testing.T) {
	for _, damaged := range [][]int{{0}, {0, 2}} {
		t.Run(fmt.Sprint(damaged), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newLostRig(t, 3, "durability: async")
				r.publish("mover", "a", "b")
				r.restartAll(func(int, string) {}) // a start writes a table
				r.publish("mover", "c")
				r.restartAll(func(server int, data string) {
					if !slices.Contains(damaged, server) {
						return
					}
					file := slices.Max(must(filepath.Glob(filepath.Join(data, "async", "data", "*.sst"))))
					r.check(bitrot.Record{File: file}.Flip(20))
				})
				r.nodes[1].until("the status names the way out", func() bool {
					time.Sleep(time.Second)
					status, err := r.c.Admin().Status(r.ctx)
					return err == nil && strings.Contains(fmt.Sprintf("%+v", *status), "cannot return: its disk has damage that no repair covers; stop the server")
				})
				if _, err := admin.New(r.c).ForceQuorum(r.ctx, "main", nil, true); err == nil {
					t.Fatal("the cluster is formed again on a damaged disk")
				}
				r.restartAll(func(server int, data string) {
					if slices.Contains(damaged, server) {
						r.check(os.RemoveAll(filepath.Join(data, "async")))
					}
				})
				if len(damaged) > 1 {
					r.force()
				}
				r.want("afterwards", must(r.receive("mover", client.Durable("d"))), "a", "b", "c")
			})
		})
	}
}

// The only other voter with data lacks a lost entry. The leader can neither send it nor commit its deletion.
func TestForceQuorumBesideAStuckLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3)
		r.publish("mover", "a")
		r.nodes[2].stop()
		r.publish("mover", doomed, "b")
		time.Sleep(5 * time.Second)
		r.nodes[0].stop()
		r.nodes[1].stop()
		r.check(os.RemoveAll(r.nodes[0].config.Data))
		r.spoil(r.nodes[1])
		for i := range r.nodes {
			r.reopen(i)
		}
		r.force()
		r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", "b")
	})
}

// Behind the lost entry, each server has lost other headers, so nothing proves a copy. The files have all messages even so.
func TestServersCompleteWhatTheySetAside(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3, "durability: async", "sync_interval: 10s")
		r.publish("mover", "a", doomed, "b", "c", "d", "e")
		kill(t, r.nodes...)
		for i, n := range r.nodes {
			r.check(must(bitrot.Publishes(n.config.Data))[2+i].Flip(9))
			r.spoil(n)
			r.reopen(i)
		}
		r.force()
		for _, n := range r.nodes {
			r.want("behind the damage", takeBehind(t, n), "b", "c", "d", "e")
		}
	})
}

// Two servers lose the end of their journals, behind their checkpoints. The third one was down, and has nothing of that time.
func TestStateAheadOfItsLogBeginsTheEpoch(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3, "durability: async")
		r.publish("mover", "a")
		r.nodes[2].stop()
		r.publish("mover", "b", "c", "d")
		time.Sleep(5 * time.Second)
		for _, n := range r.nodes[:2] {
			n.stop()
			last := must(bitrot.Publishes(n.config.Data))[3]
			b := must(os.ReadFile(last.File))
			clear(b[last.Offset:])
			r.check(os.WriteFile(last.File, b, 0o600))
		}
		for i := range r.nodes {
			r.reopen(i)
		}
		r.force()
		r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", "b", "c")
		if text := r.event("messages-lost"); !strings.Contains(text, "from id 4 to 4") {
			t.Errorf("the event is %q", text)
		}
	})
}
