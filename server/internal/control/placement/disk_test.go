package placement

import (
	"testing"
	"time"

	"github.com/perdure/perdure/internal/histogram"
)

type timedDisk struct {
	Disk
	syncs histogram.Histogram
	now   time.Duration
}

// windows adds one window for each duration. Each also has a very quick and a very slow sync.
func (d *timedDisk) windows(milliseconds ...time.Duration) *timedDisk {
	for _, ms := range milliseconds {
		for _, took := range []time.Duration{0, ms * time.Millisecond, time.Minute} {
			d.syncs.Record(took)
		}
		d.now += windowTime
		d.See(d.now, d.syncs.Counts())
	}
	return d
}

func TestOnlyAQuickMajorityTakesOver(t *testing.T) {
	for name, tt := range map[string]struct {
		disks [][]time.Duration // the leader's is the first
		want  int
	}{
		"slow leader":         {[][]time.Duration{{120, 120}, {2, 2}, {2, 2}}, 2},
		"one bad window":      {[][]time.Duration{{2, 120}, {2, 2}, {2, 2}}, 0},
		"a little slower":     {[][]time.Duration{{120, 120}, {40, 40}, {40, 40}}, 0},
		"quick enough":        {[][]time.Duration{{20, 20}, {1, 1}, {1, 1}}, 0},
		"two slow disks":      {[][]time.Duration{{120, 120}, {120, 120}, {2, 2}}, 0},
		"all become slow":     {[][]time.Duration{{120, 120}, {2, 120}, {2, 120}}, 0},
		"one does not answer": {[][]time.Duration{{120, 120}, {2, 2}}, 0},
	} {
		reports := map[uint64]DiskReport{}
		for i, windows := range tt.disks {
			reports[uint64(i)] = new(timedDisk).windows(windows...).Report(0)
		}
		got := new(timedDisk).windows(tt.disks[0]...).Quicker(25*time.Millisecond, []uint64{0, 1, 2}, reports)
		if len(got) != tt.want {
			t.Errorf("%s: the servers %v take over", name, got)
		}
	}
}

func TestLeadershipDoesNotReturnToASlowDisk(t *testing.T) {
	d := new(timedDisk).windows(120, 120)
	d.Shun()
	d.now += time.Hour
	d.windows(120, 2, 120)
	if !d.Report(d.now).Shunned || d.Slow() == 0 {
		t.Error("time, or one good window, heals the disk")
	}
	d.windows(2, 2)
	next := new(timedDisk).windows(120, 120)
	if next.Quicker(25*time.Millisecond, []uint64{0, 1, 2}, map[uint64]DiskReport{0: d.Report(d.now), 2: {}}) != nil {
		t.Error("the next leader hands over at once")
	}
	if d.Report(d.now+ShunnedFor).Shunned || d.Slow() != 0 {
		t.Error("a quick disk stays shunned")
	}
}

func TestAHungDiskGivesWayOnlyToDisksThatWork(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		waits [3][]time.Duration // one for each second; the leader's are the first
		want  int
	}{
		"one hangs":                  {[3][]time.Duration{{s, 2 * s}, {0, 0}, {0, 0}}, 2},
		"a short wait":               {[3][]time.Duration{{0, s}, {0, 0}, {0, 0}}, 0},
		"all hang":                   {[3][]time.Duration{{8 * s, 9 * s}, {7 * s, 8 * s}, {2 * s, 3 * s}}, 0},
		"two hang":                   {[3][]time.Duration{{8 * s, 9 * s}, {7 * s, 8 * s}, {0, 0}}, 0},
		"the others have just ended": {[3][]time.Duration{{2 * s, 3 * s}, {2 * s, 0}, {2 * s, 0}}, 0},
		"the others have recovered":  {[3][]time.Duration{{9 * s}, {9 * s, 0, 0, 0, 0, 0, 0, 0}, {0}}, 2},
	} {
		var disks [3]Disk
		reports := map[uint64]DiskReport{}
		for i := range disks {
			for second, hung := range tt.waits[i] {
				disks[i].SeeWait(time.Duration(second)*s, hung)
			}
			r := disks[i].Report(0)
			r.Shunned = true // a slow disk is still better than a hung one
			reports[uint64(i)] = r
		}
		got := disks[0].Quicker(s, []uint64{0, 1, 2}, reports)
		if len(got) != tt.want {
			t.Errorf("%s: the servers %v take over", name, got)
		}
	}
}
