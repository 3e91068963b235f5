package store

import (
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
)

// A publisher that gives a lost message back knows its old id, and so its number. Only the old site knows its series.
// So the low half of a series names its family, from [LevelRecover] on: the first store, the epoch of its ids, and the
// links since. Such a message gets a vague series, which has only the family. Vague series cross in any order, so each store
// records their numbers one by one, as aliases.

const (
	familyBits = math.MaxUint32

	// vagueSeries is the high half of a vague series. A store that has a later number of the family has had the message too.
	vagueSeries = 0x76616775 << 32
	// lateSeries is the same, but a later number proves nothing: it may have overtaken the message, or belong to another history.
	lateSeries = vagueSeries + 1<<32
)

func vague(series uint64) bool {
	return series&^familyBits == vagueSeries || series&^familyBits == lateSeries
}

// familyOf returns the family of the messages that were published to a store in the epoch of an id.
func familyOf(store string, id message.ID) uint64 {
	var buffer [64]byte
	return xxhash.Sum64(putText(putInts(buffer[:0], uint64(id.Epoch())), store)) & familyBits
}

func (s *storeState) family(id message.ID) uint64 { return familyOf(s.spec.name, id) }

// CameBy reports whether a message was published to the first of some stores, and has crossed the links from all of them.
func (l LostMessage) CameBy(stores []string) bool {
	o := Origin{Series: vagueSeries | familyOf(stores[0], l.Number)}
	for _, from := range stores {
		o = o.via(from)
	}
	return l.Series != 0 && l.Series&familyBits == o.Series&familyBits
}

// ownSeries returns the series of a message that is published to s.
func (m *Machine) ownSeries(s *storeState, id message.ID) uint64 {
	series := s.ext.branches.of(id) ^ m.term*spread
	if m.level >= LevelRecover {
		series = series&^familyBits | s.family(id)
	}
	return max(1, series)
}

// VagueSeries returns the series for a message that a fork has cut off, and that its publisher gives back. It is 0 for a store
// without links. crossed is as in [Store.Receivers].
func (v Store) VagueSeries(id message.ID, crossed map[string]Positions) uint64 {
	s := v.s
	if len(s.outlets) == 0 {
		return 0
	}
	// A restored store gives ids again, so a destination may know this one as that of another message.
	fork, _ := forkAfter(s.history.forks, id.Epoch())
	branches := s.extensions().branches.list
	loaded := slices.ContainsFunc(branches[min(1, len(branches)):], func(b branch) bool { return b.after.Epoch() == id.Epoch() && b.after < fork.Last })
	loaded = loaded || s.history.reusedIn(id.Epoch()) != 0
	for _, d := range s.outlets {
		have, answered := crossed[d.name]
		if passed, ours := s.passed(id, have); passed && !ours || loaded && !answered {
			return lateSeries | s.family(id)
		}
	}
	return vagueSeries | s.family(id)
}

// lastOfFamily returns the last number of the series in a family that has arrived most recently, or 0.
func (x *arrivals) lastOfFamily(series uint64, epoch uint16) message.ID {
	for _, a := range slices.Backward(x.list) {
		if a.series&familyBits == series&familyBits && a.last.Epoch() == epoch {
			return a.last
		}
	}
	return 0
}

func aliasOf(series uint64, number message.ID) message.ID {
	return alias.OfNumber(uint32(series), number)
}

// hasNumber reports whether the store has recovered a message with this origin, or has got it in a vague series.
func (x *storeExtensions) hasNumber(series uint64, number message.ID) bool {
	return series != 0 && x.recovered.ids.Contains(aliasOf(series, number))
}

// noteNumbers records the messages of an origin for hasNumber.
func (x *storeExtensions) noteNumbers(o Origin) {
	for _, r := range o.Numbers {
		first := aliasOf(o.Series, r.First)
		x.recovered.add(first, first+r.Last-r.First)
	}
}

// knows reports whether the store has had some of the messages of a batch that a link brings, and whether it has had all.
func (x *storeExtensions) knows(o Origin) (some, all bool) {
	if !vague(o.Series) {
		return x.arrivals.knows(o)
	}
	all = true
	for _, r := range o.Numbers {
		var last message.ID
		if o.Series&^familyBits == vagueSeries {
			last = x.arrivals.lastOfFamily(o.Series, r.First.Epoch())
		}
		for i, first := message.ID(0), aliasOf(o.Series, r.First); i <= r.Last-r.First; i++ {
			had := r.First+i <= last || x.recovered.ids.Contains(first+i)
			some, all = some || had, all && had
		}
	}
	return some, all
}
