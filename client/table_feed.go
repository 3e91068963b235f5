package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/tablelog"
)

const (
	// tableCheck is how often an idle table compares itself with the store. No delivery tells it that
	// the store was replaced, or that the last messages are lost.
	tableCheck = time.Second
	// tablePrefetch bounds the unacknowledged messages of a table. The durable keeps the others.
	tablePrefetch = 8192
	// tableLeave is how long a table tries to delete its durable.
	tableLeave = 5 * time.Second
)

// tableFeed fills a table. One goroutine, run, owns it.
//
// The ids of a store are consecutive, but for its forks and independent maps. The feed applies only the message that follows the table's
// position, so it notices every gap and every repeat. A subscription brings new messages. The feed
// browses the store for all others.
type tableFeed struct {
	t       *Table
	cfg     tableConfig
	logger  *slog.Logger
	log     *tablelog.Log // nil: none
	durable string
	sub     *Subscription // the last one, or nil
	created bool          // this feed has created the durable
	// rows are those of the table, or nil before it is open. The feed is their only writer, so it
	// reads begin and position without the lock.
	rows *tableRows
}

// run feeds the table until it ends.
func (f *tableFeed) run(ctx context.Context) {
	defer close(f.t.done)
	err := f.openLog()
	if err == nil {
		err = f.repeat(ctx)
	}
	f.t.change(func() { f.t.mu.err = err })
	if f.sub != nil && (f.log == nil || f.created && f.rows == nil) {
		leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), tableLeave)
		defer cancel()
		if err := f.sub.Unsubscribe(leaving); err != nil && !errors.Is(err, ErrNotFound) {
			f.t.closeErr = clienterr.During(err, "delete durable %s of a table", f.durable)
		}
	}
	if f.log != nil {
		f.t.closeErr = errors.Join(f.t.closeErr, f.log.Close())
	}
}

// openLog opens the log, if there is one, and chooses the durable.
func (f *tableFeed) openLog() (err error) {
	f.durable = fmt.Sprintf("table-%016x", rand.Uint64())
	if f.cfg.dir == "" {
		return nil
	}
	if f.log, err = tablelog.Open(f.cfg.dir); err == nil {
		f.durable, err = f.log.Durable(f.durable)
	}
	return f.logError(err)
}

func (f *tableFeed) logError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("log in %s: %w", f.cfg.dir, err)
}

// repeat recovers and follows the store again and again, until an error is permanent.
func (f *tableFeed) repeat(ctx context.Context) error {
	session := f.followMessages
	if f.cfg.lastValues != "" {
		session = f.followValues
	}
	var brief route.Restarts
	for {
		began := time.Now()
		err := session(ctx)
		switch {
		case ctx.Err() != nil:
			return ErrClosed
		case isStoreGap(err), errors.Is(err, ErrEpochChanged), errors.Is(err, ErrCompacted), f.cfg.lastValues != "" && errors.Is(err, ErrDurableDeleted):
			f.distrust()
		case errors.Is(err, ErrForceClosed):
			return clienterr.During(err, "another subscriber uses durable %s; a copy of a table's directory must not include the file \"durable\"", f.durable)
		case f.rows == nil:
			return err // the client has retried for as long as its options say
		case route.MayResume(err), errors.Is(err, ErrTimeout), errors.Is(err, ErrDurableDeleted), errors.Is(err, ErrAlreadySubscribed):
		default:
			return err
		}
		f.noteRecovery(err)
		brief.Pause(ctx, time.Since(began))
	}
}

func (f *tableFeed) noteRecovery(err error) { f.logger.Warn("table recovers", "err", err) }

// distrust keeps readers from the rows until the table has recovered.
func (f *tableFeed) distrust() { f.t.change(func() { f.t.mu.heard = time.Time{} }) }

// followMessages subscribes, recovers, and then applies new messages until an error occurs. It
// subscribes first, so that the durable keeps the messages that arrive during the recovery.
func (f *tableFeed) followMessages(ctx context.Context) error {
	before, err := f.head(ctx, 0)
	if err != nil {
		return err
	}
	if f.rows != nil && (f.rows.begin.Lineage != before.Lineage || pastFork(f.rows.position, before) != nil) {
		f.distrust()
	}
	sub, err := f.subscribe(ctx)
	if err != nil {
		return err
	}
	defer sub.Close(ctx)
	f.sub, f.created = sub, f.created || sub.Created()
	// Deliveries have the lineage of the durable. It belongs to that of the store if the latter is the
	// same before and after subscribing.
	lineage := sub.opened().Lineage
	head, err := f.head(ctx, before.Lineage)
	if err != nil {
		return err
	}
	if err := f.recover(ctx, head); err != nil {
		return err
	}
	for r := f.reader(f.rows, f.commit); err == nil; {
		err = f.receive(ctx, r, lineage)
	}
	return err
}

// subscribe subscribes to the table's durable. The retry duration of the client limits only this call.
// So the subscription outlasts a suspension of the cluster, and the table stays current meanwhile.
func (f *tableFeed) subscribe(ctx context.Context) (*Subscription, error) {
	retry := f.t.c.cfg.Retry
	if retry > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, retry, ErrTimeout)
		defer cancel()
		retry = RetryForever
	}
	return f.t.c.Subscribe(ctx, f.t.endpoint, Durable(f.durable), Standard(), Prefetch(tablePrefetch), WithRetry(retry))
}

// receive applies the next deliveries. It acknowledges them when the log has them.
func (f *tableFeed) receive(ctx context.Context, r *tableReader, lineage uint64) error {
	waiting, cancel := context.WithDeadline(ctx, r.flushed.Add(tableCheck))
	defer cancel()
	deliveries, err := f.sub.Fetch(waiting, tablePrefetch)
	if err != nil && waiting.Err() != nil {
		return r.catchUp(ctx)
	}
	if err != nil {
		return err
	}
	for _, d := range deliveries {
		switch {
		case d.c.link.opened.Lineage != lineage:
			err = tableUnavailable("durable %s has another lineage", f.durable)
		case d.id <= r.position: // a repeat, or a non-persistent message
		case d.id == r.position+1:
			err = r.add(ctx, d.id, d.c.stamp, d.c.batch, d.pos)
		default:
			err = r.catchUp(ctx)
		}
		if err != nil {
			return err
		}
	}
	if r.position > f.rows.position {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	for _, d := range deliveries {
		_ = d.Ack() // if the subscription has ended, the next Fetch says why
	}
	return nil
}

// commit writes changes to the log, and then shows them to readers.
func (f *tableFeed) commit(frame *tablepb.Frame) error {
	if f.log != nil && frame.Position > uint64(f.rows.position) {
		if err := f.log.Append(frame); err != nil {
			return f.logError(err)
		}
	}
	f.t.apply(frame)
	if f.log != nil && f.log.Bloated() {
		return f.logError(f.log.Rewrite(f.t.copyRows().snapshot(nil)))
	}
	return nil
}

// install makes recovered rows those of the log and of the table.
func (f *tableFeed) install(rows *tableRows, source string) error {
	if f.log != nil {
		if err := f.log.Rewrite(rows.snapshot(nil)); err != nil {
			return f.logError(err)
		}
	}
	f.logger.Info("table recovered", "source", source, "rows", treeOf(rows).Len(), "position", rows.position)
	if rows.begin.Gaps > 0 {
		f.logger.Warn("table has skipped messages; rows may be missing or outdated", "gaps", rows.begin.Gaps)
	}
	f.rows = rows
	f.t.replace(rows, source, f.durable)
	return nil
}
