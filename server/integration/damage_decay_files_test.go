//go:build integration

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/internal/testnet"
)

// aloneWithFiles is one server with the messages a and b, in two segments of an async cluster.
func aloneWithFiles(t *testing.T) (*lostRig, *decaying) {
	r := newLostRig(t, 1, "durability: async")
	r.publish("mover", "a")
	r.restartAll(func(int, string) {})
	r.publish("mover", "b")
	return r, &decaying{t: t, nodes: r.nodes, client: r.c}
}

// deleteFiles returns how many files of the first server have matched.
func (r *lostRig) deleteFiles(patterns ...string) (n uint64) {
	for _, pattern := range patterns {
		for _, path := range must(filepath.Glob(filepath.Join(r.nodes[0].config.Data, pattern))) {
			r.check(os.Remove(path))
			n++
		}
	}
	return n
}

func TestVerifySavesWhatAStartNeeds(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r, d := aloneWithFiles(t)
		data := r.nodes[0].config.Data
		deleted := r.deleteFiles("*/data/journal/*.seg", "*/registry", "copies.json")
		r.check(bitrot.Record{File: filepath.Join(data, "server.json")}.Flip(20))
		r.check(os.WriteFile(filepath.Join(data, "seats.json"), []byte("["), 0o600))
		for _, repaired := range []uint64{deleted + 2, 0} {
			if v := d.verify(); !v.Whole || v.Replicas[0].Repaired != repaired {
				t.Fatalf("%+v, want %d repairs", v, repaired)
			}
		}
		d.wantEvent(0, "data-repaired")
		if s := d.status(); !strings.Contains(fmt.Sprint(s.Warnings), "server s1 has repaired a missing or damaged file: "+data) {
			t.Errorf("warnings %q", s.Warnings)
		}
		r.publish("mover", "c")
		r.restartAll(func(int, string) {})
		r.want("after a restart", must(r.receive("mover", client.Durable("d"))), "a", "b", "c")
	})
}

func TestBackgroundVerificationSavesFiles(t *testing.T) {
	for pattern, within := range map[string]time.Duration{"async/data/journal/*.seg": 2 * time.Minute, "server.json": 62 * time.Minute} {
		t.Run(pattern, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r, d := aloneWithFiles(t)
				r.deleteFiles(pattern)
				time.Sleep(within)
				d.wantEvent(0, "data-repaired")
				r.ctx = t.Context()
				r.restartAll(func(int, string) {})
				r.want("after a restart", must(r.receive("mover", client.Durable("d"))), "a", "b")
			})
		})
	}
}

// The cluster has nothing in the engine of the realm group, but its server does not start without that engine.
func TestVerifyReportsAFileThatItCannotSave(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r, d := aloneWithFiles(t)
		path := filepath.Join(r.nodes[0].config.Data, "sync", "registry")
		r.check(os.Remove(path))
		r.check(os.Mkdir(path, 0o700))
		if v := d.verify(); v.Whole || v.Replicas[0].Damaged != 1 {
			t.Errorf("%+v", v)
		}
		d.awaitProblem("a start needs " + path)
		d.wantEvent(0, "data-damaged")
		r.check(os.Remove(path))
		time.Sleep(11 * time.Minute)
		d.awaitProblem("")
	})
}
