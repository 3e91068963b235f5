package client

import (
	"context"
	"slices"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// Put sets the value of a key of a map. The value counts as a message of the transaction: it has a
// receipt, whose ID is the new revision. If several calls set one key, the last one counts.
//
// Here and in the other methods that take a map, the same Client must have opened it. The fences of
// Map.Fenced apply to the whole transaction.
func (t *Tx) Put(m *Map, key string, value []byte, opts ...PutOption) *Tx {
	if !t.uses(m, key) {
		return t
	}
	if slices.ContainsFunc(t.deleted[key], m.sharesKeys) {
		return t.fail(clienterr.Refusal(ErrInvalidArgument, nil, "it deletes key %q of map %s and then sets it, but the cluster deletes last; omit the Delete",
			key, m.durable()))
	}
	return t.post(m.endpoint, m, m.message(key, value, opts))
}

// Delete deletes keys of a map. Keys that do not exist are not an error. The cluster deletes the keys
// after it has stored all messages of the transaction, so a later Put of such a key is refused.
func (t *Tx) Delete(m *Map, keys ...string) *Tx {
	if len(keys) == 0 || !t.uses(m, keys...) {
		return t
	}
	if t.deleted == nil {
		t.deleted = map[string][]*Map{}
	}
	for _, key := range keys {
		t.deleted[key] = append(t.deleted[key], m)
	}
	t.deletes = append(t.deletes, m.keys(slices.Clone(keys))...)
	return t
}

// ExpectRevision makes the transaction fail with ErrConflict unless a key has this revision; 0 means
// that there is no such key. The condition concerns the map before the transaction.
// Prefer ExpectVersion: a store that is created again begins its revisions anew.
func (t *Tx) ExpectRevision(m *Map, key string, revision message.ID) *Tx {
	if t.uses(m, key) {
		t.expected = append(t.expected, m.condition(key, revision)...)
	}
	return t
}

// ExpectVersion is ExpectRevision with a lineage. If the store has another lineage, the error is
// ErrConflict, too.
func (t *Tx) ExpectVersion(m *Map, key string, v Version) *Tx {
	if !t.uses(m, key) {
		return t
	}
	if err := v.check(); err != nil {
		return t.fail(err)
	}
	t.expected = append(t.expected, m.conditionOn(key, v)...)
	return t
}

// uses adds a map to the transaction, with its fences. It reports whether the transaction may name the keys.
func (t *Tx) uses(m *Map, keys ...string) bool {
	if t.frozen() {
		return false
	}
	if m == nil || m.c != t.c { // its names could mean another map in the realm of this client
		t.fail(clienterr.Refusal(ErrInvalidArgument, nil, "the map is nil, or another client has opened it; open it with this client"))
	} else if err := checkKeys(keys...); err != nil {
		t.fail(err)
	} else if !slices.Contains(t.maps, m) {
		t.maps = append(t.maps, m)
		for _, f := range m.fences {
			t.Fenced(f)
		}
	}
	return t.err == nil
}

// recreates is Map.recreates for all maps of the transaction. It reports whether another try may succeed.
func (t *Tx) recreates(ctx context.Context, err error) (some bool) {
	for _, m := range t.maps {
		some = m.recreates(ctx, err) || some
	}
	return some
}

// sharesStore reports whether two maps belong to one store.
func (m *Map) sharesStore(o *Map) bool {
	return m.endpoint == o.endpoint || m.opened.GetStore() == o.opened.GetStore()
}

// sharesKeys reports whether a change of a key in one map also changes it in the other.
func (m *Map) sharesKeys(o *Map) bool {
	if m.opened.GetIndependent() || o.opened.GetIndependent() {
		return m.sharesStore(o) && m.durable() == o.durable()
	}
	return m.sharesStore(o) && m.opened.GetKeyField() == o.opened.GetKeyField()
}

// durable returns the name of the map, or "" if m is nil.
func (m *Map) durable() string {
	if m == nil {
		return ""
	}
	return m.opened.GetDurable()
}
