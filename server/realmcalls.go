package server

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// The calls that concern the realm group.
const (
	helloCall    = peerCall[hello, hello](callHello)
	foundCall    = peerCall[found, none](callFound)
	viewCall     = peerCall[[]byte, []byte](callView)    // the checksum of the caller's view; the view, when it is another
	confirmCall  = peerCall[[]byte, []byte](callConfirm) // see onConfirm
	commandsCall = peerCall[[][]byte, []answered](callCommands)
	epochCall    = peerCall[realmEpoch, none](callRealmEpoch)
	endCall      = peerCall[none, realmMember](callRealmEnd)
	revisionCall = peerCall[uint64, *perdurepb.GetRealmResponse](callRevision)
	historyCall  = peerCall[*perdurepb.RealmHistoryRequest, *perdurepb.RealmHistoryResponse](callHistory)

	// readmitCall asks a leader for a new replica, of the realm group or of a cluster.
	readmitCall = peerCall[readmission, readmitted](callReadmit)
)

func (n *realmNode) serveCalls() {
	helloCall.serve(n.server, func(context.Context, hello) (hello, error) { return n.formation.hello(), nil })
	foundCall.serve(n.server, func(_ context.Context, m found) (none, error) { return none{}, n.formation.onFound(m) })
	viewCall.serve(n.server, n.onView)
	confirmCall.serve(n.server, n.onConfirm)
	commandsCall.serve(n.server, n.onCommands)
	epochCall.serve(n.server, func(ctx context.Context, m realmEpoch) (none, error) { return none{}, n.onEpoch(ctx, &m) })
	endCall.serve(n.server, n.onEnd)
	revisionCall.serve(n.server, n.onRevision)
	historyCall.serve(n.server, n.onHistory)
}
