package client

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"sync"
	"time"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// ErrTableGap means that a table needs messages which the store no longer has, and that neither its
// log nor a peer could replace them.
var ErrTableGap = clienterr.Sentinel("TABLE_GAP", "the table would lack messages")

// tableStale is how long a table answers without contact to its store. It is longer than a change
// of leader takes, also if the old leader is silent.
const tableStale = 15 * time.Second

// TableOption configures a Table.
type TableOption interface{ applyTable(*tableConfig) }

type tableConfig struct {
	key, dir, lastValues string
	peers                *RemoteTable // nil: none
	acceptGaps           bool
	errs                 []error
}

type tableOption func(*tableConfig)

func (f tableOption) applyTable(c *tableConfig) { f(c) }

// Key names the field whose value is the key of a row. The default is Message.Key. A table ignores
// messages without a key.
func Key(field string) TableOption {
	return tableOption(func(c *tableConfig) { c.key = field })
}

// TableLog keeps a log of the table in a directory, from which the table recovers after a restart.
// The table's durable then outlives the table, and keeps the messages that arrive meanwhile.
func TableLog(dir string) TableOption {
	return tableOption(func(c *tableConfig) { c.dir = dir })
}

// TablePeers names table servers from which the table copies the rows if its log is not enough. The
// arguments are those of NewRemoteTable. The table asks each server once, in order.
func TablePeers(addrs string, opts ...RemoteTableOption) TableOption {
	return tableOption(func(c *tableConfig) {
		var err error
		if c.peers, err = NewRemoteTable(addrs, opts...); err != nil {
			c.errs = append(c.errs, err)
		}
	})
}

// AcceptGaps makes a table skip messages that no source has, instead of failing with ErrTableGap.
// Rows may then be missing or outdated. TableStatus.Gaps and every snapshot say so.
func AcceptGaps() TableOption {
	return tableOption(func(c *tableConfig) { c.acceptGaps = true })
}

// OfLastValues makes the table mirror an existing last-value or map durable, with its deletions. The
// durable always has all rows, so such a table has neither a log nor peers.
func OfLastValues(durable string) TableOption {
	return tableOption(func(c *tableConfig) { c.lastValues = durable })
}

func (c *tableConfig) validate() error {
	errs := c.errs
	if err := message.ValidName(c.key); c.key != "" && err != nil {
		errs = append(errs, fmt.Errorf("key field: %w", err))
	}
	if c.lastValues != "" && (c.dir != "" || c.peers != nil || c.acceptGaps) {
		errs = append(errs, errors.New("a table of last values always recovers from its durable; it has no log, peers or gaps"))
	}
	return invalidOptions(errs)
}

// Table has the newest message of each key of a store in memory, and follows the store. Its methods
// may be called concurrently. Only the goroutine of its tableFeed changes the rows.
type Table struct {
	c        *Client
	endpoint string
	stop     context.CancelCauseFunc
	done     chan struct{} // closed when the feed has released everything
	closeErr error         // set before done is closed

	mu struct {
		sync.Mutex
		rows    *tableRows // nil before the first recovery
		history tableHistory
		source  string
		durable string
		heard   time.Time     // the last contact to the store; zero while the rows are known to be outdated
		changed chan struct{} // closed and replaced after each change of these fields
		err     error         // why the table has ended
	}
}

// TableStatus describes a table.
type TableStatus struct {
	Store    string     `json:"store"`
	KeyField string     `json:"key_field"`
	Durable  string     `json:"durable"` // through which the table follows the store
	Rows     int        `json:"rows"`
	Position message.ID `json:"position"` // the table includes the messages up to this id
	// Source is where the last recovery began: "log", "peer HOST:PORT" or "store". It is "memory" if the
	// open table has accepted a gap.
	Source string `json:"source"`
	// Gaps is how often the table, or a table that it was copied from, has skipped missing messages.
	Gaps uint64 `json:"gaps"`
	// Current is false while the table recovers, after 15 s without contact to the store, and after its end.
	Current bool `json:"current"`
}

// Table opens a live table of an endpoint's store. When it returns, the table includes every message
// that was confirmed before the call. ctx limits only the opening.
//
// The table starts with the rows of its log, else with those of a peer, else without rows. It reads
// all later messages from the store. If the store lacks one, the table tries the next source, and
// finally fails with ErrTableGap. An open table recovers in the same way, and waits for unavailable
// servers without limit.
//
// The table creates a standard durable, so the endpoint needs a template for that. Give the template
// a durable_ttl: otherwise the durable of a crashed table keeps messages forever.
func (c *Client) Table(ctx context.Context, endpoint string, opts ...TableOption) (*Table, error) {
	t := &Table{c: c, endpoint: endpoint, done: make(chan struct{})}
	t.mu.changed = make(chan struct{})
	f := &tableFeed{t: t, logger: c.cfg.Log.With("endpoint", endpoint)}
	for _, o := range opts {
		o.applyTable(&f.cfg)
	}
	if err := f.cfg.validate(); err != nil {
		return nil, err
	}
	var life context.Context
	life, t.stop = context.WithCancelCause(c.ctx)
	if err := c.adopt(t); err != nil {
		t.stop(err)
		return nil, err
	}
	go pprof.Do(life, pprof.Labels("table", endpoint), f.run)
	if err := t.Wait(ctx, 0); err != nil {
		return nil, errors.Join(clienterr.During(err, "table of %q", endpoint), t.Close(ctx))
	}
	return t, nil
}

// Get returns the row of a key. While the table is not current, the error is ErrUnavailable.
func (t *Table) Get(key string) (row TableRow, found bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.unusable(); err != nil {
		return row, false, err
	}
	row.row, found = treeOf(t.mu.rows).Get(key)
	return row, found, nil
}

// Wait waits until the table is current and includes the message of an id. With it, a program reads
// its own writes. For a table of last values, the durable must want that message.
func (t *Table) Wait(ctx context.Context, id message.ID) error {
	for {
		t.mu.Lock()
		unusable := t.unusable()
		reached := unusable == nil && t.mu.rows.position >= id
		changed, err := t.mu.changed, t.mu.err
		t.mu.Unlock()
		if reached || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return waited(ctx, unusable)
		}
	}
}

// Status describes the table.
func (t *Table) Status() TableStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.mu.rows
	return TableStatus{
		Store: r.begin.Store, KeyField: r.begin.KeyField, Durable: t.mu.durable, Rows: treeOf(r).Len(), Position: r.position,
		Source: t.mu.source, Gaps: r.begin.Gaps, Current: t.unusable() == nil,
	}
}

// Done returns a channel that is closed when the table has ended. Err then returns the reason.
func (t *Table) Done() <-chan struct{} { return t.done }

// Err returns why the table has ended, or nil.
func (t *Table) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.err
}

// Close ends the table and its queries. A table without a log deletes its durable. It waits up to
// five seconds for that, even if the context has ended.
func (t *Table) Close(context.Context) error {
	t.stop(ErrClosed)
	<-t.done
	t.c.release(t)
	return t.closeErr
}

func (t *Table) uses() string { return t.endpoint }

// unusable returns why readers must not trust the rows, or nil. The caller holds the lock.
func (t *Table) unusable() error {
	switch {
	case t.mu.err != nil:
		return t.mu.err
	case t.mu.heard.IsZero():
		return tableUnavailable("the table is recovering")
	case time.Since(t.mu.heard) > tableStale:
		return tableUnavailable("the table has had no contact to its store for more than %v", tableStale)
	}
	return nil
}

func tableUnavailable(format string, args ...any) error {
	err := clienterr.Refusal(ErrUnavailable, nil, format, args...)
	err.Retryable = true
	return err
}

// change calls do with the lock held, and wakes the readers.
func (t *Table) change(do func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	do()
	close(t.mu.changed)
	t.mu.changed = make(chan struct{})
}

// replace replaces all rows. Queries get a new snapshot.
func (t *Table) replace(rows *tableRows, source, durable string) {
	t.change(func() {
		t.mu.rows, t.mu.source, t.mu.durable, t.mu.heard = rows, source, durable, time.Now()
		t.mu.history.reset()
	})
}

// apply applies a frame of changes from the store.
func (t *Table) apply(f *tablepb.Frame) {
	t.change(func() {
		for _, row := range f.Rows {
			t.mu.history.add(rowChange{before: t.mu.rows.put(row), after: row})
		}
		t.mu.rows.position, t.mu.heard = max(t.mu.rows.position, message.ID(f.Position)), time.Now()
	})
}

// copyRows returns a copy of the rows.
func (t *Table) copyRows() *tableRows {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.rows.copy()
}
