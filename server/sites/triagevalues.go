package sites

import (
	"context"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// A last-value durable behind a link takes each arriving message for the newest value of its key.
//
// So a lost message crosses only if its key has no value there, or if the origin of that value proves that it is older.
// The leader cannot see the keys in a backlog, so the links must be empty. A message that waits for its key holds up no other.
// For example, rio has lost gold=2 and tin=2. hq has gold=1 from before them, and tin=3 from after the promotion. Only gold crosses.

// newerValues begins the target in words of a message that waits for its key.
const newerValues = "keys with newer values behind "

// keyBehind is the key of a message in a last-value durable behind an outlet.
type keyBehind struct {
	Room  int
	Value *valueOrigin // nil if the key has no value
	key   []byte
}

// valueOrigin says where a value was published. It is zero if that is not known.
type valueOrigin struct {
	Series uint64
	Number message.ID
}

// keysOf returns the keys of a message in those of its rooms that have keys.
func (l *linkRooms) keysOf(b message.Batch, i int, rooms map[string][]int) (keys []keyBehind) {
	for _, list := range rooms {
		for _, at := range list {
			if l.Rooms[at].Values != nil {
				keys = append(keys, keyBehind{Room: at, key: l.Rooms[at].Values.keyOf(b, i)})
			}
		}
	}
	return keys
}

// valuesBehind is a last-value durable at the end of a trail.
type valuesBehind struct {
	Trail          trail
	durable, field string
}

func (v *valuesBehind) keyOf(b message.Batch, i int) []byte {
	keys := b.Keys(v.field)
	return keys.Key(i, nil)
}

// findValues asks for the present values of the keys of some messages.
func (l *linkRooms) findValues(ctx context.Context, messages []onwardFacts) {
	byRoom := map[int][]*keyBehind{}
	for _, f := range messages {
		for i, k := range f.Keys {
			byRoom[k.Room] = append(byRoom[k.Room], &f.Keys[i])
		}
	}
	for at, keys := range byRoom {
		room := &l.Rooms[at]
		end := room.Values.Trail.end()
		q := roomsQuestion{Stores: []string{end}, Durable: room.Values.durable}
		for _, k := range keys {
			q.Keys = append(q.Keys, k.key)
		}
		values := l.poll.put(ctx, q)[end].Values
		room.Doubt = l.poll.doubt(room.Values.Trail)
		for i, k := range keys {
			k.Value = values[i]
		}
	}
}

// valuesOf returns the origins of the values that some keys have, by position.
func valuesOf(st store.Store, d store.Durable, keys [][]byte) map[int]*valueOrigin {
	values := map[int]*valueOrigin{}
	for i, key := range keys {
		if v, ok := d.Value(key); ok {
			series, number := st.OriginOf(v.ID)
			values[i] = &valueOrigin{series, number}
		}
	}
	return values
}

// fitValues holds a message back from an outlet if it could replace a newer value.
func (t *triage) fitValues(c candidate, p pairing) pairing {
	for _, k := range c.onward.Keys {
		room := t.links.Rooms[k.Room]
		if p.why != "" || k.Value == nil || !slices.Contains(c.onward.Rooms[p.former], k.Room) || t.precedes(*k.Value, c, room.Values.Trail) {
			continue
		}
		p.why, p.refuses, p.behind = whyFull, false, newerValues+inWords(p.present, false)
		t.advise("%s has values that may be newer than lost ones; recover the other messages, and then give these up with %s; "+
			"to get them instead, purge those values, and repeat the command", room.Name, t.givingUp(room.Values.Trail[1]))
	}
	return p
}

// precedes reports whether a value at the end of a trail was published to the same store as a lost message, and not after it.
func (t *triage) precedes(v valueOrigin, c candidate, r trail) bool {
	value, passed := store.LostMessage{Series: v.Series, Number: v.Number}, r[:len(r)-1]
	if value.CameBy(passed) {
		return t.st.Original(v.Number) <= c.Original()
	}
	return v.Number <= c.Number && slices.ContainsFunc(t.sources(), func(before trail) bool {
		before = before[:len(before)-1]
		return c.CameBy(before) && value.CameBy(slices.Concat(before, passed))
	})
}
