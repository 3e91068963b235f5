package messaging

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/store"
)

// kind says what t does to the backlog.
func (t *transaction) kind(batches [][]byte) route.Write {
	switch {
	case t.head.PassLimits:
		return route.Move
	case len(t.head.Settles) > 0 && t.drains(batches):
		return route.Drain
	case t.head.UseReserve:
		return route.FanOut
	}
	return route.Publish
}

// declineAlone prepares the refusal of t for lack of memory. A usual refusal closes the attempt, and the client sends t again
// before all later transactions of its session. These may be the ones that free memory. So t gets a publish key that no store
// knows: the log then declines t, which uses up its sequence, as in a full store.
func (p *publishStream) declineAlone(t *transaction) {
	if t.head.Key == nil {
		t.head.Key, t.standIn = &statepb.PublishKey{Store: p.target.Store.ID, Digest: make([]byte, store.DigestLen)}, true
	}
}

// drains reports whether t acknowledges at least as many messages as it publishes. The state machine refuses t
// unless these messages are pending.
func (t *transaction) drains(batches [][]byte) bool {
	var surplus uint64
	for _, b := range batches {
		h, _ := message.ParseHeader(b) // checkPosts refuses an invalid one
		surplus += uint64(h.Count)
	}
	for _, s := range t.head.Settles {
		for r := range slices.Chunk(s.Ranges, 2) {
			surplus -= min(surplus, r[1]-r[0]+1)
		}
	}
	return surplus == 0
}

// unlessCarriedOut wraps the end of a transaction from declineAlone. An earlier stream of the session may have carried it out
// meanwhile, and the log does not recognise it under its new key. The stream then ends, and the next one gets the true outcome.
func unlessCarriedOut(sequence uint64, done func(store.Result, error)) func(store.Result, error) {
	return func(r store.Result, err error) {
		if err == nil && r.Code == store.SequenceReused {
			err = fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "transaction %d is decided already; send it again on another stream", sequence)
		}
		done(r, err)
	}
}
