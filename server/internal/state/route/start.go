package route

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// isEarliest reports whether a position asks for whatever the store retains.
func isEarliest(from *perdurepb.From) bool {
	if from.GetId() == 0 {
		return from.GetTime() == 0
	}
	return from.GetId() == 1 && !from.GetExact()
}

// Reach says whether the target's store has a position, in a turn of the group. from may be nil.
func (t *Target) Reach(svc *service.Core, from *perdurepb.From) store.Reach {
	st, ok := svc.Store(t.Store.ID)
	if !ok || isEarliest(from) {
		return store.Reach{}
	}
	now := time.Now()
	var covered time.Time
	if history := t.finder.Realm.View().History; len(history) > 0 { // an earlier definition may have had a shorter retention
		covered = time.Unix(0, history[len(history)-1].Stamp)
	}
	if kept := t.Store.Retention.Time; kept > 0 && now.Add(-kept).After(covered) {
		covered = now.Add(-kept)
	}
	return svc.Machine.Reach(st, translate.Start(from), covered, now)
}

// CheckStart returns the start of a new durable or of a rewind, for its command. It refuses one that the retention has dropped,
// or that lies ahead. from may be nil.
func (t *Target) CheckStart(ctx context.Context, from *perdurepb.From) (*statepb.Start, error) {
	start := translate.Start(from)
	if isEarliest(from) {
		return start, nil
	}
	var r store.Reach
	var last message.ID
	err := t.Do(ctx, func(svc *service.Core) {
		r = t.Reach(svc, from)
		if st, ok := svc.Store(t.Store.ID); ok {
			last = st.LastID()
		}
	})
	if err != nil {
		return nil, err
	}
	start.Needs, start.Dropped = uint64(r.Needs), r.Dropped
	return start, t.refuseStart(from, r, last)
}

// refuseStart returns the error for a start that is gone or lies ahead, or nil. last is the store's last id.
func (t *Target) refuseStart(from *perdurepb.From, r store.Reach, last message.ID) error {
	id, at := message.ID(from.GetId()), time.Unix(0, from.GetTime()).UTC().Format(time.RFC3339)
	const advice = "to do without the missing messages, begin with the earliest one"
	switch {
	case r.Ahead && id != 0:
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "store %s has no message %v yet; its last one is %v", t.Store.Name, id, last)
	case r.Ahead:
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the start %s lies in the future; check its time zone", at)
	case r.Gone && id != 0:
		return fault.Newf(perdurepb.Reason_REASON_COMPACTED, "store %s does not retain message %v, only those from %v on; %s", t.Store.Name, id, r.First, advice)
	case r.Gone:
		return fault.Newf(perdurepb.Reason_REASON_COMPACTED, "store %s no longer retains all messages since %s, only those from %v on; %s",
			t.Store.Name, at, r.First, advice)
	}
	return nil
}
