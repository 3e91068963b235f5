package recovery

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Programs create durables with rules of their own, so the definition does not tell whether a store behind a link discards.
// In each call, a recovery asks the leader of that store. If the store has last-value durables, it asks again with the keys of its messages.

// pathEndsRequest asks about the stores at the ends of some paths.
type pathEndsRequest struct {
	Paths  []linkPath          `json:"paths"`
	Series []uint64            `json:"series"` // at the start of the paths
	Keys   map[string][][]byte `json:"keys"`   // by key field: the key of each message
}

// pathEnd is what the leader of a store says about the messages that reach it on a path.
type pathEnd struct {
	Stores    linkPath              `json:"-"`
	Answered  bool                  `json:"answered"`
	Discards  string                `json:"discards"`   // a durable, an outlet or the retention that discards at a limit, or ""
	Refuses   bool                  `json:"refuses"`    // something makes the link wait at a limit
	LastValue string                `json:"last_value"` // the label of a last-value durable, or ""
	Last      map[uint64]message.ID `json:"last"`       // the last number that it has of each series
	KeyFields []string              `json:"key_fields"` // of its last-value durables
	Foreign   []int                 `json:"foreign"`    // the positions of the messages whose keys have a value that has not come on the path
}

// mayHave reports whether the store may have kept a lost message.
func (e pathEnd) mayHave(l store.LostMessage) bool {
	return !e.Answered || l.Number <= e.Last[l.Series]
}

// mayDrop returns why a recovered message may be dropped on the path, or may make a link drop newer ones. It returns "" otherwise.
func (e pathEnd) mayDrop(v *catalog.View) string {
	if !e.Answered {
		return fmt.Sprintf("no leader of store %s says whether it discards; see perdure status, and finish a rolling upgrade first", e.Stores.end())
	}
	if e.Discards != "" {
		return discardsCause(e.Discards, e.Stores.end())
	}
	if link := e.Stores.droppingLink(v); link != "" && e.Refuses {
		return fmt.Sprintf("link %s drops messages while it waits for room in store %s; "+
			"for the recovery, remove its message_ttl, and remove its limits or give it discard: refuse", link, e.Stores.end())
	}
	return ""
}

type pathEnds []pathEnd

// from returns the ends of the paths that begin at a store.
func (ends pathEnds) from(name string) pathEnds {
	return slices.DeleteFunc(slices.Clone(ends), func(e pathEnd) bool { return e.Stores[0] != name })
}

// askPathEnds returns an end for each path. It does not wait for servers that are down.
func (r *Recoverer) askPathEnds(ctx context.Context, v *catalog.View, q pathEndsRequest) pathEnds {
	if len(q.Paths) == 0 {
		return nil
	}
	answers := askAll(ctx, r, r.serversUp(v), pathEndsCall, q)
	ends := make(pathEnds, len(q.Paths))
	for i, path := range q.Paths {
		for _, answer := range answers {
			if answer[i].Answered {
				ends[i] = answer[i]
			}
		}
		ends[i].Stores = path
	}
	return ends
}

// onPathEnds answers for the stores that this server leads, by the index of their path.
func (r *Recoverer) onPathEnds(ctx context.Context, q pathEndsRequest) (map[int]pathEnd, error) {
	v, ends := r.Realm.View(), map[int]pathEnd{}
	if v == nil {
		return ends, nil
	}
	leads := map[uint64]bool{} // by cluster
	for i, path := range q.Paths {
		c, _ := v.StoreNamed(path.end())
		if c == nil {
			continue
		}
		if _, asked := leads[c.ID]; !asked {
			leads[c.ID] = r.confirmLeadership(ctx, c)
		}
		if !leads[c.ID] {
			continue
		}
		_, err := r.onLeaderService(ctx, v, path.end(), func(svc *service.Core, st store.Store) { ends[i] = endOf(svc, st, path, q) })
		if err != nil {
			return nil, err
		}
	}
	return ends, nil
}

func endOf(svc *service.Core, st store.Store, path linkPath, q pathEndsRequest) pathEnd {
	before := path[:len(path)-1]
	room, evictsRetained := svc.RoomOf(st)
	limited := !room.Fits(math.MaxUint64, math.MaxUint64)
	e := pathEnd{Answered: true, Refuses: limited || len(st.Refusing()) > 0, Last: st.LastNumbers(q.Series, before)}
	if evictsRetained {
		e.Discards = statefile.RetainedName
	}
	back := statefile.OutletPrefix + before[len(before)-1]
	for _, d := range st.Discarding() {
		relays := d.Name() != back && store.Outlet{Durable: d}.Link().GetRelay()
		if relays || !statefile.IsOutlet(d.Name()) {
			e.Discards = d.Name()
		}
	}
	svc.Durables(st.ID(), func(d store.Durable) bool {
		if !d.Kind().Keyed() {
			return true
		}
		e.LastValue = qualifiedLabel(targetLabel(d.Name(), false), st.Name())
		e.KeyFields = addSorted(e.KeyFields, d.KeyField())
		for i, key := range q.Keys[d.KeyField()] {
			if v, ok := d.Value(key); ok && !v.Deleted {
				series, number := st.OriginOf(v.ID)
				if !(store.LostMessage{Series: series, Number: number}).CameBy(before) {
					e.Foreign = append(e.Foreign, i)
				}
			}
		}
		return true
	})
	return e
}

// keysOf returns the keys that the messages of a batch have in the last-value durables at the ends, by key field.
func (ends pathEnds) keysOf(b message.Batch) map[string][][]byte {
	byField := map[string][][]byte{}
	for _, e := range ends {
		for _, field := range e.KeyFields {
			keys := b.Keys(field)
			for i := len(byField[field]); i < b.Count(); i++ {
				byField[field] = append(byField[field], slices.Clone(keys.Key(i, nil)))
			}
		}
	}
	return byField
}
