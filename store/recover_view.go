package store

import "github.com/perdure/perdure/message"

// A recovery reads these views, so that a store behind a link gets no message twice.

// OriginOf returns the origin of a message that the store has. The series is 0 if it has none.
func (v Store) OriginOf(id message.ID) (series uint64, number message.ID) {
	s, _ := v.s.extensions().origins.at(id)
	return s.series, s.numberOf(id)
}

// InOrder reports whether a lost message would cross links in its own series now. A store that has kept it then skips it.
func (v Store) InOrder(l LostMessage) bool {
	return l.Series != 0 && !v.OnlyOwes(l) && l.Number > v.s.extensions().arrivals.last(l.Series)
}

// LastNumbers returns the last numbers of those series that have reached the store by the links from some stores.
func (v Store) LastNumbers(series []uint64, passed []string) map[uint64]message.ID {
	numbers := map[uint64]message.ID{}
	for _, first := range series {
		o := Origin{Series: first}
		for _, from := range passed {
			o = o.via(from)
		}
		if last := v.s.extensions().arrivals.last(o.Series); last != 0 {
			numbers[first] = last
		}
	}
	return numbers
}
