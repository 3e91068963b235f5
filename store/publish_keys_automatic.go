package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// An automatic key is a publish key that a client has made by itself. It says when, by the client's clock. A store keeps
// these keys in a table of their own, and evicts the oldest page when that is full. It remembers the latest time that
// an evicted key had. A key with a later time cannot have been evicted, whatever the clocks do. So the store refuses
// only those unknown keys that it may have forgotten.

const (
	// maxKeyAhead is how far the time of an automatic key may be ahead of T, in milliseconds. A later one counts as a chosen
	// key: after its eviction, the store would refuse the keys of all clients whose clocks are right.
	maxKeyAhead = 5000
)

// evictedKeys describes the automatic keys that a store has evicted before their time.
type evictedKeys struct {
	singlePage
	made  uint64 // the latest time of one of them
	until int64  // the store's time at which the last of them would have expired
}

// evictable reports whether the store may forget a key early.
func (m *Machine) evictable(key *statepb.PublishKey) bool {
	return m.level >= LevelAutomaticKeys && key.MadeMs != 0 && key.MadeMs <= uint64(max(m.time, 0)/1e6)+maxKeyAhead
}

// forgotten reports whether s may have evicted a key that it does not know, and returns the answer to its transaction.
func (m *Machine) forgotten(s *storeState, key *statepb.PublishKey) (_ Result, may bool) {
	if e := &s.extensions().evicted; key.MadeMs == 0 || key.MadeMs > e.made || m.now(s) >= e.until {
		return Result{}, false
	}
	const text = "store %q has evicted automatic keys that were as new as this one, so it cannot tell whether this is a repeat"
	return Result{Code: KeyForgotten, Detail: fmt.Sprintf(text, s.spec.name)}, true
}

// evictKeys makes room for n automatic keys.
func (m *Machine) evictKeys(s *storeState, n int) {
	for k := &s.ext.automatic; len(k.pages) > 0 && k.count+n > MaxPublishKeys; {
		m.evictPage(s)
	}
}

// evictPage evicts the oldest page of automatic keys, and returns how many it had.
func (m *Machine) evictPage(s *storeState) int {
	k, e, now := &s.ext.automatic, &s.ext.evicted, m.now(s)
	p := k.pages[0]
	if now < p.until {
		e.touch()
		if now >= e.until {
			e.made = 0
		}
		e.until, e.made = max(e.until, p.until), max(e.made, p.made)
	}
	return k.expire(p.until)
}

// AppendPage implements [extension].
func (e *evictedKeys) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(dst, e.made, zigzag(e.until)), e.has(page)
}

// LoadPage implements [extension].
func (e *evictedKeys) LoadPage(page uint64, value []byte) error {
	if err := e.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	e.made, e.until = d.uint64(), unzigzag(d.uint64())
	return d.end()
}

// AutomaticKeys returns how many automatic keys the store has. [Store.PublishKeys] does not count them.
func (v Store) AutomaticKeys() int { return v.s.extensions().automatic.count }
