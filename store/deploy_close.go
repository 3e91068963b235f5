package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// A definition may delete a store only if that is empty. But the realm and the cluster share no log, so the
// cluster could confirm a message between the count and the deletion. The server therefore closes the store
// before it counts. A closed store takes no message whose publisher waits for an answer. All else continues.
//
// The invariant: the realm accepts the definition only in the state that the closure names, and the stores
// open only when the cluster has the definition of a later state. By then, the deletion has either
// happened here, or can never happen. No clock takes part.
//
// For example, a server closes a store in revision 7, finds it empty, and stalls. The cluster's leader
// makes the realm count a change, and then reopens the store. When the server continues, the realm refuses its definition.

// RealmState names a state of the realm: its revision, and its count of other changes.
type RealmState struct{ Revision, Changes uint64 }

// Before reports whether the realm has s earlier than other.
func (s RealmState) Before(other RealmState) bool {
	return cmp.Or(cmp.Compare(s.Revision, other.Revision), cmp.Compare(s.Changes, other.Changes)) < 0
}

// closure has the closed stores. It has a page exactly while there are some: revision, changes, and the ids.
type closure struct {
	singlePage
	state  RealmState // the latest one for which a store was closed
	stores []uint64   // ascending
}

// AppendPage implements [durable.Source].
func (c *closure) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(putInts(dst, c.state.Revision, c.state.Changes), c.stores...), c.has(page)
}

func (c *closure) load(page uint64, value []byte) error {
	d := decoder{b: value}
	c.state = RealmState{d.uint64(), d.uint64()}
	for len(d.b) > 0 && !d.failed {
		c.stores = append(c.stores, d.uint64())
	}
	d.failed = d.failed || len(c.stores) == 0 || !slices.IsSorted(c.stores)
	return cmp.Or(d.end(), c.loaded(page))
}

func (c *closure) holds(store uint64) bool {
	_, found := slices.BinarySearch(c.stores, store)
	return found
}

// endBefore opens all stores if they were closed before a state, whose definition the cluster has.
func (c *closure) endBefore(state RealmState) {
	if c.state.Before(state) {
		c.drop()
		c.state, c.stores = RealmState{}, nil
	}
}

// AppendCloseStores appends a CloseStores, which needs [LevelClose] and may be repeated.
func AppendCloseStores(dst []byte, state RealmState, stores []uint64) []byte {
	return appendProto(dst, kindCloseStores, &statepb.CloseStores{Revision: state.Revision, Changes: state.Changes, Stores: stores})
}

// AppendReopenStores appends a ReopenStores, which needs [LevelClose] and may be repeated. The realm must have had the state.
func AppendReopenStores(dst []byte, state RealmState) []byte {
	return appendProto(dst, kindReopenStores, &statepb.ReopenStores{Revision: state.Revision, Changes: state.Changes})
}

// closeStores applies a CloseStores. It also closes a store that the next definition is still to create.
func (m *Machine) closeStores(c *statepb.CloseStores) Result {
	if len(c.Stores) == 0 {
		return invalid("a closure needs a store")
	}
	if m.revision > c.Revision {
		return Result{} // the realm will refuse the definition
	}
	x := &m.closure
	x.touch()
	if state := (RealmState{c.Revision, c.Changes}); x.state.Before(state) {
		x.state = state
	}
	x.stores = append(x.stores, c.Stores...)
	slices.Sort(x.stores)
	x.stores = slices.Compact(x.stores)
	return Result{}
}

// reopenStores applies a ReopenStores.
func (m *Machine) reopenStores(c *statepb.ReopenStores) Result {
	if m.revision >= c.Revision { // otherwise a deletion may still be on its way
		m.closure.endBefore(RealmState{c.Revision, c.Changes})
	}
	return Result{}
}

// Closed returns the state of the realm for which stores are closed, and reports whether some are.
func (m *Machine) Closed() (RealmState, bool) { return m.closure.state, m.closure.there }

// closedFor returns a closed store to which a command would add messages, or nil.
func (m *Machine) closedFor(c []byte) *storeState {
	var stores []uint64
	switch c[0] {
	case kindPublish, kindPublishControl, kindPublishWanted:
		if p, ok := decodePublish(c); ok && p.session != 0 { // without a session, nobody would hear of the refusal
			stores = append(stores, p.store)
		}
	case kindForward, kindBelated:
		if len(c) >= 1+8 {
			stores = append(stores, binary.LittleEndian.Uint64(c[1:]))
		}
	case kindTransact:
		t, _ := decodeTransact(c)
		for _, p := range t.GetPosts() {
			stores = append(stores, p.Store)
		}
	}
	if i := slices.IndexFunc(stores, m.closure.holds); i >= 0 {
		return m.store(stores[i])
	}
	return nil
}

// isClosed returns the result for messages to a closed store. As after a seal, each sender connects again and repeats them.
func isClosed(s *storeState) Result {
	return Result{Code: Sealed, Detail: fmt.Sprintf("store %q takes no messages until a change of the realm definition has ended; try again", s.spec.name)}
}
