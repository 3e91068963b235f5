package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// An Advance concerns the whole cluster. A store without rules has no clock, although its durables
// may be paused or have keys.
func TestAdvanceWithoutClock(t *testing.T) {
	r := newRig(t)
	r.deploy(&statepb.Store{}, standard(10, "audit"))
	r.want(OK, AppendPause(nil, 10, true))
	r.want(OK, AppendAdvance(nil, nil))
}
