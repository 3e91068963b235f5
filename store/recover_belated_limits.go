package store

import "github.com/perdure/perdure/message"

// A limit discards the oldest ids, but a belated message is old and has the newest id (see recover_belated.go).
//
// The newest messages of a durable cause its excess. Invariant: the belated ones among them leave themselves, and only the others
// push out older ids. For example, a full durable has a, b and c, and gets a belated x and then d. It keeps b, c and d.

// yields reports whether a full durable discards a message in place of its oldest one. All messages of a batch agree.
func (s *storeState) yields(id message.ID) bool {
	at, _ := s.extensions().belated.at(id)
	return uint64(id) <= at.series && belated(at.number) > forValues
}

// mayHaveBelated reports whether an open message of d is as old as the store's last belated one.
func (d *durableState) mayHaveBelated() bool {
	pages := d.store.extensions().belated.pages
	return len(pages) > 0 && d.open().Overlaps(0, message.ID(pages[len(pages)-1].last().series))
}

// belatedExcess returns the messages that have found d full and must yield, and their volume. It searches the batches
// of at most so many newest messages.
func (d *durableState) belatedExcess(spared []Range, over volume, newest uint64, e *effort) (excess []Range, weight volume) {
	if !d.mayHaveBelated() {
		return nil, weight
	}
	open := d.open()
	for seen := uint64(0); seen < min(newest, open.Len()) && over != (volume{}) && e.left(); {
		b, ok := d.store.index.get(open.At(open.Len() - 1 - seen))
		if !ok {
			break // drop reports such damage
		}
		whole := Range{b.first, b.last()}
		some, v := d.oldestIn(Range{max(whole.First, d.reprieve().last+1), whole.Last}, spared, over, e)
		if d.store.yields(whole.First) {
			excess = append(excess, some...)
			weight = weight.plus(v)
		}
		over = over.minus(v)
		seen += open.Count(whole.First, whole.Last)
	}
	return excess, weight
}

// shedBelated discards the belatedExcess of a durable whose limits the machine applies.
func (m *Machine) shedBelated(d *durableState, newest uint64) error {
	if !d.mayHaveBelated() || d.rules.DiscardNewest {
		return nil
	}
	excess, _ := d.belatedExcess(nil, d.beyond(d.charged()), newest, new(m.piece()))
	for _, r := range excess {
		if err := m.shed(d, r.First, r.Last, Discarded); err != nil {
			return err
		}
	}
	return nil
}

// fitting returns those of the belated values for which the keyed durable d has room. Each has so many bytes.
// The others must not arrive at all: a value that replaces another one and then yields would leave its key with none.
func (d *durableState) fitting(values []renewal, each uint64) []renewal {
	if !limits(d.rules) || d.rules.DiscardRefuse || d.weighing() {
		return values
	}
	held, fit := d.charged(), values[:0]
	for _, c := range values {
		after := held.plus(volume{1, each})
		if c.old.present() {
			after = after.minus(volume{1, d.weigh(c.old.id, 1)})
		}
		if d.beyond(after) == (volume{}) {
			held = after
			fit = append(fit, c)
		}
	}
	return fit
}
