package hosted

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
)

// Entry i has the time i seconds. A status reads only a sample, and does not take it for the whole. The passes of a new
// leader read the rest.
func TestLargeLagIsSampled(t *testing.T) {
	const has, last = 10, 1_000_000
	reads := 0
	read := func(index uint64) ([]byte, error) {
		reads++
		return cluster.SealEntry(1, int64(index)*int64(time.Second), make([]byte, 72)), nil
	}
	var lag perdurepb.ClusterSites
	whole := measureLag(&lag, read, has, 1, last, last*int64(time.Second))
	if whole || lag.LagEntries != last-has || lag.LagMs != (last-has-1)*1000 || lag.LastEntry != has*int64(time.Second) || reads > lagEntries+2*nearEntries {
		t.Errorf("%v after %d reads", &lag, reads)
	}
	var tr trail
	now, since := tr.extend(1, mark{index: last}, nil, has)
	for ; since == nil; now, since = tr.extend(1, mark{index: last}, nil, has) {
		reads = 0
		if tr.reachBack(read, has); reads == 0 || reads > lagEntries || len(tr.marks) > maxMarks {
			t.Fatalf("a pass has read %d entries, and leaves %d marks", reads, len(tr.marks))
		}
	}
	if e, _ := openEntry(read, 1); now.bytes-since.bytes != (last-has)*e.bytes {
		t.Errorf("%+v since %+v", now, since)
	}
}

// A standby stays at one entry for long, and then catches up. Its mark stays exact, and later ones are never ahead of it.
func TestTrailIsBounded(t *testing.T) {
	const stays, last = 7, 10 * maxMarks
	var tr trail
	var since *mark
	for i := uint64(1); i <= last; i++ {
		_, since = tr.extend(1, mark{index: i}, map[uint64]uint64{1: 3 * i}, min(i, stays))
	}
	if len(tr.marks) > maxMarks || since == nil || since.messages != 3*stays {
		t.Fatalf("%d marks; the standby has %+v", len(tr.marks), since)
	}
	now, since := tr.extend(1, mark{index: last + 1}, map[uint64]uint64{2: 5}, last-100) // the first store is deleted
	if since == nil || since.index > last-100 || now.messages-since.messages < 3*100+5 {
		t.Errorf("%+v since %+v", now, since)
	}
	if _, since := tr.extend(2, mark{index: last + 9}, nil, last); since != nil {
		t.Errorf("a mark of an earlier term counts: %+v", since)
	}
}
