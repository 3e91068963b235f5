package raftlog

import (
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

func TestHugeCheckpointIsIngested(t *testing.T) {
	for _, tt := range []struct {
		mode   Mode
		tables uint64
	}{{Sync, 1}, {Async, 1}, {Sync, 0}} {
		mode := tt.mode
		r := newJournalRig(t, mode)
		fs, path := r.engine.opts.FS, journalOf(r.engine).ingestPath()
		if tt.tables == 0 { // the engine cannot write its table, and takes a batch
			succeed(t, fs.MkdirAll(fs.PathJoin(path, "in the way"), 0o700))
		}
		var entries []*pb.Entry
		for i := range uint64(100) {
			entries = append(entries, data(i+1, 1, "entry"))
		}
		r.quiet.Append(cluster.Write{Entries: entries}, nil)
		succeed(t, r.quiet.Checkpoint(cluster.Checkpoint{Applied: 90, First: 91, Pages: []cluster.Page{{Key: []byte("gone"), Value: []byte("x")}}}))
		huge := cluster.Checkpoint{
			Applied: 100, First: 101, Dead: []cluster.Range{{Lo: 2, Hi: 40}, {Lo: 41, Hi: 42}, {Lo: 50, Hi: 95}},
			Pages: []cluster.Page{{Key: []byte("gone")}, {Key: []byte("1")}},
		}
		value := make([]byte, r.engine.opts.MemTableBytes)
		for i := ingestMemTables; i > 0; i-- {
			huge.Pages = append(huge.Pages, cluster.Page{Key: fmt.Append(nil, i), Value: value})
		}
		succeed(t, r.quiet.Checkpoint(huge))
		SyncCheckpoints(r.quiet)
		if n := journalOf(r.engine).db.Metrics().Ingest.Count; n != tt.tables {
			t.Errorf("%v: Pebble has ingested %d tables", mode, n)
		}
		succeed(t, fs.RemoveAll(path))
		wantSoundFiles(t, r.engine)
		r.reopen()
		c, err := r.quiet.Capture()
		succeed(t, err)
		wantPage(t, c, 100, ingestMemTables*len(value))
		for index, kept := range map[uint64]bool{1: true, 2: false, 39: false, 40: true, 41: false, 90: false, 94: false, 95: true, 100: true} {
			if _, err := r.quiet.Command(index); (err == nil) != kept {
				t.Errorf("%v: entry %d: %v", mode, index, err)
			}
		}
	}
}
