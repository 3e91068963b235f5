package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/bitrot"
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
				r.force()
				r.want("after the command", must(r.receive("mover", client.Durable("d"))), "a", "c", "d", "e")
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
				if _, err := r.c.Admin().ForceQuorum(r.ctx, "main", nil, true); err == nil {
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
