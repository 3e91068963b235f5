package messaging

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// A settlement can reach the service after its subscription has ended. If the subscriber comes back, as after
// a rewind or a change of leader, it must settle again. One that has lost its durable must not.
func TestSettlementAfterTheEnd(t *testing.T) {
	for why, want := range map[perdurepb.Reason]perdurepb.Reason{
		perdurepb.Reason_REASON_NOT_LEADER:   perdurepb.Reason_REASON_OUTCOME_UNKNOWN,
		perdurepb.Reason_REASON_FORCE_CLOSED: perdurepb.Reason_REASON_NOT_OWNER,
	} {
		p := &subscribeStream{messaging: New(Options{Process: &process.Process{}}), out: streaming.NewOutbox[delivered]()}
		p.ended(why, "audit")
		p.answer(7, false, false)
		sent, _ := p.out.Take(nil)
		if len(sent) != 1 || sent[0].settled.GetError().GetReason() != want {
			t.Errorf("after %v: %v, want %v", why, sent, want)
		}
	}
}
