package chaos

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// mirror is the copy that a client keeps of the newest message of each key. A key never goes back to an
// earlier message.
type mirror struct {
	name string
	mu   sync.Mutex
	ids  map[string]message.ID
}

func newMirror(name string) *mirror { return &mirror{name: name, ids: map[string]message.ID{}} }

func (m *mirror) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.ids)
}

func (m *mirror) set(l *life, key string, id message.ID, deleted bool) {
	l.step()
	m.mu.Lock()
	defer m.mu.Unlock()
	if deleted {
		delete(m.ids, key)
		return
	}
	if id < m.ids[key] {
		l.violate(valuesAdvance, "%s gets %v of key %s after %v", l.name, id, key, m.ids[key])
	}
	m.ids[key] = id
}

// follow applies the deliveries of a last-value durable. It calls complete, if that is not nil, at the
// end of each snapshot, and ends if that reports true.
func (m *mirror) follow(l *life, deliveries iter.Seq2[client.Delivery, error], complete func() bool) error {
	m.reset()
	for d, err := range deliveries {
		switch {
		case err != nil:
			return err
		case !d.EndOfSnapshot():
			m.set(l, d.Key(), d.ID(), d.Deleted())
		case complete != nil && complete():
			return nil
		}
	}
	return nil
}

// followTable opens a live table, and applies its changes.
func (m *mirror) followTable(l *life, store string, opts ...client.TableOption) error {
	table, err := l.c.Table(l.ctx, store, opts...)
	if err != nil {
		return err
	}
	defer table.Close(l.ctx)
	for e, err := range table.Query(l.ctx, "") {
		switch {
		case err != nil:
			return err
		case e.Kind == client.SnapshotBegin:
			m.reset()
		case e.Kind == client.RowSet || e.Kind == client.RowDeleted:
			m.set(l, e.Row.Key(), e.Row.ID(), e.Kind == client.RowDeleted)
		}
	}
	return nil
}

func (m *mirror) equals(want map[string]message.ID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.Equal(m.ids, want) {
		return fmt.Errorf("%s has %v, and the store has %v", m.name, m.ids, want)
	}
	return nil
}

// newestByKey returns the newest message of each key in a store.
func newestByKey(ctx context.Context, c *client.Client, store string, opts ...client.BrowseOption) (map[string]message.ID, error) {
	list, err := browse(ctx, c, store, opts...)
	ids := map[string]message.ID{}
	for _, m := range list {
		ids[m.key] = m.id
	}
	return ids, err
}
