package transfer

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
)

// The commit of a load makes each member write the whole state in one step. A member without the memory for that dies,
// and dies again at each start. So the leader asks all members first.
//
// Invariant: the leader proposes no commit that a member has refused. A server that does not answer, or runs release 0.6, refuses none.
//
// Example: two members have 1 GiB, and the third has 240 MiB. The third refuses a state of 150 MiB with delays, and nothing is loaded.

// peakCall answers why the server has no room for a peak, or "".
const peakCall = peers.Call[loadPeak, string](peers.CallPeak)

// The buffers and the garbage of the last parts may fill the memory for some seconds. So a member that refuses gets further questions.
const (
	peakRepeats = 5
	peakPause   = time.Second
)

const (
	// leastPeak is the size below which a load fits into any server.
	leastPeak = 1 << 20
	// peakPatience is how long a member may take for its answer. One that is short of memory is slow.
	peakPatience = 20 * time.Second
)

// loadPeak is the leader's estimate of a load whose parts have all arrived.
type loadPeak struct {
	Cluster    uint64           `json:"cluster,string"`
	Durability realm.Durability `json:"durability"`
	State      uint64           `json:"state,string"`  // bytes of the staged state
	Commit     uint64           `json:"commit,string"` // further bytes for its checkpoint
}

// peakRoom is what one member has for a peak.
type peakRoom struct {
	server       string
	staged, free uint64 // bytes; a member that is behind has staged less than the leader
	buffers      bool   // its checkpoint passes through memory
}

// refusal returns why the peak does not fit, or "".
func (r peakRoom) refusal(p loadPeak) string {
	need, advice := p.Commit+p.State-min(p.State, r.staged), "restart the server with more memory"
	if r.buffers {
		need += p.State
		advice += " or more room on its disk"
	}
	if need <= r.free {
		return ""
	}
	return fmt.Sprintf("the end of the load needs about %s of memory, and server %s has room for %s; %s",
		usertext.Bytes(need), r.server, usertext.Bytes(r.free), advice)
}

func (tr *Transfer) judgePeak(ctx context.Context, p loadPeak) (string, error) {
	room := peakRoom{server: tr.Process.Name}
	for _, h := range tr.Services.Of(p.Cluster) {
		if !h.Running() {
			continue
		}
		if err := h.Group.Do(ctx, func(cluster.Now) { room.staged = h.Core.StagedFootprint() }); err != nil {
			return "", err
		}
	}
	if engine := tr.Engines.Opened()[p.Durability]; engine != nil {
		room.buffers = engine.Buffers(p.State)
	}
	if tr.Process.Memory.RoomForPeak() < math.MaxUint64 {
		tr.Process.Memory.Heap.Collect() // the last measurement may lack the newest parts, or count garbage
	}
	room.free = tr.Process.Memory.RoomForPeak()
	return room.refusal(p), nil
}

// lacksMemory returns the refusal of a member, or "". The target leads its cluster.
func (tr *Transfer) lacksMemory(ctx context.Context, t *route.Target) (string, error) {
	p := loadPeak{Cluster: t.Cluster.ID, Durability: t.Cluster.Durability}
	err := t.Do(ctx, func(svc *service.Core) {
		p.State, p.Commit = svc.StagedFootprint(), svc.StagedPeak(p.Durability != realm.Memory)
	})
	if err != nil || p.State+p.Commit < leastPeak {
		return "", err
	}
	ask := func(server uint64) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, peakPatience)
		defer cancel()
		return peakCall.Ask(ctx, tr.Peers, server, p)
	}
	answers := peers.Gather(maps.Keys(t.Cluster.ReplicaServers()), ask)
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if why := lasting(ctx, answers[id], func() (string, error) { return ask(id) }); why != "" {
			return why, context.Cause(ctx)
		}
	}
	return "", context.Cause(ctx)
}

// lasting returns a member's refusal, or "" if the member withdraws it.
func lasting(ctx context.Context, why string, askAgain func() (string, error)) string {
	for range peakRepeats {
		if why == "" || !process.Pause(ctx, peakPause) { // poll: nothing announces free memory
			break
		}
		again, err := askAgain()
		if err == nil {
			why = again
		}
	}
	return why
}
