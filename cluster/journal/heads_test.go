package journal

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A disk loses the first sector of each segment. Only the records in those sectors are lost, below the floor and above it.
func TestSegmentsWithoutTheirFirstSector(t *testing.T) {
	const sector = 512
	for _, earlier := range []bool{false, true} { // an earlier release has written the journal, and this one has opened it once
		rng := rand.New(rand.NewPCG(9, 1))
		r := newRig(t, vfs.NewMem(), MinSegmentBytes)
		for range 60 {
			r.append(Record{Kind: 1, Index: rng.Uint64(), Data: make([]byte, 300)})
		}
		full := r.j.Full()
		floor := full[len(full)/2]
		if err := r.j.Raise(floor); err != nil {
			t.Fatal(err)
		}
		r.close()
		fs := r.opts.FS
		r.opts.Floor, r.opts.SkipsDamage, r.opts.Written = floor, true, r.j.Stable()
		if earlier {
			for _, n := range append(full, r.j.Current()) {
				r.j.dropHead(n)
			}
			r.open()
			r.close()
		}
		var segments []uint64
		for _, p := range r.at {
			if !slices.Contains(segments, p.Segment) {
				segments = append(segments, p.Segment)
				name := fs.PathJoin("j", segmentName(p.Segment))
				b := contents(t, fs, name)
				clear(b[:sector])
				write(t, fs, name, b)
			}
		}
		_, replayed := r.open()
		if got := r.j.Mended(); !slices.Equal(got, segments) {
			t.Errorf("it has repaired the headers of %v, want %v", got, segments)
		}
		for i, p := range r.at {
			rec, err := r.j.Read(p)
			if whole := p.Offset >= sector; whole != (err == nil && same(rec, r.all[i])) || whole && p.Segment >= floor && !slices.Contains(replayed, p) {
				t.Errorf("record %d at %v: %v", i, p, err)
			}
		}
		for _, n := range full {
			if err := r.j.Release(n); err != nil {
				t.Fatal(err)
			}
		}
		names, err := fs.List("j")
		if names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, headSuffix) }); err != nil || len(names) != r.j.Stats().Segments {
			t.Errorf("the copies are %v, for %d segments: %v", names, r.j.Stats().Segments, err)
		}
		r.close()
	}
}

// A power cut leaves the copy of a header without the content of its segment. That is a torn write.
func TestCopyOfAHeaderProvesNothing(t *testing.T) {
	r := newRig(t, vfs.NewMem(), MinSegmentBytes)
	r.append(Record{Kind: 1, Data: []byte("never synced")})
	r.close()
	write(t, r.opts.FS, r.opts.FS.PathJoin("j", segmentName(1)), make([]byte, 200))
	r.opts.SkipsDamage = true
	got, _, err := r.try()
	if _, left := r.j.copyOf(1); err != nil || len(got) > 0 || len(r.j.Mended()) > 0 || left {
		t.Fatalf("%v, %v; the copy is left: %v", got, err, left)
	}
	r.close()
}
