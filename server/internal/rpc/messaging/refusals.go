package messaging

import (
	"maps"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/internal/state/route"
)

// Refusals counts refused batches by their reason.
type Refusals struct {
	mu       sync.Mutex
	refusals map[perdurepb.Reason]uint64
}

// usualRefusals are reported from the start. Prometheus sees no increase in the first value of a series.
var usualRefusals = []perdurepb.Reason{
	perdurepb.Reason_REASON_STORE_FULL, perdurepb.Reason_REASON_SUSPENDED, perdurepb.Reason_REASON_READ_ONLY, perdurepb.Reason_REASON_UNWANTED,
	perdurepb.Reason_REASON_MESSAGE_TOO_LARGE, perdurepb.Reason_REASON_BATCH_TOO_LARGE, perdurepb.Reason_REASON_BATCH_CORRUPT,
	perdurepb.Reason_REASON_OVERLOADED,
}

// Add counts a refused batch.
func (o *Refusals) Add(why perdurepb.Reason) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.refusals == nil {
		o.refusals = map[perdurepb.Reason]uint64{}
	}
	o.refusals[why]++
}

// Counts returns the numbers of refused batches.
func (o *Refusals) Counts() map[perdurepb.Reason]uint64 {
	counts := map[perdurepb.Reason]uint64{}
	for _, why := range usualRefusals {
		counts[why] = 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(counts, o.refusals)
	return counts
}

// noteRefusal makes an event of a batch that was refused at a limit. refusal is nil for a stored batch.
func (msg *Messaging) noteRefusal(t *route.Target, refusal *perdurepb.Error) {
	if refusal.GetReason() == perdurepb.Reason_REASON_STORE_FULL {
		msg.Process.Events.AddRarely(eventlog.StoreFull, t.Store.Name, t.Cluster.Name, "store %s refuses messages: %s", t.Store.Name, refusal.GetMessage())
		if refusal.GetCause() == cause.Reserve {
			t.Service.Standstill.Note(time.Now(), refusal.GetMessage())
		}
	}
}
