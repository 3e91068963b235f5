package messaging

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/store"
)

func TestLineupHasOnlyChangedMembers(t *testing.T) {
	roster := func(ids string) *store.Roster {
		r := &store.Roster{}
		for _, id := range ids { // a capital is the same member, but absent
			r.Members = append(r.Members, store.Member{ID: uint64(id | 0x20), Client: string(id), Absent: id < 'a'})
		}
		return r
	}
	var c lineups
	known := roster("abcde")
	for now, want := range map[string]struct {
		sent string
		kept []uint32
	}{
		"abcdef": {"f", []uint32{0, 0, 5}},
		"xabcde": {"x", []uint32{1, 0, 5}},
		"bcde":   {"", []uint32{0, 1, 4}},
		"aecd":   {"", []uint32{0, 0, 1, 1, 4, 1, 2, 2, 2}},
		"abCde":  {"C", []uint32{0, 0, 2, 3, 3, 2}},
		"":       {},
	} {
		r := roster(now)
		l, sent := c.of(known, r), ""
		for _, m := range l.members {
			sent += m.Client
		}
		if sent != want.sent || !slices.Equal(l.kept, want.kept) || l.ordinals['d'] != uint32(r.Ordinal('d')) {
			t.Errorf("%s: sends %q, keeps %v, ordinals %v", now, sent, l.kept, l.ordinals)
		}
		if whole := c.of(nil, r); len(whole.members) != len(now) || whole.kept != nil {
			t.Errorf("%s: a new client gets %d members", now, len(whole.members))
		}
		if c.of(known, r) != l {
			t.Errorf("%s: the second stream computes the lineup again", now)
		}
	}
}
