package realmedit

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// The move of a store cannot wait for memory: its source is sealed, and only the end of the move frees that. So the realm takes
// no definition whose copies would not fit. A server that does not answer prevents no move.

// roomCall asks about the stores with some names.
const roomCall = peers.Call[[]string, roomAnswer](peers.CallRoom)

// roomAnswer has bytes. Its maps have the stores on the server, by name.
type roomAnswer struct {
	Room    uint64            `json:"room,string"`
	State   map[string]uint64 `json:"state"`
	Content map[string]uint64 `json:"content"`
}

func (ed *Editor) roomHere(ctx context.Context, stores []string) (roomAnswer, error) {
	a := roomAnswer{Room: ed.Process.Memory.Room(), State: map[string]uint64{}, Content: map[string]uint64{}}
	v := ed.Realm.View()
	if v == nil {
		return a, nil
	}
	for _, name := range stores {
		c, defined := v.StoreNamed(name)
		if defined == nil {
			continue
		}
		for _, h := range ed.Services.Of(c.ID) {
			if !h.Running() {
				continue
			}
			err := h.Group.Do(ctx, func(cluster.Now) {
				if st, ok := h.Core.Store(defined.ID); ok {
					a.State[name] = st.Footprint() + st.LoadPeak()
					_, a.Content[name] = st.Size()
				}
			})
			if err != nil {
				return roomAnswer{}, err
			}
		}
	}
	return a, nil
}

// lacksMemory returns why a server of some parts has no room for the stores that move to it, or "".
func (ed *Editor) lacksMemory(ctx context.Context, v *catalog.View, next *realm.Realm, parts []*catalog.ClusterView) string {
	moves, clusters, servers := realm.StoreMoves(v.Realm, next), clustersOf(next), map[uint64]string{}
	var names []string
	for _, m := range moves {
		names = append(names, m.Store)
	}
	for _, c := range parts {
		maps.Copy(servers, c.ReplicaServers())
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	answers := peers.Gather(maps.Keys(servers), func(id uint64) (roomAnswer, error) { return roomCall.Ask(ctx, ed.Peers, id, names) })
	needs := map[uint64]uint64{} // by server
	for _, m := range moves {
		to := clusters[m.To]
		size := sizeIn(to.Durability, m.Store, answers)
		for _, id := range slices.Sorted(maps.Keys(answers)) {
			if !slices.ContainsFunc(to.Services, func(svc realm.Service) bool { return svc.Server == servers[id] }) {
				continue
			}
			needs[id] += size
			if room := answers[id].Room; needs[id] > room {
				return fmt.Sprintf("server %s needs about %s of memory, and has room for %s; acknowledge or purge messages, or restart the server with more memory",
					servers[id], usertext.Bytes(needs[id]), usertext.Bytes(room))
			}
		}
	}
	return ""
}

// sizeIn estimates the memory of a store in a part with a durability.
func sizeIn(d realm.Durability, store string, answers map[uint64]roomAnswer) (bytes uint64) {
	for _, a := range answers {
		bytes = max(bytes, a.State[store])
		if d == realm.Memory {
			bytes = max(bytes, a.State[store]+a.Content[store])
		}
	}
	return bytes
}
