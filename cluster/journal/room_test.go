package journal

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/internal/testtier"
)

// If the disk is full, or no file can be opened, an append is refused before anything
// is written. Once there is room, the journal works as if that append had never been
// tried, and its records can be read back.
func TestNoRoom(t *testing.T) {
	testtier.Long(t)
	const many = 1 << 20
	fill := func(d *clustertest.SmallDisk) { usage, _ := d.GetDiskUsage(""); d.Resize(int64(usage.UsedBytes)) }
	for name, lack := range map[string]struct{ take, give func(*clustertest.SmallDisk) }{
		"disk": {fill, func(d *clustertest.SmallDisk) { d.Resize(many << 10) }},
		"disk without fallocate": {
			func(d *clustertest.SmallDisk) { d.ForbidReserving(); fill(d) },
			func(d *clustertest.SmallDisk) { d.Resize(many << 10) },
		},
		"files": {
			func(d *clustertest.SmallDisk) { d.SetFiles(0) },
			func(d *clustertest.SmallDisk) { d.SetFiles(many) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := clustertest.NewSmallDisk(vfs.NewMem(), many<<10, many)
			r := newRig(t, disk, MinSegmentBytes)
			rng := rand.New(rand.NewPCG(7, 7))
			refused := 0
			for round := range 200 {
				if round%10 == 5 && len(r.all) > 0 { // so that there are spare files, too
					first := r.at[0].Segment
					if first != r.j.Current() {
						if err := r.j.Release(first); err != nil {
							t.Fatal(err)
						}
						n := 0
						for n < len(r.at) && r.at[n].Segment == first {
							n++
						}
						r.all, r.at = r.all[n:], r.at[n:]
					}
				}
				recs := []Record{record(rng, 900), record(rng, 3000), record(rng, 900)}
				recs[0].More = rng.IntN(2) == 0
				lack.take(disk)
				had := len(r.at)
				var err error
				r.at, err = r.j.Append(r.at, recs)
				done := len(r.at) - had
				if err != nil && !errors.Is(err, ErrNoRoom) {
					t.Fatalf("round %d: %v", round, err)
				}
				if (err == nil) != (done == len(recs)) {
					t.Fatalf("round %d: %d of %d records have a position, and the error is %v", round, done, len(recs), err)
				}
				if err != nil {
					refused++
				}
				lack.give(disk)
				r.all = append(r.all, recs[:done]...)
				r.append(recs[done:]...)
				if round%20 == 19 {
					r.close()
					if got, at := r.open(); !slices.EqualFunc(got, r.all, same) || !slices.Equal(at, r.at) {
						t.Fatalf("round %d: %d records came back, want %d", round, len(got), len(r.all))
					}
				}
			}
			if refused < 50 {
				t.Errorf("only %d appends were refused", refused)
			}
			r.close()
		})
	}
}

// If a record is larger than a segment, all of its disk space is reserved before it is
// written.
func TestLargeRecordHasRoom(t *testing.T) {
	disk := clustertest.NewSmallDisk(vfs.NewMem(), 12*MinSegmentBytes, 100)
	r := newRig(t, disk, MinSegmentBytes)
	large := Record{Kind: 1, Data: make([]byte, 20*MinSegmentBytes)}
	if _, err := r.j.Append(nil, []Record{large}); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("a record that is larger than the disk: %v", err)
	}
	r.append(Record{Kind: 1, Data: make([]byte, 4*MinSegmentBytes)})
	r.close()
}
