package journal

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Damage costs only the records that it touches: in data, in a record's header, and in both headers of a segment.
func TestSalvageFindsEveryWholeRecord(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	r := newRig(t, vfs.NewMem(), MinSegmentBytes)
	for range 200 {
		x := record(rng, 900)
		x.Data = append(x.Data, 1)
		x.Summed = false
		r.append(x)
	}
	r.close()
	spoil := func(name string, offset uint32) {
		f, err := r.fs.OpenReadWrite("j/"+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 1)
		_, err = f.ReadAt(b, int64(offset))
		_, written := f.WriteAt([]byte{^b[0]}, int64(offset))
		if err := errors.Join(err, written, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	spoil(segmentName(r.at[0].Segment), r.at[0].Offset+9)
	spoil(segmentName(r.at[50].Segment), r.at[50].Offset+recordHeader)
	spoil(segmentName(r.at[100].Segment), 0)
	spoil(segmentName(r.at[150].Segment), 0)
	spoil(headName(r.at[150].Segment), 0)
	want := slices.Concat(r.all[1:50], r.all[51:])
	slices.SortFunc(want, func(a, b Record) int { return cmp.Compare(a.Generation, b.Generation) })
	if head, err := r.fs.Create("j/"+headName(999), vfs.WriteCategoryUnspecified); err != nil || head.Close() != nil { // its segment is missing
		t.Fatal(err)
	}
	s, err := Salvage(r.fs, "j", 1, 2, 3)
	if err != nil {
		t.Fatal(err)
	}
	var got []Record
	for i, x := range s.Records {
		if x.Data, err = s.Data(i); err != nil {
			t.Fatal(err)
		} else if x.Data != nil {
			got = append(got, x)
		}
	}
	if err := s.Close(); err != nil || s.Lost != 2 || len(s.Records) != len(got)+1 || !slices.EqualFunc(got, want, same) {
		t.Errorf("%d of %d records, %d lost: %v", len(got), len(want), s.Lost, err)
	}
}
