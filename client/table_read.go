package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// storeGap is a range of ids for which a store has no messages.
type storeGap struct{ first, last message.ID }

func (g *storeGap) Error() string {
	switch {
	case g.first == g.last:
		return fmt.Sprintf("the store does not have message %v", g.first)
	case g.last.Counter() == 0:
		return fmt.Sprintf("the store may lack messages between %v and epoch %d", g.first, g.last.Epoch())
	}
	return fmt.Sprintf("the store does not have the messages %v to %v", g.first, g.last)
}

func isStoreGap(err error) bool {
	var gap *storeGap
	return errors.As(err, &gap)
}

// browse passes stored messages to take, each with the server's description of the store. It returns the
// last description.
func (f *tableFeed) browse(ctx context.Context, r *perdurepb.BrowseRequest, take func(Stored, *perdurepb.BrowseOpened) error) (*perdurepb.BrowseOpened, error) {
	var refused error
	opened, err := f.t.c.browse(ctx, f.t.endpoint, r, func(m Stored, _ error) bool {
		if refused = mixesPuts(m.f.opened); refused == nil {
			refused = take(m, m.f.opened)
		}
		return refused == nil
	})
	return opened, cmp.Or(refused, err, mixesPuts(opened))
}

// mixesPuts returns an error if the server cannot tell the puts of independent maps from messages.
func mixesPuts(head *perdurepb.BrowseOpened) error {
	if !head.GetIndependentMaps() || head.PutsFrom != 0 {
		return nil
	}
	return clienterr.Refusal(ErrKindMismatch, nil, "store %s has independent maps, and a table of all its messages needs level 5 to skip their puts; "+
		"run perdure realm upgrade, or follow one durable with OfLastValues or --last-values", head.Store)
}

// head returns the name, lineage and last id of the store. If lineage is not 0 and the store has
// another one, the error is ErrEpochChanged.
func (f *tableFeed) head(ctx context.Context, lineage uint64) (*perdurepb.BrowseOpened, error) {
	return f.browse(ctx, &perdurepb.BrowseRequest{FromId: math.MaxUint64, Lineage: lineage}, func(Stored, *perdurepb.BrowseOpened) error { return nil })
}

// tableReader turns consecutive messages into frames of changes. The feed's goroutine owns it.
type tableReader struct {
	feed     *tableFeed
	lineage  uint64
	position message.ID // includes the pending rows
	sink     frameSink
	skips    bool       // missing messages are not an error
	gaps     uint64     // that were skipped
	firstPut message.ID // the first id that was skipped as a put since the last flush, or 0

	encoder rowEncoder
	pending []*tablepb.Row
	bytes   int // of pending
	flushed time.Time
}

// reader returns a reader of the messages that follow some rows.
func (f *tableFeed) reader(after *tableRows, sink frameSink) *tableReader {
	return &tableReader{feed: f, lineage: after.begin.Lineage, position: after.position, sink: sink, flushed: time.Now()}
}

// add takes message i of a batch as the next message.
func (r *tableReader) add(ctx context.Context, id message.ID, stamp int64, b message.Batch, i int) error {
	r.position = id
	keys := b.Keys(r.feed.cfg.key)
	key := keys.Key(i, nil)
	if len(key) == 0 {
		return nil
	}
	data, err := r.encoder.cut(b, i)
	if err != nil {
		return clienterr.Refusal(ErrCorrupt, err, "message %v: %v", id, err)
	}
	row := &tablepb.Row{Key: string(key), Id: uint64(id), Stamp: stamp, Message: data}
	r.pending = append(r.pending, row)
	if r.bytes += rowBytes(row); r.bytes >= tableFrameBytes {
		return r.flush(ctx)
	}
	return nil
}

// flush passes the pending rows and the position to the sink.
func (r *tableReader) flush(ctx context.Context) error {
	if err := r.confirmPuts(ctx); err != nil {
		return err
	}
	err := r.sink(&tablepb.Frame{Rows: r.pending, Position: uint64(r.position)})
	r.pending, r.bytes, r.flushed = nil, 0, time.Now()
	return err
}

// catchUp reads all messages after the position that were confirmed before the call. If one is
// missing, the error is a *storeGap. If the store has lost the position, it is ErrEpochChanged.
func (r *tableReader) catchUp(ctx context.Context) error {
	request := &perdurepb.BrowseRequest{FromId: uint64(r.position) + 1, Lineage: r.lineage}
	head, err := r.feed.browse(ctx, request, func(m Stored, head *perdurepb.BrowseOpened) error {
		if err := r.skipTo(m.id-1, head); err != nil {
			return err
		}
		return r.add(ctx, m.id, m.f.delivery.Stamp, m.f.batch, m.pos)
	})
	if err != nil {
		return err
	}
	if err := r.skipTo(message.ID(head.LastId), head); err != nil {
		return err
	}
	return r.flush(ctx)
}

// pastFork returns an error if rows at a position include messages that the store has lost.
func pastFork(position message.ID, head *perdurepb.BrowseOpened) error {
	for _, f := range head.Forks {
		if last := message.ID(f.LastId); position > last && uint32(position.Epoch()) < f.Epoch {
			return clienterr.Refusal(ErrEpochChanged, nil, "it includes messages up to %v, and store %q has lost those after %v", position, head.Store, last)
		}
	}
	return nil
}

// skipTo moves the position over ids for which the store has no messages, if that is allowed. The ids
// that a fork has jumped over are no gap, and neither are those of independent maps.
func (r *tableReader) skipTo(id message.ID, head *perdurepb.BrowseOpened) error {
	if id == r.position && id.Epoch() == message.ID(head.LastId).Epoch() {
		return nil
	}
	if err := pastFork(r.position, head); err != nil {
		return err
	}
	for _, f := range head.Forks {
		r.skipPuts(min(id, message.ID(f.LastId)), head)
		if next := message.MakeID(uint16(f.Epoch), 0); r.position == message.ID(f.LastId) && next <= id {
			r.position = next
		}
	}
	r.skipPuts(id, head)
	if id < r.position {
		return clienterr.Refusal(ErrCorrupt, nil, "the table includes message %v, but its store ends at %v; delete the table's log, and start it without peers",
			r.position, id)
	}
	if id > r.position { // also at the end of an epoch, unless a fork says where that ended
		if err := r.miss(r.position+1, id); err != nil {
			return err
		}
	}
	r.position = id
	return nil
}

// miss counts a gap, or returns it as an error.
func (r *tableReader) miss(first, last message.ID) error {
	if !r.skips {
		return &storeGap{first, last}
	}
	r.gaps++
	return nil
}

// skipPuts moves the position to a later id of its epoch, if the missing ids up to that one belong to independent maps.
func (r *tableReader) skipPuts(id message.ID, head *perdurepb.BrowseOpened) {
	if id <= r.position || id.Epoch() != r.position.Epoch() {
		return
	}
	if from := message.ID(head.PutsFrom); from != 0 && from <= r.position+1 {
		r.firstPut = cmp.Or(r.firstPut, r.position+1)
		r.position = id
	}
}

// confirmPuts asks the store again whether the skipped ids were puts. A server describes the store only before it sends the
// messages, so one that the store loses meanwhile looks like a put.
func (r *tableReader) confirmPuts(ctx context.Context) error {
	if r.firstPut == 0 {
		return nil
	}
	head, err := r.feed.head(ctx, r.lineage)
	if err != nil {
		return err
	}
	first := r.firstPut
	r.firstPut = 0
	if lost := message.ID(head.PutsFrom) - 1; lost >= first {
		return r.miss(first, min(lost, r.position))
	}
	return nil
}
