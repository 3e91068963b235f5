package client

import (
	"context"
	"errors"
	"iter"
	"time"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

const (
	// tableHistoryBytes bounds the recent changes that a table keeps for all its queries together:
	// about 60,000 changes of small rows. A query that needs older ones gets a new snapshot.
	tableHistoryBytes = 32 << 20
	// tableLag is how long a table server tries to reach the position that a query asks for. It is
	// longer than tableCheck.
	tableLag = 5 * time.Second
)

// TableEventKind says what a TableEvent means.
type TableEventKind string

// The kinds of events.
const (
	SnapshotBegin TableEventKind = "begin"  // discard all rows
	RowSet        TableEventKind = "row"    // add or replace the row
	RowDeleted    TableEventKind = "delete" // the row was deleted, or no longer matches
	SnapshotEnd   TableEventKind = "end"    // the rows are complete; changes follow
)

// TableEvent is a step of a query.
type TableEvent struct {
	Kind TableEventKind
	// Row is set for RowSet and RowDeleted.
	Row TableRow
	// Position and Gaps describe the snapshot, as in TableStatus. They are set for SnapshotBegin and
	// SnapshotEnd.
	Position message.ID
	Gaps     uint64
}

// Query yields a snapshot of the rows that match, by key, and then every change of them, in the order
// of the store. The matcher is a JSON object such as `{"origin":"LAS"}`, or "" for all rows.
//
// A new snapshot replaces all earlier rows. It begins after the table has replaced its rows, and when
// the caller is 32 MiB of changes behind. So a slow caller holds up neither the table nor other queries.
// While the table is not current, the query waits. When ctx or the table ends, it yields the reason.
func (t *Table) Query(ctx context.Context, matcher string) iter.Seq2[TableEvent, error] {
	return tableEvents(ctx, matcher, func(m *message.Matcher, send frameSink) error {
		return (&tableCursor{t: t, matcher: m}).run(ctx, send)
	})
}

// answer implements TableSource.
func (t *Table) answer(ctx context.Context, r *tablepb.QueryRequest, m *message.Matcher, send frameSink) error {
	t.mu.Lock()
	lineage, err := t.mu.rows.begin.Lineage, t.unusable()
	t.mu.Unlock()
	if err == nil && lineage == r.Lineage {
		id := message.ID(r.AtLeast)
		waiting, cancel := context.WithTimeoutCause(ctx, tableLag, tableUnavailable("the table has not reached message %v", id))
		err = t.Wait(waiting, id)
		cancel()
	}
	if err != nil {
		return err
	}
	return (&tableCursor{t: t, matcher: m, movable: true}).run(ctx, send)
}

// frameSink takes the frames of a query. It may block and keep a frame, but must not change it. An
// error ends the query.
type frameSink func(*tablepb.Frame) error

// errQueryOver is the error of a frameSink that needs no more frames.
var errQueryOver = errors.New("client: the query is over")

// tableEvents turns the frames that run sends into events.
func tableEvents(ctx context.Context, matcher string, run func(*message.Matcher, frameSink) error) iter.Seq2[TableEvent, error] {
	return func(yield func(TableEvent, error) bool) {
		m, err := message.ParseMatcher(matcher)
		if err != nil {
			yield(TableEvent{}, clienterr.Refusal(ErrInvalidMatcher, err, "%v", err))
			return
		}
		var mark TableEvent
		err = run(m, func(f *tablepb.Frame) error {
			if f.Begin != nil {
				mark = TableEvent{Kind: SnapshotBegin, Position: message.ID(f.Position), Gaps: f.Begin.Gaps}
				if !yield(mark, nil) {
					return errQueryOver
				}
			}
			for _, row := range f.Rows {
				e := TableEvent{Kind: RowSet, Row: TableRow{row}}
				if len(row.Message) == 0 {
					e.Kind = RowDeleted
				}
				if !yield(e, nil) {
					return errQueryOver
				}
			}
			if mark.Kind = SnapshotEnd; f.End && !yield(mark, nil) {
				return errQueryOver
			}
			return context.Cause(ctx)
		})
		if !errors.Is(err, errQueryOver) {
			yield(TableEvent{}, err)
		}
	}
}

// rowChange is a change of one key. before is nil for a new key.
type rowChange struct{ before, after *tablepb.Row }

func (c rowChange) bytes() int { return rowBytes(c.before) + rowBytes(c.after) }

// tableHistory has the recent changes of a table. They have consecutive numbers.
type tableHistory struct {
	first   uint64 // the number of changes[0]
	changes []rowChange
	bytes   int
}

// next returns the number of the next change.
func (h *tableHistory) next() uint64 { return h.first + uint64(len(h.changes)) }

// reset skips a number, so that every query needs a snapshot.
func (h *tableHistory) reset() { *h = tableHistory{first: h.next() + 1} }

func (h *tableHistory) add(c rowChange) {
	h.changes = append(h.changes, c)
	for h.bytes += c.bytes(); h.bytes > tableHistoryBytes && len(h.changes) > 1; h.first++ {
		h.bytes -= h.changes[0].bytes()
		h.changes[0] = rowChange{}
		h.changes = h.changes[1:]
	}
}

// from returns a copy of the changes from a number on, as many as fill a frame.
func (h *tableHistory) from(number uint64) (changes []rowChange) {
	size := 0
	for _, c := range h.changes[number-h.first:] {
		changes = append(changes, c)
		if size += c.bytes(); size >= tableFrameBytes {
			break
		}
	}
	return changes
}

// tableCursor is the place of one query in the history. The query's goroutine owns it. The table does
// not know its cursors, so it never waits for one.
type tableCursor struct {
	t       *Table
	matcher *message.Matcher
	movable bool   // the query can move to another server, so it ends if the table is not current
	next    uint64 // the number of the next change
}

// run sends frames until an error occurs.
func (c *tableCursor) run(ctx context.Context, send frameSink) error {
	tick := time.NewTicker(tableCheck) // a table becomes stale without a notification
	defer tick.Stop()
	for ctx.Err() == nil {
		rows, changes, changed, err := c.advance()
		switch {
		case err != nil:
			return err
		case rows != nil:
			for f := range rows.snapshot(c.matcher) {
				if err := send(f); err != nil {
					return err
				}
			}
		case len(changes) > 0:
			if f := c.frame(changes); len(f.Rows) > 0 {
				if err := send(f); err != nil {
					return err
				}
			}
		default:
			select {
			case <-changed:
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	}
	return context.Cause(ctx)
}

// advance returns the rows for a snapshot, or the next changes, or only a channel to wait for.
func (c *tableCursor) advance() (rows *tableRows, changes []rowChange, changed <-chan struct{}, err error) {
	t := c.t
	t.mu.Lock()
	defer t.mu.Unlock()
	switch err = t.unusable(); {
	case err != nil && !c.movable:
		err = t.mu.err
	case err != nil:
	case c.next < t.mu.history.first:
		rows, c.next = t.mu.rows.copy(), t.mu.history.next()
	default:
		changes = t.mu.history.from(c.next)
		c.next += uint64(len(changes))
	}
	return rows, changes, t.mu.changed, err
}

// frame returns the changes that concern the query.
func (c *tableCursor) frame(changes []rowChange) *tablepb.Frame {
	f := &tablepb.Frame{Position: changes[len(changes)-1].after.Id}
	for _, change := range changes {
		switch row := change.after; {
		case rowMatches(c.matcher, row):
			f.Rows = append(f.Rows, row)
		case rowMatches(c.matcher, change.before):
			f.Rows = append(f.Rows, &tablepb.Row{Key: row.Key, Id: row.Id, Stamp: row.Stamp})
		}
	}
	return f
}
