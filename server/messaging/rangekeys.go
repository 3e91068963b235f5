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
	left   uint64        // keys that the client still wants, if it has a limit
	lost   store.Value   // the last value whose entry was gone from the log
}

// run sends the keys page by page.
func (r *keyRange) run(ctx context.Context) error {
	defer r.target.Service.Group.Go(func(cluster.Now) {
		if r.cursor != nil {
			r.cursor.Close()
		}
	})
	var err error
	if turn := r.target.Do(ctx, func(svc *service.Service) { err = r.begin(svc) }); turn != nil {
		return turn
	}
	if err != nil {
		return err
	}
	if err := r.sendOpened(); err != nil {
		return err
	}
	r.left = r.request.GetLimit()
	for from, most := "", firstKeys; ; most = watchKeys {
		page, next, err := r.page(ctx, from, most)
		if err != nil {
			return err
		}
		if from, err = r.send(ctx, page, next); err != nil || from == "" {
			return err
		}
	}
}

// begin opens the cursor, in a turn of the group.
func (r *keyRange) begin(svc *service.Service) error {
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
	o.LastId = uint64(r.cursor.Moment())
	return nil
}

func (r *keyRange) outdated() error {
	return fault.Newf(perdurepb.Reason_REASON_COMPACTED, "server %s does not have the keys of durable %s as they were when the range began; read the range again", r.opened.GetServer(), r.opened.GetDurable())
}

// page looks up the keys from one on, in a turn of the group.
func (r *keyRange) page(ctx context.Context, from string, most int) (page []store.Value, next string, err error) {
	turn := r.target.Do(ctx, func(svc *service.Service) {
		if !r.cursor.Valid() || r.target.StoreLineage(svc) != r.opened.GetLineage() {
			err = r.outdated()
			return
		}
		svc.Use(r.opened.GetDurableId())
		r.cursor.Pass(from)
		page, next = r.cursor.Page(most)
	})
	if turn != nil {
		return nil, "", turn
	}
	return page, next, err
}

// send sends a page, or as much of it as fits into one frame. It returns the key at which to continue, or ""
// if the client has everything.
func (r *keyRange) send(ctx context.Context, page []store.Value, next string) (string, error) {
	if err := r.held.Room(ctx); err != nil {
		return "", err
	}
	values := make([]perdurepb.KeyedValue, len(page))
	frame, size := &perdurepb.WatchKeysResponse{Values: make([]*perdurepb.KeyedValue, 0, len(page))}, 0
	for i := range page {
		f, v := &page[i], &values[i]
		if size >= watchBytes {
			next = f.Key
			break
		}
		err := r.read.read(f, v)
		if errors.Is(err, cluster.ErrCollected) {
			if *f == r.lost {
				return "", r.outdated()
			}
			r.lost, next = *f, f.Key // the message has moved, or the cursor keeps it now
			break
		}
		if errors.Is(err, cluster.ErrDamaged) && i > 0 {
			next = f.Key // the client gets the keys before it
			break
		}
		if err != nil {
			return "", r.lostValue(f, err)
		}
		v.Key, frame.Values = f.Key, append(frame.Values, v)
		size += len(v.Key) + len(v.Body) + len(v.Message)
		if r.left == 1 {
			next = ""
			break
		}
		r.left = max(r.left, 1) - 1
	}
	frame.Present = next == ""
	return next, r.held.Behind(size, func() error { return r.stream.Send(frame) })
}
