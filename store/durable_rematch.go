package store

import (
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// lastRematch says which messages an earlier matcher of a durable has judged. Without it, [Remains] would take a
// message that only the new matcher wants for an acknowledged one.
type lastRematch struct {
	singlePage
	through message.ID
}

// AppendPage implements [extension].
func (r *lastRematch) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(dst, uint64(r.through)), r.has(page)
}

// LoadPage implements [extension].
func (r *lastRematch) LoadPage(page uint64, value []byte) error {
	if err := r.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	r.through = message.ID(d.uint64())
	return d.end()
}

// mayRematch reports whether the matcher of d can change at a level.
func (d *durableState) mayRematch(level Level) bool {
	return d.outlet() || level >= LevelQueues && !d.keyed()
}

// rematch gives d a matcher for later messages. Its backlog stays. text is canonical.
func (d *durableState) rematch(text string, matcher *message.Matcher) {
	if d.options.Matcher != text {
		d.touch()
		d.store.unfile(d)
		d.options.Matcher, d.matcher = text, matcher
		d.store.file(d)
		d.noteRematch()
	}
}

// noteRematch records that another matcher has judged the messages that the store has had so far. An outlet
// records nothing, because its matcher also changes at level 1.
func (d *durableState) noteRematch() {
	if !d.outlet() {
		r := &d.extend().rematch
		r.touch()
		r.through = d.store.last()
	}
}

// Rematched returns the durables to which a definition gives another matcher. Below [LevelQueues], the machine would deploy
// that definition, and keep the old matchers. If it has done so, the commands in the result change them at that level.
func (m *Machine) Rematched(c *statepb.Deploy) (list []*statepb.AdoptDurable) {
	for _, s := range c.Stores {
		for _, w := range s.Durables {
			if d := m.byID[w.Id]; d != nil && !d.keyed() && d.options.Matcher != w.Matcher {
				// The level may not accept the new matcher yet.
				if options, _, err := m.definedOptions(w); err != nil || options.Matcher != d.options.Matcher {
					list = append(list, &statepb.AdoptDurable{Revision: c.Revision, Store: s.Id, Durable: w})
				}
			}
		}
	}
	return list
}

// catchUp gives d the matcher that the deployed definition has for it.
func (m *Machine) catchUp(d *durableState, w *statepb.Durable) Result {
	if m.level >= LevelQueues && d.mayRematch(m.level) {
		options, matcher, err := m.definedOptions(w)
		if err != nil {
			return Result{Code: InvalidMatcher, Detail: err.Error()}
		}
		d.rematch(options.Matcher, matcher)
	}
	return Result{Durable: d.id}
}
