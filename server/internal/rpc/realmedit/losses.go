package realmedit

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/rpc/report"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/store"
)

// A definition deletes the stores, durables and links that it omits. ApplyRealmKeeping refuses that while
// they hold messages. It asks the leaders of the clusters twice. The first count disturbs no publisher, and finds
// nearly all mistakes. For the second, the leaders close the stores, so that no message can follow it.

// heldStores are the messages of a cluster, as a server that leads it reports them.
type heldStores struct {
	Cluster uint64                   `json:"cluster"`
	Term    uint64                   `json:"term"`
	Stores  []*perdurepb.StoreStatus `json:"stores"`
	Level   uint32                   `json:"level,omitempty"`
	// Backlogs has the messages that wait for links, by source and destination.
	Backlogs map[string]map[string]uint64 `json:"backlogs,omitempty"`
	// Leaving has the expired and discarded messages that are still pending, by store and durable.
	Leaving map[string]map[string]uint64 `json:"leaving,omitempty"`
	// Rejected has the same for rejected messages.
	Rejected map[string]map[string]uint64 `json:"rejected,omitempty"`
	// Following has a 1 for each dynamic durable with messages that has no discard of its own.
	Following map[string]map[string]uint64 `json:"following,omitempty"`
	// Ages has the age of the oldest retained message, by store.
	Ages map[string]time.Duration `json:"ages,omitempty"`
}

// The calls with which a server examines a change of the realm, and makes it known.
const (
	heldCall  = peers.Call[[]uint64, []heldStores](peers.CallHeld) // by the ids of clusters
	madeCall  = peers.Call[[]madeQuery, madeAnswer](peers.CallMade)
	usersCall = peers.Call[uint64, peers.None](peers.CallUsers) // see onUsers
)

// heldHere reports the clusters that this server leads.
func (ed *Editor) heldHere(ctx context.Context, clusters []uint64) (held []heldStores, _ error) {
	for _, id := range clusters {
		for _, h := range ed.Services.Of(id) {
			if !h.Leads() || h.Group.Confirm(ctx) != nil {
				continue
			}
			stores := report.Stores(ctx, h)
			found := heldStores{Cluster: id, Stores: stores}
			if h.Group.Do(ctx, func(cluster.Now) {
				m := h.Core.Machine
				found.Level, found.Backlogs, found.Ages = m.StateLevel(), backlogs(m), ages(m)
				found.Leaving = byDurable(m, func(d store.Durable) uint64 { return d.Condemned().Len() })
				found.Following = byDurable(m, followsTemplate)
				found.Rejected = byDurable(m, func(d store.Durable) uint64 { return h.Core.Rejected(d.ID()) })
			}) != nil {
				continue
			}
			if status, err := h.Group.Status(ctx); err == nil && status.Role == "leader" {
				found.Term = status.Term
				held = append(held, found)
			}
		}
	}
	return held, nil
}

// backlogs counts the messages that wait for links, by source and destination.
func backlogs(m *store.Machine) map[string]map[string]uint64 {
	counts := map[string]map[string]uint64{}
	m.Outlets(0, func(o store.Outlet) bool {
		source, _ := m.Store(o.Store())
		if counts[source.Name()] == nil {
			counts[source.Name()] = map[string]uint64{}
		}
		counts[source.Name()][o.Link().GetTo()] = o.Pending().Len()
		return true
	})
	return counts
}

// ages returns the ages of the oldest retained messages, by store.
func ages(m *store.Machine) map[string]time.Duration {
	found, now := map[string]time.Duration{}, time.Now().UnixNano()
	m.Stores(func(s store.Store) bool {
		if age := m.RetainedAge(s, now); age > 0 {
			found[s.Name()] = time.Duration(age)
		}
		return true
	})
	return found
}

func followsTemplate(d store.Durable) uint64 {
	drops := d.Own().GetDiscardOldest() || d.Own().GetRules().GetDiscardNewest()
	if drops || !d.Dynamic() {
		return 0
	}
	return min(1, d.Pending().Len())
}

// byDurable returns the counts above 0, by store and durable.
func byDurable(m *store.Machine, count func(store.Durable) uint64) map[string]map[string]uint64 {
	counts := map[string]map[string]uint64{}
	m.Durables(0, func(d store.Durable) bool {
		if n := count(d); n > 0 {
			s, _ := m.Store(d.Store())
			if counts[s.Name()] == nil {
				counts[s.Name()] = map[string]uint64{}
			}
			counts[s.Name()][d.Name()] = n
		}
		return true
	})
	return counts
}

// leaderTimeout limits how long to wait for leaders to report their messages. It is longer than an
// election.
const leaderTimeout = 3 * time.Second

// A counter asks a server for the messages of those clusters that it leads.
type counter func(ctx context.Context, server uint64, clusters []uint64) ([]heldStores, error)

func (ed *Editor) countAt(ctx context.Context, server uint64, clusters []uint64) ([]heldStores, error) {
	return heldCall.Ask(ctx, ed.Peers, server, clusters)
}

// losses returns the messages of the deletions that next causes, by the path of the change. It waits a
// little for clusters without a leader.
func (ed *Editor) losses(ctx context.Context, v *catalog.View, next *realm.Realm, deletions []realm.Deletion, count counter) map[string]*perdurepb.Held {
	if len(deletions) == 0 {
		return nil
	}
	patience := leaderTimeout
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/3) // leave time for applying the definition
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	unarrived := ed.unarrived(ctx, v, deletions) // before the count: a store may arrive after it
	was, is := storesOf(v.Realm), storesOf(next)
	history := func(name string, has realm.History) uint64 { return next.HistoryLoss(was[name], is[name], has) }
	for {
		stores, unknown := ed.heldStores(ctx, v, deletions, count)
		if len(unknown) > 0 {
			select {
			case <-time.After(realmnode.Retry): // poll, because an election elsewhere causes no event here
				continue
			case <-ctx.Done():
			}
		}
		found := make(map[string]*perdurepb.Held, len(deletions))
		for _, d := range deletions {
			held := heldIn(v.Cluster(d.Cluster), d, stores[d.Cluster], cmp.Or(unarrived[d], unknown[d.Cluster]), history)
			if other := found[d.Path]; other != nil { // another part of the cluster, or another pair of the link
				held.Messages, held.Bytes, held.Pending = held.Messages+other.Messages, held.Bytes+other.Bytes, held.Pending+other.Pending
				held.Unknown = cmp.Or(held.Unknown, other.Unknown)
			}
			found[d.Path] = held
		}
		return found
	}
}

// heldStores asks the leaders of the clusters from which something is deleted. It returns their
// stores, or why they are not known, by the name of the cluster.
func (ed *Editor) heldStores(ctx context.Context, v *catalog.View, deletions []realm.Deletion,
	count counter) (stores map[string]map[string]*heldStore, unknown map[string]string) {
	asked := map[uint64][]uint64{} // by server
	unknown = map[string]string{}
	for _, d := range deletions {
		c := v.Cluster(d.Cluster)
		if unknown[c.Name] != "" {
			continue
		}
		unknown[c.Name] = "cluster " + c.Name + " has no leader"
		for _, svc := range c.All() {
			if svc.ServerID != 0 && !slices.Contains(asked[svc.ServerID], c.ID) {
				asked[svc.ServerID] = append(asked[svc.ServerID], c.ID)
			}
		}
	}
	stores = map[string]map[string]*heldStore{}
	terms := map[uint64]uint64{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for server, clusters := range asked {
		wg.Go(func() {
			held, _ := count(ctx, server, clusters) // its clusters then stay unknown
			mu.Lock()
			defer mu.Unlock()
			for _, h := range held {
				// A leader that lost its place does not know it at once, so the latest counts.
				if h.Term >= terms[h.Cluster] {
					terms[h.Cluster] = h.Term
					stores[v.ClusterByID(h.Cluster).Name] = byName(h)
				}
			}
		})
	}
	wg.Wait()
	for name := range stores {
		delete(unknown, name)
	}
	return stores, unknown
}

// heldStore is a store with its durables by name.
type heldStore struct {
	*perdurepb.StoreStatus
	durables  map[string]*perdurepb.DurableStatus
	backlogs  map[string]uint64 // by destination
	leaving   map[string]uint64 // by durable
	rejected  map[string]uint64 // the same
	following map[string]uint64 // the same
	age       time.Duration     // of the oldest retained message
	level     store.Level       // of its cluster
}

func byName(h heldStores) map[string]*heldStore {
	stores := make(map[string]*heldStore, len(h.Stores))
	for _, s := range h.Stores {
		name := s.GetName()
		age := cmp.Or(h.Ages[name], math.MaxInt64) // an empty store has no age
		held := &heldStore{
			s, map[string]*perdurepb.DurableStatus{}, h.Backlogs[name], h.Leaving[name], h.Rejected[name], h.Following[name], age, store.Level(h.Level),
		}
		for _, d := range s.GetDurables() {
			held.durables[d.GetName()] = d
		}
		stores[s.GetName()] = held
	}
	return stores
}

// concerned returns the stores of a cluster from which a deletion takes messages.
func concerned(c *catalog.ClusterView, d realm.Deletion) []catalog.StoreView {
	if d.Store == "" {
		return c.Stores
	}
	if defined := c.StoreByName(d.Store); defined != nil {
		return []catalog.StoreView{*defined}
	}
	return nil
}

// heldIn returns the messages of a deletion. stores are those of its cluster; why is the reason if
// they are not known. history returns how many retained messages a store loses.
func heldIn(c *catalog.ClusterView, d realm.Deletion, stores map[string]*heldStore, why string, history func(string, realm.History) uint64) *perdurepb.Held {
	sum := &perdurepb.Held{Unknown: why}
	if why != "" {
		return sum
	}
	for _, defined := range concerned(c, d) {
		held := stores[defined.Name]
		if held == nil {
			// The cluster may not have adopted the store's definition yet.
			return &perdurepb.Held{Unknown: "the leader of cluster " + d.Cluster + " does not list store " + defined.Name}
		}
		if d.Durable == realm.RetentionDurable {
			has := realm.History{Retained: held.GetRetained(), Age: held.age, Messages: held.GetMessages(), Bytes: held.GetBytes()}
			return &perdurepb.Held{Messages: history(d.Store, has)}
		}
		if d.Durable != "" || d.To != "" {
			return heldByDurable(d, held)
		}
		sum.Messages, sum.Bytes = sum.Messages+held.GetMessages(), sum.Bytes+held.GetBytes()
		for _, s := range held.GetDurables() {
			sum.Pending += s.GetPending()
			if d.Store != "" && (s.GetDynamic() || defined.Durable(s.GetName()) == nil) {
				sum.Dynamic = append(sum.Dynamic, &perdurepb.HeldDurable{Name: s.GetName(), Pending: s.GetPending()})
			}
		}
	}
	return sum
}

func heldByDurable(d realm.Deletion, held *heldStore) *perdurepb.Held {
	loses := func(s *perdurepb.DurableStatus) uint64 {
		return d.Loses(realm.Backlog{
			Pending: s.GetPending(), Leaving: held.leaving[s.GetName()], Rejected: held.rejected[s.GetName()], Failed: s.GetFailed(),
			Follows: held.following[s.GetName()] > 0,
		})
	}
	switch {
	case d.To != "":
		backlog, listed := held.backlogs[d.To]
		if !listed {
			return &perdurepb.Held{Unknown: "the leader of cluster " + d.Cluster + " does not list the link from " + d.Store + " to " + d.To}
		}
		return &perdurepb.Held{Pending: d.Loses(realm.Backlog{Pending: backlog})}
	case d.Template:
		sum := &perdurepb.Held{}
		for _, s := range held.GetDurables() {
			if s.GetTemplate() == d.Durable && loses(s) > 0 {
				sum.Dynamic = append(sum.Dynamic, &perdurepb.HeldDurable{Name: s.GetName(), Pending: loses(s)})
				sum.Pending += loses(s)
			}
		}
		return sum
	}
	switch s := held.durables[d.Durable]; {
	case s == nil:
		return &perdurepb.Held{Unknown: "the leader of cluster " + d.Cluster + " does not list durable " + d.Durable}
	case s.GetDynamic() && !d.Adopted:
		return &perdurepb.Held{Stays: true}
	default:
		return &perdurepb.Held{Pending: loses(s)}
	}
}

// addHeldMessages adds to the changes of a plan what each deletion would delete.
func (ed *Editor) addHeldMessages(ctx context.Context, v *catalog.View, next *realm.Realm, adopted []realm.Deletion,
	changes []*perdurepb.Change) []*perdurepb.Change {
	if !slices.ContainsFunc(changes, (*perdurepb.Change).GetDestroys) {
		return changes
	}
	found := ed.losses(ctx, v, next, append(realm.Deletions(v.Realm, next), adopted...), ed.countAt)
	for _, c := range changes {
		c.Holds = found[c.GetPath()]
	}
	return changes
}

// keepMessages returns a fault if a definition deletes messages, or may delete some. closed reports whether it has tried to close
// stores. They stay closed until the realm has left the state of v.
func (ed *Editor) keepMessages(ctx context.Context, v *catalog.View, file string, changes []realm.Change, next *realm.Realm,
	made []realm.Made) (closed bool, _ *fault.Fault) {
	changes, adopted := realm.Adoptions(changes, next, made)
	deletions := append(realm.Deletions(v.Realm, next), adopted...)
	if len(deletions) == 0 {
		return false, nil
	}
	counts := holdsAny
	if file == storename.HostDeleted {
		if f := ed.refusesHostDeletion(ctx, v, deletions); f != nil {
			return false, f
		}
		deletions, counts = withoutTopologies(v, deletions), holdsPending
	}
	f := wouldDelete(file, changes, ed.losses(ctx, v, next, deletions, ed.countAt), counts)
	if f != nil || v.Level < catalog.LevelClose {
		return false, f
	}
	if err := ed.Realm.Confirm(ctx); err != nil { // without a majority of the core servers, nothing could open the stores again
		return false, fault.Of(err)
	}
	return true, wouldDelete(file, changes, ed.losses(ctx, v, next, deletions, ed.closeAt(closingFor(v, deletions))), counts)
}

// wouldDelete returns a fault that lists the changes whose messages count, or nil if there are none.
func wouldDelete(file string, changes []realm.Change, found map[string]*perdurepb.Held, counts func(*perdurepb.Held) bool) *fault.Fault {
	f := fault.Newf(perdurepb.Reason_REASON_WOULD_DELETE, "%s would delete messages, so nothing was applied; "+
		"add the missing parts to the definition, or allow the deletion", cmp.Or(file, "the definition"))
	for _, c := range changesProto(changes) {
		c.Holds = found[c.GetPath()]
		if counts(c.Holds) {
			f.Deletes = append(f.Deletes, c)
		}
	}
	if len(f.Deletes) == 0 {
		return nil
	}
	return f
}

// holdsAny reports whether messages are deleted, or may be.
func holdsAny(h *perdurepb.Held) bool { return holdsPending(h) || h.GetMessages() > 0 }

// holdsPending is holdsAny for the messages that a durable wants.
func holdsPending(h *perdurepb.Held) bool { return h.GetUnknown() != "" || h.GetPending() > 0 }

// The management API deletes a virtual host with its queues, exchanges and bindings, but never with messages.
// The entries of its topology do not count then, nor do the dead letters that have reached their queues.

func withoutTopologies(v *catalog.View, deletions []realm.Deletion) []realm.Deletion {
	topologies := map[string]bool{}
	for _, h := range v.Realm.VirtualHosts {
		_, topology, _ := h.Stores()
		topologies[topology] = true
	}
	return slices.DeleteFunc(deletions, func(d realm.Deletion) bool { return topologies[d.Store] || d.Store == "" })
}

// refusesHostDeletion returns a fault unless the stores of the virtual host can be closed.
func (ed *Editor) refusesHostDeletion(ctx context.Context, v *catalog.View, deletions []realm.Deletion) *fault.Fault {
	low := v.Level < catalog.LevelClose
	stores, _ := ed.heldStores(ctx, v, deletions, ed.countAt)
	for _, byName := range stores {
		for _, s := range byName {
			low = low || s.level < store.LevelClose
		}
	}
	if !low {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_WOULD_DELETE, "below level %d, the virtual host could confirm a message while it is deleted; "+
		"run perdure realm upgrade, or stop its publishers and delete it with perdure realm apply --allow-delete", store.LevelClose)
}

// losesSuspended refuses a definition that lacks a suspended cluster: applying it would
// delete data that the operator wants to keep. It is called once, before the realm
// changes.
func (ed *Editor) losesSuspended(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	stays := clustersOf(next)
	goes := func(c *catalog.ClusterView) bool { return stays[c.Name] == nil && !c.Emptied() }
	for id, st := range ed.Services.AskLeaders(ctx, v, goes) {
		if st.Suspended {
			return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "the definition deletes a suspended cluster: %s", fault.SuspendedText(v.ClusterByID(id).Name))
		}
	}
	return nil
}
