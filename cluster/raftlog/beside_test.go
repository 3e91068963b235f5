package raftlog

import (
	"bytes"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// largeCheckpoint keeps entry 1 and frees entry 2.
func largeCheckpoint() cluster.Checkpoint {
	return cluster.Checkpoint{
		Applied: 2, First: 3, Dead: []cluster.Range{{Lo: 2, Hi: 3}},
		Pages: []cluster.Page{{Key: []byte("k"), Value: make([]byte, besideBytes)}},
	}
}

// wantPage checks and closes a capture with one page.
func wantPage(t *testing.T, c cluster.Capture, applied uint64, size int) {
	t.Helper()
	got := 0
	err := c.Pages(func(_, value []byte) error {
		got += len(value)
		return nil
	})
	if err = errors.Join(err, c.Close()); err != nil || c.Applied() != applied || got != size {
		t.Errorf("a capture at %d with %d bytes, want %d and %d: %v", c.Applied(), got, applied, size, err)
	}
}

// While a large checkpoint is written, no call of a group waits for it. Later checkpoints and captures
// keep their order, and Close completes them.
func TestGroupsContinueBesideALargeCheckpoint(t *testing.T) {
	for _, mode := range []Mode{Sync, Async} {
		t.Run(mode.String(), func(t *testing.T) {
			r := newJournalRig(t, mode)
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			r.quiet.Append(cluster.Write{Entries: []*pb.Entry{data(1, 1, "one"), data(2, 1, "two")}}, nil)
			journalOf(r.engine).keeping.Lock() // as if the write took long
			release := sync.OnceFunc(journalOf(r.engine).keeping.Unlock)
			defer release()
			must(r.quiet.Checkpoint(largeCheckpoint()))
			for !r.engine.beside.writing.Load() {
				runtime.Gosched()
			}
			first, err := r.quiet.Capture()
			must(err)
			hard := &pb.HardState{Term: new(uint64(2)), Vote: new(uint64(1)), Commit: new(uint64(3))}
			r.quiet.Append(cluster.Write{HardState: hard, Entries: []*pb.Entry{data(3, 2, "three")}}, nil)
			r.quiet.drain()
			must(r.quiet.Checkpoint(cluster.Checkpoint{Applied: 3, First: 3, Pages: []cluster.Page{{Key: []byte("k"), Value: []byte("new")}}}))
			r.flow(20) // appends, checkpoints and syncs of another group
			_, err = r.quiet.Command(1)
			must(err)
			release()
			wantPage(t, first, 2, besideBytes)

			r.reopen()
			last, err := r.quiet.Capture()
			must(err)
			wantPage(t, last, 3, len("new"))
			one, err := r.quiet.Command(1)
			must(err)
			state, _, err := r.quiet.InitialState()
			must(err)
			if _, err := r.quiet.Command(2); !errors.Is(err, cluster.ErrCollected) || !bytes.Equal(one, []byte("one")) || state.GetTerm() != 2 {
				t.Errorf("entry 1 is %q, entry 2 gives %v, and the term is %d", one, err, state.GetTerm())
			}
		})
	}
}

// A large checkpoint must not survive a crash that the entries before it do not survive.
func TestLargeCheckpointFollowsTheAppends(t *testing.T) {
	r := newJournalRig(t, Sync)
	entered, gate := make(chan struct{}), make(chan struct{})
	r.quiet.Append(cluster.Write{Entries: []*pb.Entry{data(1, 1, "one")}}, func(bool) {
		close(entered)
		<-gate // the append worker stands still
	})
	<-entered
	r.quiet.Append(cluster.Write{Entries: []*pb.Entry{data(2, 1, "two")}}, nil)
	if err := r.quiet.Checkpoint(largeCheckpoint()); err != nil {
		t.Error(err)
	}
	select {
	case <-r.engine.beside.add(0, func() { /* it follows the checkpoint */ }):
		t.Error("the checkpoint was written before the entries")
	case <-time.After(50 * time.Millisecond):
	}
	if r.engine.beside.writing.Load() {
		t.Error("the engine would not tidy, and so free no room for the entries")
	}
	close(gate)
}
