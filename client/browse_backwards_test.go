package client

import (
	"math/rand/v2"
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// runs is a store: the first and the last id of each run of messages, ascending.
type runs [][2]uint64

// newest returns what backwards yields, and how many requests and messages that took.
func (s runs) newest(first, last, limit uint64, size int) (ids []uint64, requests, sent int) {
	f := &browseFrame{bytes: size}
	read := func(from, to, limit uint64, yield func(Stored) bool) error {
		requests++
		for _, r := range s {
			for id := max(from, r[0]); id <= min(to, r[1]); id++ {
				sent++
				if limit--; !yield(Stored{f: f, id: message.ID(id)}) || limit == 0 {
					return nil
				}
			}
		}
		return nil
	}
	_ = backwards(first, last, limit, read, func(m Stored) bool { // read returns no error
		ids = append(ids, uint64(m.id))
		return true
	})
	return ids, requests, sent
}

func TestBackwardsYieldsEachMessageOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var s runs
		var want []uint64
		end := uint64(0)
		for range random.IntN(6) {
			from := end + 1 + random.Uint64N(1<<random.IntN(50))
			end = from + random.Uint64N(1<<random.IntN(10))
			s = append(s, [2]uint64{from, end})
		}
		first, last := 1+random.Uint64N(100), end+random.Uint64N(100)-min(end, 50)
		for _, r := range slices.Backward(s) {
			for id := min(r[1], last); id >= max(r[0], first); id-- {
				want = append(want, id)
			}
		}
		limit := []uint64{0, 1, 26, 1000}[random.IntN(4)]
		if limit > 0 {
			want = want[:min(len(want), int(limit))]
		}
		if got, _, _ := s.newest(first, last, limit, []int{10, windowBytes / 3, 2 * windowBytes}[random.IntN(3)]); !slices.Equal(got, want) {
			t.Fatalf("%v from %d to %d, limit %d:\n got %v\nwant %v", s, last, first, limit, got, want)
		}
	}
}

func TestBackwardsReadsLittleOfALargeStore(t *testing.T) {
	for name, c := range map[string]struct {
		last           uint64
		requests, sent int
	}{
		"at the end":          {1e7, 1, 26},
		"before a long gap":   {2e7, 40, 500},
		"in an earlier epoch": {1 << 48, 80, 800},
	} {
		ids, requests, sent := runs{{1, 1e7}}.newest(1, c.last, 26, 10)
		if len(ids) != 26 || ids[0] != 1e7 || requests > c.requests || sent > c.sent {
			t.Errorf("%s: %d requests and %d messages for %v", name, requests, sent, ids)
		}
	}
}

func TestWindowsAvoidIDsThatForksHaveCutOff(t *testing.T) {
	id := func(epoch uint16, n uint64) uint64 { return uint64(message.MakeID(epoch, n)) }
	forks := []*perdurepb.Fork{{LastId: id(1, 50), Epoch: 2}, {LastId: id(2, 7), Epoch: 4}}
	for given, want := range map[uint64]uint64{
		id(4, 3): id(4, 3), id(3, 9): id(2, 7), id(2, 8): id(2, 7), id(2, 5): id(2, 5), id(1, 99): id(1, 50), id(0, 5): id(1, 50),
	} {
		if got := keptBound(forks, given); got != want {
			t.Errorf("%v: %v, want %v", message.ID(given), message.ID(got), message.ID(want))
		}
	}
}
