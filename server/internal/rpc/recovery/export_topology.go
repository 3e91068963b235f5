package recovery

import (
	"context"
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// sendTopologies sends the entries that the virtual hosts had in the old site. The recovery does not decode them,
// so the client finds the temporary and the lost queues in them.
func (x *export) sendTopologies(ctx context.Context, saved []savedState, present map[string][]store.Fork) error {
	found := mostAdvanced(slices.DeleteFunc(saved, func(k savedState) bool { return !x.selects(&k) }))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if _, topology := virtualStore(x.view, name); !topology {
			continue
		}
		slices.SortFunc(found[name], func(a, b savedStore) int { return int(a.Epoch) - int(b.Epoch) })
		for _, st := range found[name] {
			if err := x.sendTopology(ctx, st, presentHistory(present[name])); err != nil {
				return x.readError(ctx, &lostSource{savedState: st.savedState}, err)
			}
		}
	}
	return nil
}

// sendTopology begins with a frame that has the source, so that the client keeps the states apart.
func (x *export) sendTopology(ctx context.Context, st savedStore, present idHistory) error {
	if st.Messages == 0 {
		return nil
	}
	r, size := &perdurepb.SiteLostResponse{Store: st.Name, Source: &perdurepb.LostSource{Server: st.server, File: st.File}}, 0
	entries := statefile.Selection{Store: st.Name, Durable: realm.TopologyDurable}
	err := statefile.Export(x.Transfer.ReadState(ctx, st.serverID, st.File), entries, func(m *statefile.Message) error {
		r.Entries = append(r.Entries, &perdurepb.LostEntry{Key: strings.Clone(m.Key), Value: slices.Clone(m.Body), CutOff: !present.has(m.ID)})
		size += len(m.Key) + len(m.Body)
		if size < maxRequestBytes {
			return nil
		}
		full := r
		r, size = &perdurepb.SiteLostResponse{Store: st.Name}, 0
		return x.send(full)
	})
	if err != nil {
		return err
	}
	return x.send(r)
}
