package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// followValues mirrors a last-value or map durable until its stream ends for good. Each link starts with all
// values, because a client cannot tell whether the durable was deleted and created again meanwhile.
func (f *tableFeed) followValues(ctx context.Context) error {
	f.durable = f.cfg.lastValues
	stream := route.Resumable[*keysLink]{
		Target: f.t.c.router.LeaderOf(f.t.endpoint), Life: ctx, Serve: f.mirror, Resuming: f.noteRecovery,
		Open: func(ctx context.Context, to *route.Link) (*keysLink, error) {
			return watchKeys(ctx, to, &perdurepb.WatchKeysRequest{Durable: f.durable})
		},
	}
	return stream.Read()
}

// mirror applies the values of one link, and returns why it has ended.
func (f *tableFeed) mirror(l *keysLink) error {
	o := l.opened
	defer l.End()
	if f.cfg.key != "" && f.cfg.key != o.KeyField {
		return clienterr.Refusal(ErrInvalidArgument, nil, "durable %q has the key field %q, not %q", f.durable, o.KeyField, f.cfg.key)
	}
	rows := newTableRows(&tablepb.Begin{Store: o.Store, KeyField: o.KeyField, LastValues: f.durable, Lineage: o.Lineage})
	var encoder rowEncoder
	for {
		r, err := l.next()
		if err != nil {
			return l.Reason(err)
		}
		frame, err := encoder.values(r, o.KeyField)
		if err != nil {
			return err
		}
		if f.rows == rows {
			f.t.apply(frame)
		} else if rows.apply(frame); r.Present {
			if err := f.install(rows, "store"); err != nil {
				return err
			}
		}
	}
}

// values returns the values of a durable as rows.
func (e *rowEncoder) values(r *perdurepb.WatchKeysResponse, field string) (_ *tablepb.Frame, err error) {
	frame := new(tablepb.Frame)
	// Other frames may leave out a change before NextId, because a later one replaces it.
	if heartbeat := len(r.Values) == 0; r.Complete || r.Present || heartbeat {
		frame.Position = r.NextId
	}
	for _, v := range r.Values {
		row := &tablepb.Row{Key: v.Key, Id: v.Id, Stamp: v.Stamp, Message: v.Message}
		if !v.Deleted && len(v.Message) == 0 {
			m := message.Message{Body: v.Body}
			if field == "" {
				m.Key = v.Key
			}
			if row.Message, err = e.encode(&m); err != nil {
				return nil, encodingError(err)
			}
		}
		frame.Rows = append(frame.Rows, row)
	}
	return frame, nil
}
