package client

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/tidwall/btree"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// tableFrameBytes is the size at which a frame of rows is full.
const tableFrameBytes = 256 << 10

// TableRow is a key with its newest message. It is a small value, and never changes.
type TableRow struct{ row *tablepb.Row }

// Key returns the key of the row.
func (r TableRow) Key() string { return r.row.GetKey() }

// ID returns the id of the message, or of the deletion.
func (r TableRow) ID() message.ID { return message.ID(r.row.GetId()) }

// Stamp returns when the message was stored, by the clock of the cluster.
func (r TableRow) Stamp() time.Time {
	if r.row.GetStamp() == 0 {
		return time.Time{}
	}
	return time.Unix(0, r.row.Stamp)
}

// Message decodes the message. The result shares the bytes of the table: you may keep it, but must
// not change it.
func (r TableRow) Message() (message.Message, error) {
	if len(r.row.GetMessage()) == 0 {
		return message.Message{}, clienterr.Refusal(ErrInvalidArgument, nil, "the row is deleted or missing, so it has no message")
	}
	b, err := message.ParseBatch(r.row.Message)
	if err != nil {
		return message.Message{}, err
	}
	return b.Message(0)
}

// rowBytes estimates the size of a row, in memory and in a frame.
func rowBytes(row *tablepb.Row) int { return 100 + len(row.GetKey()) + len(row.GetMessage()) }

// rowMatches reports whether a row exists and matches.
func rowMatches(m *message.Matcher, row *tablepb.Row) bool {
	if len(row.GetMessage()) == 0 {
		return false
	}
	if m.All() {
		return true
	}
	b, err := message.OpenBatch(row.Message)
	return err == nil && m.Match(b, 0)
}

// rowEncoder makes batches of one message, so that a row keeps no larger batch in memory.
type rowEncoder struct {
	builder message.Builder
	decoded message.Message
}

func (e *rowEncoder) encode(m *message.Message) ([]byte, error) {
	e.builder.Reset()
	e.builder.SetMaxMessageSize(message.HardMaxMessageSize)
	if err := e.builder.Add(m); err != nil {
		return nil, err
	}
	return e.builder.AppendTo(nil, message.Options{}), nil
}

// cut returns a batch with message i of b.
func (e *rowEncoder) cut(b message.Batch, i int) ([]byte, error) {
	if err := b.Decode(i, &e.decoded); err != nil {
		return nil, err
	}
	if data, err := e.encode(&e.decoded); err == nil {
		return data, nil
	}
	// A builder refuses the headers of dead letters. This way is slower: it checks the whole batch.
	return message.AppendSelection(nil, b.Bytes(), []int{i})
}

// tableRows is the content of a table at one position. Copies share begin and the rows, so these
// never change.
type tableRows struct {
	begin    *tablepb.Begin
	byKey    any // see treeOf
	position message.ID
}

// treeOf returns the rows by their keys. No field and no method names the type of the tree, because Go would then compile
// it again in each package that uses a Client.
func treeOf(r *tableRows) *btree.Map[string, *tablepb.Row] {
	return r.byKey.(*btree.Map[string, *tablepb.Row])
}

func newTableRows(begin *tablepb.Begin) *tableRows {
	return &tableRows{begin: begin, byKey: new(btree.Map[string, *tablepb.Row])}
}

// copy takes constant time: the tree is copied on write. It counts as a write to r.
func (r *tableRows) copy() *tableRows {
	return &tableRows{begin: r.begin, byKey: treeOf(r).Copy(), position: r.position}
}

// put sets or deletes a row. It returns the earlier row, or nil.
func (r *tableRows) put(row *tablepb.Row) (before *tablepb.Row) {
	if len(row.Message) == 0 {
		before, _ = treeOf(r).Delete(row.Key)
	} else {
		before, _ = treeOf(r).Set(row.Key, row)
	}
	return before
}

// apply applies the rows and the position of a frame.
func (r *tableRows) apply(f *tablepb.Frame) {
	for _, row := range f.Rows {
		r.put(row)
	}
	r.position = max(r.position, message.ID(f.Position))
}

// snapshot yields the frames with the rows that match. A nil matcher matches all rows.
func (r *tableRows) snapshot(m *message.Matcher) iter.Seq[*tablepb.Frame] {
	return func(yield func(*tablepb.Frame) bool) {
		f, size := &tablepb.Frame{Begin: r.begin, Position: uint64(r.position)}, 0
		for _, row := range treeOf(r).Scan {
			if !rowMatches(m, row) {
				continue
			}
			f.Rows = append(f.Rows, row)
			if size += rowBytes(row); size >= tableFrameBytes {
				if !yield(f) {
					return
				}
				f, size = &tablepb.Frame{Position: uint64(r.position)}, 0
			}
		}
		f.End = true
		yield(f)
	}
}

// tableLoader builds rows from the frames of a log or a peer.
type tableLoader struct {
	want     *tablepb.Begin
	rows     *tableRows
	complete bool // the snapshot has ended
}

func (l *tableLoader) take(f *tablepb.Frame) error {
	if f.Begin != nil {
		if err := sameHistory(f.Begin, l.want); err != nil {
			return err
		}
		l.rows, l.complete = newTableRows(f.Begin), false
	}
	if l.rows == nil {
		return errors.New("it does not begin with a snapshot")
	}
	for _, row := range f.Rows {
		if b, err := message.ParseBatch(row.Message); err != nil || b.Count() != 1 {
			return fmt.Errorf("its row %q is damaged", row.Key)
		}
	}
	l.rows.apply(f)
	l.complete = l.complete || f.End
	return nil
}

// sameTable returns an error unless both tables have the same definition.
func sameTable(got, want *tablepb.Begin) error {
	switch {
	case got.Store != want.Store:
		return fmt.Errorf("it belongs to store %q, not %q", got.Store, want.Store)
	case got.KeyField != want.KeyField:
		return fmt.Errorf("it has the key field %q, not %q", got.KeyField, want.KeyField)
	case got.LastValues != want.LastValues:
		return fmt.Errorf("it has the last values of durable %q, not %q", got.LastValues, want.LastValues)
	}
	return nil
}

// sameHistory is sameTable, and also requires that ids name the same messages in both.
func sameHistory(got, want *tablepb.Begin) error {
	if err := sameTable(got, want); err != nil || got.Lineage == want.Lineage {
		return err
	}
	return fmt.Errorf("it belongs to another history of store %q (a state was loaded, the store began anew, or the realm differs)", want.Store)
}
