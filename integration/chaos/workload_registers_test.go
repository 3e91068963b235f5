package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/perdure/perdure/client"
)

// registers reads and writes the keys of a map. Get, Put, PutIf, Delete and DeleteIf are linearizable, and so
// are the same changes in a Tx. A watcher and a table of last values end with the content of the map.
var registers = workload{
	name:   "registers",
	stores: []store{{name: "registers", mayLimit: true, keys: "durables: [{name: map, type: map}]"}},
	start: func(r *run) checks {
		h := &calls{began: time.Now(), byKey: map[string][]porcupine.Operation{}}
		r.sources("registers-caller", 3, h.caller)
		watcher, table := newMirror("the watcher of the map"), newMirror("the table of the map")
		r.sinks("registers-watcher", 1, func(l *life) error {
			m, err := l.c.Map(l.ctx, "registers", "map")
			if err != nil {
				return err
			}
			return watcher.follow(l, m.Watch(l.ctx), nil)
		})
		r.sinks("registers-table", 1, func(l *life) error { return table.followTable(l, "registers", client.OfLastValues("map")) })
		return checks{
			drained: func(ctx context.Context, c *client.Client) error {
				want, err := newestByKey(ctx, c, "registers", client.OfDurable("map"))
				return cmp.Or(err, watcher.equals(want), table.equals(want))
			},
			final: func() { h.check(r) },
		}
	},
}

// calls is the history of the map. The callers move on to new keys, so that the history of each is short.
type calls struct {
	began time.Time
	mu    sync.Mutex
	total int
	byKey map[string][]porcupine.Operation
}

// access is a call with its outcome. Values are unique, and "" stands for no value. So a value stands
// for its revision.
type access struct {
	expects  bool // the call reads the value was, or depends on it
	was      string
	sets     bool
	next     string
	conflict bool
	unknown  bool
}

var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		a := input.(access)
		holds := !a.expects || state == a.was
		switch {
		case a.conflict || !holds:
			return a.unknown || a.conflict && !holds, state
		case a.sets:
			return true, a.next
		}
		return true, state
	},
}

func (h *calls) record(key string, called time.Time, a access, err error) error {
	op := porcupine.Operation{Call: int64(called.Sub(h.began)), Return: int64(time.Since(h.began))}
	switch {
	case err == nil:
	case errors.Is(err, client.ErrConflict):
		a.conflict, err = true, nil
	case errors.Is(err, client.ErrOutcomeUnknown) && a.sets:
		a.unknown, op.Return = true, math.MaxInt64
	default:
		return err
	}
	op.Input = a
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total++
	h.byKey[key] = append(h.byKey[key], op)
	return err
}

// key returns one of the two keys that the callers use at present.
func (h *calls) key(l *life) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprintf("k%d", h.total/100+l.rng.IntN(2))
}

func (h *calls) caller(l *life) error {
	m, err := l.c.Map(l.ctx, "registers", "map")
	for n := 0; err == nil && l.every(100*time.Millisecond); n++ {
		key, called := h.key(l), time.Now()
		e, failed := m.Get(l.ctx, key)
		read := access{expects: true, was: string(e.Value)}
		if err = h.record(key, called, read, failed); err != nil || !l.every(20*time.Millisecond) {
			break
		}
		a := access{sets: true, was: read.was, next: fmt.Sprintf("%s#%d", l.name, n)}
		called = time.Now()
		switch choice := l.rng.IntN(11); {
		case choice < 3:
			_, err = m.Put(l.ctx, key, []byte(a.next))
		case choice == 8:
			a.expects = true
			_, err = l.c.Tx().Put(m, key, []byte(a.next)).ExpectRevision(m, key, e.Revision).Commit(l.ctx)
		case choice == 9:
			a.expects, a.sets = true, false
			_, err = l.c.Tx().ExpectRevision(m, key, e.Revision).Commit(l.ctx)
		case choice < 6 || !e.Exists():
			a.expects = true
			_, err = m.PutIf(l.ctx, key, []byte(a.next), e.Revision)
		case choice == 6:
			a.next, err = "", m.Delete(l.ctx, key)
		case choice == 10:
			a.expects, a.next = true, ""
			_, err = l.c.Tx().ExpectRevision(m, key, e.Revision).Delete(m, key).Commit(l.ctx)
		default:
			a.expects, a.next, err = true, "", m.DeleteIf(l.ctx, key, e.Revision)
		}
		if err == nil && e.Exists() && l.breaks(linearizable) { // a read from a cache
			_ = h.record(key, called, a, nil)
			called, a = time.Now(), read
		}
		if err = h.record(key, called, a, err); err == nil {
			l.step()
		}
	}
	return err
}

func (h *calls) check(r *run) {
	for key, ops := range h.byKey {
		result := porcupine.CheckOperationsTimeout(register, ops, r.patience)
		r.count("keys that porcupine finds " + strings.ToLower(string(result)))
		if result != porcupine.Illegal {
			continue
		}
		r.violate(linearizable, "no order explains the %d calls of key %s; run.log lists them", len(ops), key)
		for _, op := range ops {
			r.note("  %v to %v: %+v", time.Duration(op.Call), time.Duration(op.Return), op.Input)
		}
	}
}
