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

// downstreamKey is the key of a message in a last-value durable behind an outlet.
type downstreamKey struct {
	Limit int          `json:"Room"`
	Value *valueOrigin `json:"Value"` // nil if the key has no value
	key   []byte
}

// valueOrigin says where a value was published. It is zero if that is not known.
type valueOrigin struct {
	Series uint64     `json:"Series"`
	Number message.ID `json:"Number"`
}

// keysOf returns the keys of a message in the last-value durables among its limits.
func (l *linkCapacity) keysOf(b message.Batch, i int, limits map[string][]int) (keys []downstreamKey) {
	for _, list := range limits {
		for _, at := range list {
			if l.Limits[at].LastValue != nil {
				keys = append(keys, downstreamKey{Limit: at, key: l.Limits[at].LastValue.keyOf(b, i)})
			}
		}
	}
	return keys
}

// lastValueDurable is a last-value durable at the end of a path.
type lastValueDurable struct {
	Path           linkPath `json:"Trail"`
	durable, field string
}

func (v *lastValueDurable) keyOf(b message.Batch, i int) []byte {
	keys := b.Keys(v.field)
	return keys.Key(i, nil)
}

// pollValues asks for the present values of the keys of some messages.
func (l *linkCapacity) pollValues(ctx context.Context, messages []downstreamMeta) {
	byLimit := map[int][]*downstreamKey{}
	for _, f := range messages {
		for i, k := range f.Keys {
			byLimit[k.Limit] = append(byLimit[k.Limit], &f.Keys[i])
		}
	}
	for at, keys := range byLimit {
		limit := &l.Limits[at]
		end := limit.LastValue.Path.end()
		q := capacityRequest{Stores: []string{end}, Durable: limit.LastValue.durable}
		for _, k := range keys {
			q.Keys = append(q.Keys, k.key)
		}
		values := l.poller.query(ctx, q)[end].Values
		limit.WhyUnknown = l.poller.whyUnknown(*limit)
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

// checkLastValues holds a message back from an outlet if nothing tells whether the value of its key is newer.
func (t *targetFilter) checkLastValues(c candidate, p targetDecision) targetDecision {
	for _, k := range c.downstream.Keys {
		limit := t.links.Limits[k.Limit]
		if p.why != "" || k.Value == nil || !slices.Contains(c.downstream.Limits[p.oldName], k.Limit) {
			continue
		}
		if t.ordered(*k.Value, c, limit.LastValue.Path) {
			continue
		}
		p.why, p.refuses, p.blockedBy = whyFull, false, "keys with newer values behind "+targetLabel(p.name, false)
		p.valueConflict = true
		t.advise("%s has values that may be newer than lost ones; recover the other messages, and then give these up with %s; "+
			"to get them instead, purge those values, and repeat the command", limit.Label, t.withoutOption(limit.LastValue.Path[1]))
	}
	return p
}

// ordered reports whether a value at the end of a path was published to the same store as a lost message, either before it or after a fork.
// A higher number of the same epoch may be from before a restore. A recovery at level 2 may have given an old value a new number.
func (t *targetFilter) ordered(v valueOrigin, c candidate, path linkPath) bool {
	if v.Number > c.Number && (v.Number.Epoch() == c.Number.Epoch() || t.st.Original(v.Number) != v.Number) {
		return false
	}
	value := store.LostMessage{Series: v.Series, Number: v.Number}
	lost := store.Origin{Series: c.Series, Numbers: []store.Range{{First: c.Number, Last: c.Number}}}
	shared := func(before linkPath) bool {
		return lost.PublishedTo(before) && value.CameBy(slices.Concat(before, path[1:len(path)-1]))
	}
	return shared(path[:1]) || slices.ContainsFunc(t.sources(), shared)
}
