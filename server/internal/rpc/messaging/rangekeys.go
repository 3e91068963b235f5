package messaging

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// firstKeys is how many keys the first page of a range has. A program often wants no more.
const firstKeys = 64

// keyRange is a stream that sends keys in order, as they were at one moment. It needs a leader only to
// choose that moment.
type keyRange struct {
	*keyStream
	cursor *store.Cursor // turns of the group own it
	queue  keyQueue
	left   uint64      // keys that the client still wants, if it has a limit
	lost   store.Value // the last value whose entry was gone from the log
}

// run sends the keys page by page.
func (r *keyRange) run(ctx context.Context) error {
	defer r.target.Service.Group.Go(func(cluster.Now) {
		if r.cursor != nil {
			r.cursor.Close()
		}
	})
	r.queue.reader = &r.read
	defer r.queue.close()
	var err error
	if turn := r.target.Do(ctx, func(svc *service.Core) { err = r.begin(svc) }); turn != nil {
		return turn
	}
	if err != nil {
		return err
	}
	if err := r.sendOpened(); err != nil {
		return err
	}
	r.left = r.request.GetLimit()
	for most := firstKeys; ; most = watchKeys {
		if err := r.look(ctx, r.queue.wanted(most, r.left)); err != nil {
			return err
		}
		if all, err := r.send(ctx, most); err != nil || all {
			return err
		}
	}
}

// begin opens the cursor, in a turn of the group.
func (r *keyRange) begin(svc *service.Core) error {
	m, o, log := r.request, r.opened, r.target.Service.Log
	d, err := keyedDurable(r.target, svc, o.GetDurable())
	if err != nil {
		return err
	}
	o.Lineage, o.DurableId = r.target.StoreLineage(svc), d.ID()
	if m.GetDurableId() == 0 {
		r.cursor = svc.OpenCursor(d, m.GetPrefix(), m.GetFrom(), log)
	} else if m.GetDurableId() == d.ID() && m.GetLineage() == o.GetLineage() {
		r.cursor = svc.ResumeCursor(d, m.GetPrefix(), m.GetFrom(), log, message.ID(m.GetUntilId()))
	}
	if r.cursor == nil {
		return r.outdated()
	}
	o.LastId, r.queue.total = uint64(r.cursor.Moment()), d.Pending().Len()
	return nil
}

func (r *keyRange) outdated() error {
	return fault.Newf(perdurepb.Reason_REASON_COMPACTED, "server %s does not have the keys of durable %s as they were when the range began; read the range again", r.opened.GetServer(), r.opened.GetDurable())
}

// look moves the cursor past the keys that were sent, and adds about n keys to the queue. It takes a turn of the group.
func (r *keyRange) look(ctx context.Context, n int) (err error) {
	var page []store.Value
	passed, from, next := r.queue.position(), r.queue.next, ""
	turn := r.target.Do(ctx, func(svc *service.Core) {
		if !r.cursor.Valid() || r.target.StoreLineage(svc) != r.opened.GetLineage() {
			err = r.outdated()
			return
		}
		svc.Use(r.opened.GetDurableId())
		if r.cursor.Pass(passed); n > 0 {
			page, next = r.cursor.Page(from, n)
		}
	})
	if turn != nil {
		return turn
	}
	if err == nil && n > 0 {
		r.queue.add(page, next)
	}
	return err
}

// send sends one frame with at most so many keys of the queue. It reports whether the client has everything.
func (r *keyRange) send(ctx context.Context, most int) (all bool, err error) {
	values := make([]perdurepb.KeyedValue, min(most, len(r.queue.keys)))
	frame := &perdurepb.WatchKeysResponse{Values: make([]*perdurepb.KeyedValue, 0, len(values))}
	err = r.frame(ctx, func() error { return r.fill(frame, values) })
	return frame.Present, err
}

// fill adds keys to a frame, in the memory of values, and sends it. After [meter.NeedsRoom], it continues where it was.
func (r *keyRange) fill(frame *perdurepb.WatchKeysResponse, values []perdurepb.KeyedValue) error {
	q, size, all := &r.queue, 0, false
	for _, v := range frame.Values {
		size += sizeOf(v)
	}
	for i := len(frame.Values); i < len(values) && size < watchBytes && !all; i++ {
		f, v := &q.keys[0].Value, &values[i]
		err := q.take(v)
		if errors.Is(err, cluster.ErrCollected) {
			if *f == r.lost {
				return r.outdated()
			}
			r.lost = *f
			q.forget() // the message has moved, or the cursor keeps it now
			break
		}
		if errors.Is(err, cluster.ErrDamaged) && i > 0 {
			q.forget() // the client gets the keys before it
			break
		}
		if err != nil {
			return r.lostValue(f, err)
		}
		frame.Values = append(frame.Values, v)
		size += sizeOf(v)
		all, r.left = r.left == 1, max(r.left, 1)-1
	}
	frame.Present = all || q.ended && len(q.keys) == 0
	return r.sendValues(frame, size)
}
