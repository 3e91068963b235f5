package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// The calls with which a server finds the lost messages.
const (
	siteStatesCall   = peers.Call[string, siteStates](peers.CallSiteStates)               // of a cluster
	siteForksCall    = peers.Call[[]string, map[string][]store.Fork](peers.CallSiteForks) // of stores
	siteLacksCall    = peers.Call[lacksQuestion, lacksAnswer](peers.CallSiteLacks)
	siteMarkCall     = peers.Call[string, peers.None](peers.CallSiteMark)                    // a file
	siteCrossedCall  = peers.Call[string, map[string]store.Positions](peers.CallSiteCrossed) // of a source
	siteRepeatedCall = peers.Call[repeatedQuestion, repeatedAnswer](peers.CallSiteRepeats)
)

// siteStates is what a server has set aside of a cluster.
type siteStates struct {
	Promotions catalog.Promotions `json:"promotions"` // of its view
	Pending    bool               `json:"pending"`    // it has copies that are not in a file yet
	Epochs     map[uint64]uint16  `json:"epochs"`     // by the ids of clusters that were formed again; it has no copy from an earlier one
	States     []states.SiteState `json:"states"`
	Others     []states.SiteState `json:"others"` // of other clusters, or of lost revisions; a store may have moved there
	Bad        []string           `json:"bad"`
}

func (s *Recoverer) onSiteStates(ctx context.Context, cluster string) (a siteStates, err error) {
	v := s.Realm.View()
	if v == nil {
		return a, nil
	}
	if c := v.ClusterOrPart(cluster); c != nil {
		cluster = c.Name // the first part has two names
	}
	a.Promotions, a.Pending = v.Promotions, s.setsAside(ctx, v, cluster) // before the files are listed: a copy may just become one
	a.Epochs = map[uint64]uint16{}
	for i := range v.Clusters {
		if c := &v.Clusters[i]; formedAgain(c) && !s.Repair.KeepsOutdated(c) {
			a.Epochs[c.ID] = c.Epoch
		}
	}
	all, bad := s.States.SiteStates()
	for _, state := range all {
		if state.Cut() && state.Of(cluster) {
			a.States = append(a.States, state)
		} else {
			a.Others = append(a.Others, state)
		}
	}
	a.Bad = bad
	return a, nil
}

// formedAgain reports whether the present epoch of a cluster began with a new group, as after the promotion of that cluster alone.
func formedAgain(c *catalog.ClusterView) bool { return c.Epoch > 0 && !c.InPlace }

// setsAside reports whether this server has a copy that may have messages of a cluster's stores, and that is not in a file yet.
func (s *Recoverer) setsAside(ctx context.Context, v *catalog.View, name string) bool {
	copies := func(c catalog.ClusterView) bool { return s.Repair.SetsAside(v, c.Defined()) }
	if s.Repair.SetsAside(v, v.WholeName(name)) || slices.ContainsFunc(v.Clusters, copies) {
		return true
	}
	moved := false // a cluster without sites keeps the stores of a lost revision until they are in a file
	for _, h := range s.Services.All() {
		c := v.ClusterByID(h.Known.ID)
		if c == nil || !h.Running() || h.Revision.Load() >= v.Revision || c.Defined() == v.WholeName(name) {
			continue
		}
		if h.Group.Do(ctx, func(cluster.Now) {
			for _, st := range h.Machine.Stats() {
				moved = moved || c.Store(st.ID) == nil && hasStore(v, name, st.Name)
			}
		}) != nil {
			return true
		}
	}
	return moved
}

// hasStore reports whether a cluster or a part has a store now.
func hasStore(v *catalog.View, cluster, store string) bool {
	c, _ := v.StoreNamed(store)
	return c != nil && (c.Defined() == cluster || c == v.ClusterOrPart(cluster))
}

// onLeader calls f in a turn of the group, if this server leads the cluster of a store. A leader has applied the beginning of its era.
func (s *Recoverer) onLeader(ctx context.Context, v *catalog.View, name string, f func(store.Store)) (leads bool, err error) {
	return s.inTurn(ctx, v, name, func(_ *service.Service, st store.Store) { f(st) })
}

// inTurn is onLeader with the service.
func (s *Recoverer) inTurn(ctx context.Context, v *catalog.View, name string, f func(*service.Service, store.Store)) (leads bool, err error) {
	if v == nil {
		return false, nil
	}
	c, st := v.StoreNamed(name)
	if c == nil {
		return false, nil
	}
	h := s.Services.LeaderHere(c.ID)
	if h == nil || h.Epoch != c.Epoch || c.StateHash != "" || !s.Services.Arrived(ctx, h, st) {
		return false, nil
	}
	err = h.Group.Do(ctx, func(cluster.Now) {
		var it store.Store
		if it, leads = h.Machine.Store(st.ID); leads {
			f(h.Machine, it)
		}
	})
	return err == nil && leads, err
}

// onSiteForks returns the forks of those stores whose clusters this server leads.
func (s *Recoverer) onSiteForks(ctx context.Context, names []string) (map[string][]store.Fork, error) {
	v, forks := s.Realm.View(), map[string][]store.Fork{}
	for _, name := range names {
		if _, err := s.onLeader(ctx, v, name, func(st store.Store) { forks[name] = st.Forks() }); err != nil {
			return nil, err
		}
	}
	return forks, nil
}

// SiteLost implements perdurepb.AdminServer.
func (s *Recoverer) SiteLost(m *perdurepb.SiteLostRequest, stream perdurepb.Admin_SiteLostServer) error {
	if err := s.Realm.Forming(); err != nil {
		return err
	}
	v := s.Realm.View()
	switch newest := v.Promotions.Number(); {
	case newest == 0 && !slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool { return c.Epoch > 0 }):
		return fault.SiteRefused("no site of the realm was promoted, and no cluster was promoted or formed again, as far as server %s knows; "+
			"so no server keeps lost messages", s.Process.Name)
	case m.GetPromotion() > newest:
		return fault.SiteRefused("there is no promotion %d; the newest one has the number %d", m.GetPromotion(), newest)
	}
	err := s.States.Export(stream.Context(), func() error { return stream.Send(&perdurepb.SiteLostResponse{}) }, func(ctx context.Context, turn func(func() error) error) error {
		x := &lostExport{Recoverer: s, view: v, request: m, leaders: map[string]uint64{}, left: map[storeAt]bool{}}
		x.sent = map[*keptState]map[string]*store.Publications{}
		x.used, x.full, x.leftOut = map[string]amount{}, map[string]map[string]bool{}, map[exclusion]uint64{}
		x.send = func(r *perdurepb.SiteLostResponse) error { return x.fail(turn(func() error { return stream.Send(r) })) }
		return x.run(ctx)
	})
	if err != nil {
		return fault.Of(err)
	}
	return nil
}

// lostExport is a call of SiteLost.
type lostExport struct {
	*Recoverer
	view    *catalog.View
	request *perdurepb.SiteLostRequest
	send    func(*perdurepb.SiteLostResponse) error

	promotion uint64            // whose losses it sends
	leaders   map[string]uint64 // the ids of servers, by the names of the stores that the realm has
	notes     []string
	partial   bool             // some states may not be there yet
	left      map[storeAt]bool // for a request to mark files: what is not recovered
	unsure    int              // values that are left out, because their map has forgotten deletions
	failed    error            // if the file is not the reason

	used    map[string]amount          // see triage.used. Several stores may need the same room
	full    map[string]map[string]bool // by store
	leftOut map[exclusion]uint64       // messages

	firsts map[string][]storeIn                          // the states of all stores, also of other clusters: a message may have been published there
	sent   map[*keptState]map[string]*store.Publications // of those that were read
}

func (x *lostExport) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(x.notes, text) {
		x.notes = append(x.notes, text)
	}
}

func (x *lostExport) fail(err error) error {
	x.failed = cmp.Or(x.failed, err)
	return err
}

func (x *lostExport) recoverable() bool { return uint32(x.view.Level) >= uint32(store.LevelRecover) }

// selects reports whether the call is about a state. The files of a lost revision and of one cluster's promotion have no number.
func (x *lostExport) selects(state *keptState) bool {
	return state.Promotion == x.promotion || state.Promotion == 0
}

func (x *lostExport) run(ctx context.Context) error {
	kept, warnings, err := x.findStates(ctx)
	if err != nil {
		return err
	}
	present, err := x.presentForks(ctx, kept)
	if err != nil {
		return err
	}
	if x.request.GetTopology() {
		return x.sendTopologies(ctx, kept, present)
	}
	x.partial = len(warnings) > 0
	if warnings = append(warnings, x.judgeUnforked(kept, present)...); len(warnings) > 0 {
		if err := x.send(&perdurepb.SiteLostResponse{Warnings: warnings}); err != nil {
			return err
		}
	}
	plan := planLost(kept, present)
	for len(plan) > 0 && !x.selects(plan[0].keptState) {
		plan = plan[1:]
	}
	remains := make([]map[string]*store.Remains, len(plan))
	for i, source := range plan {
		if remains[i], err = store.ReadRemains(x.Transfer.ReadState(ctx, source.id, source.File), source.cuts()); err != nil {
			return x.unread(ctx, source, err)
		}
	}
	for i, source := range plan {
		if !x.selects(source.keptState) {
			continue
		}
		if err := x.sendLost(ctx, source, remains[i], remains[i+1:]); err != nil {
			return x.unread(ctx, source, err)
		}
	}
	if x.request.GetMark() {
		return x.mark(ctx, kept, len(warnings)+x.unsure == 0)
	}
	if len(plan) > 0 && !x.recoverable() {
		x.note("perdure cluster recover needs level 2, which perdure realm upgrade brings; " +
			"until then, each import of these messages sends them to all durables and links")
	}
	if err := x.sendLeftOut(); err != nil {
		return err
	}
	last := &perdurepb.SiteLostResponse{Notes: x.notes}
	if x.unsure > 0 {
		last.Warnings = []string{fmt.Sprintf("the maps do not remember whether the keys of %s were deleted since the promotion, so these are left out; "+
			"perdure state export prints them from the files that perdure status names", usertext.Count(uint64(x.unsure), "lost value"))}
	}
	return x.send(last)
}

// findStates asks all servers for the states that they have set aside, and chooses the promotion. The warnings say why these may not be all.
func (x *lostExport) findStates(ctx context.Context) (kept []keptState, warnings []string, err error) {
	v, name := x.view, x.request.GetCluster()
	answers := askAll(ctx, x.Recoverer, v.Servers, siteStatesCall, name)
	var away, busy []string
	var all []keptState
	for _, srv := range v.Servers {
		a, answered := answers[srv.ID]
		switch returned, missed := a.Promotions.Covers(v.Promotions), missedEpoch(v, srv.ID, name, a.Epochs); {
		case !returned && mayHaveLost(v, srv.Name, name), missed && !answered:
			away = append(away, srv.Name)
		case returned && a.Pending, missed:
			busy = append(busy, srv.Name)
		}
		for i, state := range append(a.States, a.Others...) {
			whole := *state.Manifest
			whole.Stores = slices.Clone(whole.Stores)
			all = append(all, keptState{server: srv.Name, id: srv.ID, SiteState: states.SiteState{File: state.File, Manifest: &whole}})
			own, stores := i < len(a.States), len(state.Manifest.Stores)
			if x.narrow(&state, own) || own {
				kept = append(kept, keptState{srv.Name, srv.ID, state, len(state.Manifest.Stores) == stores})
			}
		}
		for _, why := range a.Bad {
			warnings = append(warnings, "a state that was set aside cannot be read: "+why)
		}
	}
	if x.firsts = mostAdvanced(all); len(away) > 0 {
		warnings = append(warnings, "these servers of the old site have not returned yet, and may have lost messages that no other server has: "+strings.Join(away, ", ")+"; start them with their data")
	}
	if len(busy) > 0 {
		warnings = append(warnings, "these servers have not set their data aside yet: "+strings.Join(busy, ", ")+"; see perdure status, and try again later")
	}
	switch x.choosePromotion(kept); {
	case slices.ContainsFunc(kept, func(k keptState) bool { return x.selects(&k) }):
	case len(warnings) > 0:
		return nil, nil, fault.SiteRefused("it is not known yet which messages of cluster %s are lost: %s", name, strings.Join(warnings, "; "))
	case v.ClusterOrPart(name) == nil:
		return nil, nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER,
			"no cluster %q in the realm's revision %v, and no server has set one of that name aside", name, usertext.Revision(v.Revision))
	default:
		which := "a promotion"
		if len(kept) > 0 {
			which = fmt.Sprintf("promotion %d (the numbers may skip, and perdure status names those with files)", x.promotion)
		}
		warnings = append(warnings, "no server keeps a state of cluster "+name+" from before "+which+
			": the old site had none, has lost its data, or the files were discarded; if you have a disk of that site, start its server with it, "+
			"and repeat the command; otherwise nothing can be recovered, and you can continue with perdure site switch")
	}
	return kept, warnings, nil
}

// narrow leaves those stores in a state that belong to the cluster, and reports whether there are any. A store belongs to the cluster that
// has it now, wherever the old site had moved it. own says that a promotion has left the state, and that it is of this cluster.
func (x *lostExport) narrow(state *states.SiteState, own bool) bool {
	m := state.Manifest
	ours := func(st statefile.StoreSummary) bool { return hasStore(x.view, x.request.GetCluster(), st.Name) }
	all := x.request.GetMark() && (own || slices.ContainsFunc(m.Stores, ours)) // a mark is for the whole file
	m.Stores = slices.DeleteFunc(m.Stores, func(st statefile.StoreSummary) bool {
		switch home, _ := x.view.StoreNamed(st.Name); {
		case home == nil:
			return !own
		case all || ours(st):
			return !state.Cut() && home.Name == m.Cluster // it has only lost a definition, and keeps its messages
		case own && st.Messages > 0 && !state.Of(home.Defined()):
			x.note("store %s is in cluster %s now; name that cluster for its messages", st.Name, home.Defined())
		}
		return true
	})
	return len(m.Stores) > 0
}

// choosePromotion takes the one of the request, or the newest one that has left data of the cluster behind.
func (x *lostExport) choosePromotion(kept []keptState) {
	if x.promotion = x.request.GetPromotion(); x.promotion != 0 {
		return
	}
	for _, c := range x.view.Parts(x.view.WholeName(x.request.GetCluster())) {
		x.promotion = max(x.promotion, c.Era)
	}
	for _, k := range kept {
		x.promotion = max(x.promotion, k.Promotion)
	}
	for _, k := range kept {
		if !x.selects(&k) {
			x.note("servers also keep data from before promotion %d; --promotion %[1]d selects its losses", k.Promotion)
		}
	}
	x.promotion = cmp.Or(x.promotion, x.view.Promotions.Number())
}

// mayHaveLost reports whether a server is outside the site of the newest promotion, and may have had the stores of a cluster.
// They may have moved to any other cluster.
func mayHaveLost(v *catalog.View, server, cluster string) bool {
	site := v.SiteOf(server)
	if site != nil && v.Promotions[site.Index] == v.Promotions.Number() {
		return false
	}
	return site != nil && v.ClusterOrPart(cluster) == nil || slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool {
		return slices.ContainsFunc(c.All(), func(svc catalog.ServiceView) bool { return svc.ServerName == server })
	})
}

// missedEpoch reports whether a cluster was formed again without a server, and that may still have its old copy. The stores
// of a cluster with sites may have moved to the named one since. has is of [siteStates].
func missedEpoch(v *catalog.View, server uint64, cluster string, has map[uint64]uint16) bool {
	return slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool {
		return formedAgain(&c) && has[c.ID] < c.Epoch && (c.HasSites() || c.Defined() == v.WholeName(cluster)) &&
			slices.ContainsFunc(c.All(), func(svc catalog.ServiceView) bool { return svc.ServerID == server && svc.Late })
	})
}

// presentForks returns the argument of planLost, and finds the leaders.
func (x *lostExport) presentForks(ctx context.Context, kept []keptState) (map[string][]store.Fork, error) {
	v, m := x.view, x.request
	names := slices.Sorted(maps.Keys(mostAdvanced(kept)))
	if only := m.GetStore(); only != "" {
		switch c, _ := v.StoreNamed(only); {
		case slices.Contains(names, only) || c != nil && c.Defined() == v.WholeName(m.GetCluster()):
		case c != nil:
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "store %s is in cluster %s now; name that cluster", only, c.Defined())
		default:
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "neither cluster %s nor its old site has a store %q%s", m.GetCluster(), only, fault.Suggest(only, names))
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name != only })
	}
	present := map[string][]store.Fork{}
	for server, forks := range askAll(ctx, x.Recoverer, v.Servers, siteForksCall, names) {
		for name, list := range forks {
			if presentHistory(list).last >= presentHistory(present[name]).last { // a leader of the old site may answer, too
				present[name], x.leaders[name] = list, server
			}
		}
	}
	for _, name := range names {
		c, _ := v.StoreNamed(name)
		if _, known := present[name]; c != nil && !known {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "no leader of cluster %s says which messages store %s has kept; see perdure status, and try again", c.Name, name)
		} else if c == nil {
			present[name] = nil
			delete(x.leaders, name)
		}
	}
	return present, nil
}

// judgeUnforked handles the stores whose ids have not jumped since one of their states. If a move has taken the store from that state,
// it lacks nothing of it. If the store has always been in a cluster with sites, it was created later, because a promotion forks all stores.
// Otherwise the ids do not tell what it lacks. So judgeUnforked removes it from present, and returns a warning.
func (x *lostExport) judgeUnforked(kept []keptState, present map[string][]store.Fork) (warnings []string) {
	left := map[string]string{}
	for _, k := range kept {
		k.Manifest.Stores = slices.DeleteFunc(k.Manifest.Stores, func(st statefile.StoreSummary) bool {
			c, defined := x.view.StoreNamed(st.Name)
			switch forks, asked := present[st.Name]; {
			case c == nil || !asked || st.LastID <= presentHistory(forks).last:
			case defined.MovedAfter(k.Manifest.Revision):
				return true
			case x.selects(&k) && st.Messages > 0 && (!c.HasSites() || defined.MovedFrom != 0):
				left[st.Name] = fmt.Sprintf("store %s is left out: its ids have not jumped in cluster %s, so they do not tell which messages it lacks; "+
					"compare it with perdure state export --store %[1]s of the file %[3]s on server %s", st.Name, c.Name, k.File, k.server)
			}
			return false
		})
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		delete(present, name)
		warnings = append(warnings, left[name])
	}
	return warnings
}

// askAll returns the answers of servers, by their ids.
func askAll[Q, A any](ctx context.Context, s *Recoverer, servers []catalog.Server, call peers.Call[Q, A], question Q) map[uint64]A {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	var ids []uint64
	for _, srv := range servers {
		ids = append(ids, srv.ID)
	}
	return peers.Gather(slices.Values(ids), func(id uint64) (A, error) { return call.Ask(ctx, s.Peers, id, question) })
}

// sendLost reads a state from its server a second time, piece by piece, and sends its lost messages and then its lost deletions.
func (x *lostExport) sendLost(ctx context.Context, source *lostSource, remains map[string]*store.Remains, later []map[string]*store.Remains) error {
	from := &perdurepb.LostSource{
		Server: source.server, File: source.File, Cluster: source.Manifest.Cluster, Promotion: x.promotion, Recoverable: x.recoverable(),
	}
	if states.IsOfMissing(source.File) {
		from.Promotion = 0
	}
	c := x.view.Cluster(source.Manifest.Cluster)
	blind := x.partial && (x.promotion < x.view.Promotions.Number() || c != nil && source.Manifest.Epoch < uint64(c.Epoch))
	if err := x.send(&perdurepb.SiteLostResponse{Source: from}); err != nil {
		return err
	}
	of := &selection{lostExport: x}
	turnTo := func(name string) error {
		err := of.flush(ctx)
		of = &selection{lostExport: x, name: name, source: source, blind: blind, remains: remains[name]}
		of.choices, of.facts = x.choicesFor(name), map[message.ID]lostFacts{}
		for _, stores := range later {
			if r := stores[name]; r != nil {
				of.later = append(of.later, r)
			}
		}
		return err
	}
	if err := statefile.ExportBatches(x.Transfer.ReadState(ctx, source.id, source.File), func(name string, b *statefile.Batch, wanted []int) error {
		wanted = slices.DeleteFunc(wanted, func(i int) bool { return !source.lost(name, b.First+message.ID(i)) })
		if len(wanted) == 0 {
			return nil
		}
		if name != of.name {
			if err := turnTo(name); err != nil {
				return err
			}
		}
		return of.addBatch(ctx, b, wanted)
	}); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(remains)) {
		if err := turnTo(name); err != nil {
			return err
		}
		for _, l := range remains[name].Deletions() {
			if err := of.add(ctx, l); err != nil {
				return err
			}
		}
	}
	return of.flush(ctx)
}

// unread returns the error of an export that has ended within a state.
func (x *lostExport) unread(ctx context.Context, source *lostSource, err error) error {
	if x.failed != nil || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), x.failed)
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "the export is incomplete, because file %s of server %s cannot be read: %v; try again", source.File, source.server, fault.Plain(err))
}
