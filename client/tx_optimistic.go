package client

import (
	"math"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// ExpectVersionIn is for gateways; applications can ignore it.
//
// It is ExpectVersion for a map that this client has not opened. Only the leader checks its endpoint and its name.
// The transaction must have another part, too.
func (t *Tx) ExpectVersionIn(endpoint, durable, key string, v Version) *Tx {
	if t.frozen() {
		return t
	}
	if err := checkKeys(key); err != nil {
		return t.fail(err)
	}
	if err := v.check(); err != nil {
		return t.fail(err)
	}
	if durable == "" { // the condition would concern the whole store
		return t.fail(clienterr.Refusal(ErrInvalidName, nil, "the condition on key %q names no map", key))
	}
	t.unopened = append(t.unopened, &perdurepb.Transaction_Condition{
		Endpoint: endpoint, Durable: durable, Key: key, LastId: math.MaxUint64, Lineage: v.Lineage, Revision: uint64(v.Revision),
	})
	return t
}

// FailFast is NoWait for each refusal of the leader, also for a suspended cluster or a full disk. Such transactions
// have a session of their own, so they do not wait behind the others either. Commit still waits for a leader.
func (t *Tx) FailFast() *Tx {
	if !t.frozen() {
		t.noWait, t.failFast = true, true
	}
	return t
}
