package sites

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// The calls with which a server finds the lost messages.
const (
	siteStatesCall = peers.Call[string, siteStates](peers.CallSiteStates)               // of a cluster
	siteForksCall  = peers.Call[[]string, map[string][]store.Fork](peers.CallSiteForks) // of stores
)

// siteStates is what a server has set aside of a cluster.
type siteStates struct {
	Promotions catalog.Promotions `json:"promotions"` // of its view
	Pending    bool               `json:"pending"`    // it has copies that are not in a file yet
	States     []states.SiteState `json:"states"`
	Bad        []string           `json:"bad"`
}

func (s *Sites) onSiteStates(_ context.Context, cluster string) (a siteStates, err error) {
	v := s.Realm.View()
	if v == nil {
		return a, nil
	}
	if c := v.ClusterOrPart(cluster); c != nil {
		cluster = c.Name // the first part has two names
	}
	a.Promotions, a.Pending = v.Promotions, s.Repair.SetsAside(v, v.WholeName(cluster)) // before the files are listed: a copy may just become one
	a.States, a.Bad = s.States.SiteStates(cluster)
	return a, nil
}

// onSiteForks returns the forks of those stores whose clusters this server leads. A leader has applied the beginning
// of its era.
func (s *Sites) onSiteForks(ctx context.Context, names []string) (map[string][]store.Fork, error) {
	v, forks := s.Realm.View(), map[string][]store.Fork{}
	for i := 0; v != nil && i < len(names); i++ {
		c, st := v.StoreNamed(names[i])
		if c == nil {
			continue
		}
		h := s.Services.LeaderHere(c.ID)
		if h == nil || h.Epoch != c.Epoch || c.StateHash != "" || !s.Services.Arrived(ctx, h, st) {
			continue
		}
		if err := h.Group.Do(ctx, func(cluster.Now) {
			if it, ok := h.Machine.Store(st.ID); ok {
				forks[st.Name] = it.Forks()
			}
		}); err != nil {
			return nil, err
		}
	}
	return forks, nil
}

// SiteLost implements perdurepb.AdminServer.
func (s *Sites) SiteLost(m *perdurepb.SiteLostRequest, stream perdurepb.Admin_SiteLostServer) error {
	if err := s.Realm.Forming(); err != nil {
		return err
	}
	v := s.Realm.View()
	switch newest := v.Promotions.Number(); {
	case newest == 0:
		return fault.SiteRefused("no site of the realm was promoted, as far as server %s knows, so no site has lost messages", s.Process.Name)
	case m.GetPromotion() > newest:
		return fault.SiteRefused("there is no promotion %d; the newest one has the number %d", m.GetPromotion(), newest)
	}
	err := s.States.Export(stream.Context(), func() error { return stream.Send(&perdurepb.SiteLostResponse{}) }, func(ctx context.Context, turn func(func() error) error) error {
		return s.exportLost(ctx, v, m, func(r *perdurepb.SiteLostResponse) error { return turn(func() error { return stream.Send(r) }) })
	})
	if err != nil {
		return fault.Of(err)
	}
	return nil
}

func (s *Sites) exportLost(ctx context.Context, v *catalog.View, m *perdurepb.SiteLostRequest, send func(*perdurepb.SiteLostResponse) error) error {
	kept, warnings, err := s.findStates(ctx, v, m)
	if err != nil {
		return err
	}
	present, err := s.presentForks(ctx, v, kept, m)
	if err != nil {
		return err
	}
	if len(warnings) > 0 {
		if err := send(&perdurepb.SiteLostResponse{Warnings: warnings}); err != nil {
			return err
		}
	}
	for _, source := range planLost(kept, present) {
		if err := s.sendLost(ctx, source, send); err != nil {
			return err
		}
	}
	return nil
}

// findStates asks all servers for the states that they have set aside. The warnings say why these may not be all.
func (s *Sites) findStates(ctx context.Context, v *catalog.View, m *perdurepb.SiteLostRequest) (kept []keptState, warnings []string, err error) {
	answers := askAll(ctx, s, v, siteStatesCall, m.GetCluster())
	var away, busy []string
	for _, srv := range v.Servers {
		a := answers[srv.ID]
		switch returned := a.Promotions.Covers(v.Promotions); {
		case !returned && inOldSite(v, srv.Name, m.GetCluster()):
			away = append(away, srv.Name)
		case returned && a.Pending:
			busy = append(busy, srv.Name)
		}
		for _, state := range a.States {
			if m.GetPromotion() == 0 || m.GetPromotion() == state.Promotion {
				kept = append(kept, keptState{srv.Name, srv.ID, state})
			}
		}
		for _, why := range a.Bad {
			warnings = append(warnings, "a state that was set aside cannot be read: "+why)
		}
	}
	if len(away) > 0 {
		warnings = append(warnings, "these servers of the old site have not returned yet, and may have lost messages that no other server has: "+strings.Join(away, ", ")+"; start them with their data")
	}
	if len(busy) > 0 {
		warnings = append(warnings, "these servers have not set their data aside yet: "+strings.Join(busy, ", ")+"; see perdure status, and try again later")
	}
	switch {
	case len(kept) > 0:
	case len(warnings) > 0:
		return nil, nil, fault.SiteRefused("it is not known yet which messages of cluster %s are lost: %s", m.GetCluster(), strings.Join(warnings, "; "))
	case v.ClusterOrPart(m.GetCluster()) == nil:
		return nil, nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "no cluster %q in the realm's revision %d, and no server has set one of that name aside", m.GetCluster(), v.Revision)
	default:
		warnings = append(warnings, "no server keeps a state of cluster "+m.GetCluster()+" from before a promotion: the old site had none, has lost its data, or the files were discarded")
	}
	return kept, warnings, nil
}

// inOldSite reports whether a server is in the site that the newest promotion has left behind, and may have had a cluster.
func inOldSite(v *catalog.View, server, cluster string) bool {
	site, c := v.SiteOf(server), v.ClusterOrPart(cluster)
	if site == nil || v.Promotions[site.Index] == v.Promotions.Number() {
		return false
	}
	return c == nil || slices.ContainsFunc(c.All(), func(svc catalog.ServiceView) bool { return svc.ServerName == server })
}

// presentForks returns the argument of planLost.
func (s *Sites) presentForks(ctx context.Context, v *catalog.View, kept []keptState, m *perdurepb.SiteLostRequest) (map[string][]store.Fork, error) {
	names := slices.Sorted(maps.Keys(mostAdvanced(kept)))
	if only := m.GetStore(); only != "" {
		if c, _ := v.StoreNamed(only); !slices.Contains(names, only) && (c == nil || c.Defined() != v.WholeName(m.GetCluster())) {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "neither cluster %s nor its old site has a store %q%s", m.GetCluster(), only, fault.Suggest(only, names))
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name != only })
	}
	present := map[string][]store.Fork{}
	for _, forks := range askAll(ctx, s, v, siteForksCall, names) {
		for name, list := range forks {
			if presentHistory(list).last >= presentHistory(present[name]).last { // a leader of the old site may answer, too
				present[name] = list
			}
		}
	}
	for _, name := range names {
		c, _ := v.StoreNamed(name)
		if _, known := present[name]; c != nil && !known {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "no leader of cluster %s says which messages store %s has kept; see perdure status, and try again", c.Name, name)
		} else if c == nil {
			present[name] = nil
		}
	}
	return present, nil
}

// askAll returns the answers of the realm's servers, by their ids.
func askAll[Q, A any](ctx context.Context, s *Sites, v *catalog.View, call peers.Call[Q, A], question Q) map[uint64]A {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	var ids []uint64
	for _, srv := range v.Servers {
		ids = append(ids, srv.ID)
	}
	return peers.Gather(slices.Values(ids), func(id uint64) (A, error) { return call.Ask(ctx, s.Peers, id, question) })
}

// sendLost reads a state from its server, piece by piece, and sends its lost messages.
func (s *Sites) sendLost(ctx context.Context, source *lostSource, send func(*perdurepb.SiteLostResponse) error) error {
	if err := send(&perdurepb.SiteLostResponse{Source: &perdurepb.LostSource{Server: source.server, File: source.File, Cluster: source.Manifest.Cluster}}); err != nil {
		return err
	}
	var unsent error
	err := statefile.ExportBatches(s.Transfer.ReadState(ctx, source.id, source.File), func(name string, b *statefile.Batch, wanted []int) (err error) {
		wanted = slices.DeleteFunc(wanted, func(i int) bool { return !source.lost(name, b.First+message.ID(i)) })
		if len(wanted) == 0 {
			return nil
		}
		r := &perdurepb.SiteLostResponse{Store: name, Delivery: &perdurepb.Delivery{Stamp: b.Stamp, Ids: idRanges(b.First, wanted)}}
		if r.Batch, err = message.AppendSelection(nil, b.Bytes, wanted); err != nil {
			return fmt.Errorf("batch %v of store %s: %w", b.First, name, err)
		}
		unsent = send(r)
		return unsent
	})
	if err == nil || unsent != nil || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), unsent)
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "the export is incomplete, because file %s of server %s cannot be read: %v; try again", source.File, source.server, fault.Plain(err))
}

// idRanges returns the first and the last id of each run of positions.
func idRanges(first message.ID, positions []int) (ids []uint64) {
	for _, i := range positions {
		if id, n := uint64(first)+uint64(i), len(ids); n > 0 && ids[n-1]+1 == id {
			ids[n-1] = id
		} else {
			ids = append(ids, id, id)
		}
	}
	return ids
}
