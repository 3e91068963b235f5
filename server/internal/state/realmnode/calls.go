package realmnode

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// The calls that concern the realm group.
const (
	helloCall    = peers.Call[hello, hello](peers.CallHello)
	foundCall    = peers.Call[found, peers.None](peers.CallFound)
	viewCall     = peers.Call[[]byte, []byte](peers.CallView)    // the checksum of the caller's view; the view, when it is another
	confirmCall  = peers.Call[[]byte, []byte](peers.CallConfirm) // see onConfirm
	commandsCall = peers.Call[[][]byte, []answered](peers.CallCommands)
	epochCall    = peers.Call[epochStart, peers.None](peers.CallRealmEpoch)
	endCall      = peers.Call[peers.None, member](peers.CallRealmEnd)
	revisionCall = peers.Call[uint64, *perdurepb.GetRealmResponse](peers.CallRevision)
	historyCall  = peers.Call[*perdurepb.RealmHistoryRequest, *perdurepb.RealmHistoryResponse](peers.CallHistory)

	exchangeCall   = peers.Call[greeting, standing](peers.CallExchange)
	otherRealmCall = peers.Call[greeting, peers.None](peers.CallOtherRealm)
	installCall    = peers.Call[installation, peers.None](peers.CallInstall)

	// ReadmitCall asks a leader for a new replica, of the realm group or of a cluster.
	ReadmitCall = peers.Call[Readmission, Readmitted](peers.CallReadmit)
)

func (n *Node) serveCalls() {
	helloCall.Serve(n.Peers, n.formation.onHello)
	foundCall.Serve(n.Peers, func(_ context.Context, m found) (peers.None, error) { return peers.None{}, n.formation.onFound(m) })
	viewCall.Serve(n.Peers, n.onView)
	confirmCall.Serve(n.Peers, n.onConfirm)
	commandsCall.Serve(n.Peers, n.onCommands)
	epochCall.Serve(n.Peers, func(ctx context.Context, m epochStart) (peers.None, error) { return peers.None{}, n.onEpoch(ctx, &m) })
	endCall.Serve(n.Peers, n.onEnd)
	revisionCall.Serve(n.Peers, n.onRevision)
	historyCall.Serve(n.Peers, n.onHistory)
	exchangeCall.Serve(n.Peers, n.onExchange)
	otherRealmCall.Serve(n.Peers, n.onOtherRealm)
	installCall.Serve(n.Peers, n.onInstall)
}

// ReadmitTimeout bounds the request for a new replica. The leader answers when a majority
// has the entry that admits it.
const ReadmitTimeout = 10 * time.Second

// SettleEvery is how often the others are asked whether they count on a new replica.
const SettleEvery = 50 * time.Millisecond

// Readmission is the request for a new replica.
type Readmission struct {
	Cluster uint64 `json:"cluster,string"`
	Seat    uint64 `json:"seat,string"`
}

// Readmitted is the answer of the leader.
type Readmitted struct {
	Replica uint64 `json:"replica,string"`
	// Founders are the first voters of the group: its log begins with them.
	Founders []uint64 `json:"founders"`
	// Promotions are those after which the realm group began.
	Promotions catalog.Promotions `json:"promotions,omitzero"`
}
