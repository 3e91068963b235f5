package recovery

import (
	"context"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// A last-value durable behind a link takes a recovered message only in place of an older value (store/belated.go).
// It also keeps a value whose age it cannot compare, although the lost one may be the newer one.
//
// So such a message waits for the operator's choice, and holds up no other. For example, rio has lost gold=2, tin=2 and zinc=2.
// hq has gold=1 from before them, tin=3 from after the promotion, and zinc=1 from oslo. Only zinc waits.

// keyBehind is the key of a message in a last-value durable behind an outlet.
type keyBehind struct {
	Room  int          `json:"Room"`
	Value *valueOrigin `json:"Value"` // nil if the key has no value
	key   []byte
}

// valueOrigin says where a value was published. It is zero if that is not known.
type valueOrigin struct {
	Series uint64     `json:"Series"`
	Number message.ID `json:"Number"`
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
	Trail          trail `json:"Trail"`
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
		room.Doubt = l.poll.doubt(*room)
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

// fitValues holds a message back from an outlet if nothing tells whether the value of its key is newer.
func (t *triage) fitValues(c candidate, p pairing) pairing {
	for _, k := range c.onward.Keys {
		room := t.links.Rooms[k.Room]
		if p.why != "" || !t.marks() || k.Value == nil || !slices.Contains(c.onward.Rooms[p.former], k.Room) || t.ordered(*k.Value, c, room.Values.Trail) {
			continue
		}
		p.why, p.refuses, p.behind = whyFull, false, "keys with newer values behind "+inWords(p.present, false)
		p.valueConflict = true
		t.advise("%s has values that may be newer than lost ones; recover the other messages, and then give these up with %s; "+
			"to get them instead, purge those values, and repeat the command", room.Name, t.givingUp(room.Values.Trail[1]))
	}
	return p
}

// ordered reports whether a value at the end of a trail was published to the same store as a lost message, either before it or after a fork.
// A higher number of the same epoch may be from before a restore. A recovery at level 2 may have given an old value a new number.
func (t *triage) ordered(v valueOrigin, c candidate, r trail) bool {
	if v.Number > c.Number && (v.Number.Epoch() == c.Number.Epoch() || t.st.Original(v.Number) != v.Number) {
		return false
	}
	value := store.LostMessage{Series: v.Series, Number: v.Number}
	lost := store.Origin{Series: c.Series, Numbers: []store.Range{{First: c.Number, Last: c.Number}}}
	shared := func(before trail) bool {
		return lost.PublishedTo(before) && value.CameBy(slices.Concat(before, r[1:len(r)-1]))
	}
	return shared(r[:1]) || slices.ContainsFunc(t.sources(), shared)
}
