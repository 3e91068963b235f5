package messaging

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
)

// The log holds a refused batch without its messages. If the batch turns out to be
// stored already, the publisher must not be told that it is not.
func TestRefusedAndStored(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		code store.Code
		last uint64
		want perdurepb.Reason
	}{
		{store.Corrupt, 4, perdurepb.Reason_REASON_SUSPENDED},
		{store.Corrupt, 5, perdurepb.Reason_REASON_OUTCOME_UNKNOWN},
		{store.Aborted, 4, perdurepb.Reason_REASON_ABORTED},
		{store.SequenceGap, 3, perdurepb.Reason_REASON_SEQUENCE_GAP},
	} {
		p := published{sequence: 5, refused: fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "x"), result: store.Result{Code: tc.code, Last: tc.last}}
		var o perdurepb.PublishOutcome
		if p.outcome(&o); o.GetError().GetReason() != tc.want || o.Error.LastSequence != tc.last {
			t.Errorf("%v after sequence %d: %v", tc.code, tc.last, o.Error)
		}
	}
}
