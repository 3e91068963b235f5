package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/realm/catalog"
)

// viewFile caches the newest view of the realm, so that a server can serve its clusters
// while no core server answers.
const viewFile = "realm.view"

// viewWait is the longest time for which a core server holds a call for a newer view.
const viewWait = 10 * time.Second

// realmRetry spaces attempts to reach the realm group's leader.
const realmRetry = 50 * time.Millisecond

// realmMachine is the catalog as a group's machine.
type realmMachine struct {
	*catalog.Machine
	changed func(*catalog.View)
	last    *catalog.View
	onLead  func()
}

func (m *realmMachine) Apply(e cluster.Entry, out []catalog.Result) ([]catalog.Result, error) {
	out, err := m.Machine.Apply(e.Index, e.Term, e.Stamp, e.Commands, out)
	m.notify()
	return out, err
}

func (m *realmMachine) notify() {
	if v := m.View(); v != m.last {
		m.last = v
		m.changed(v)
	}
}

func (m *realmMachine) Loaded(applied uint64) error {
	err := m.Machine.Loaded(applied)
	if err == nil {
		m.notify()
	}
	return err
}

func (m *realmMachine) Dead(func(uint64))                { /* no bodies in the realm's log */ }
func (m *realmMachine) Live(cluster.Range, func(uint64)) { /* nor any that live on */ }
func (m *realmMachine) Lead(uint64, cluster.Now)         { m.onLead() }
func (m *realmMachine) Unlead()                          {}
func (m *realmMachine) Deadline() int64                  { return 0 }
func (m *realmMachine) Settled(bool, cluster.Now)        {}
func (m *realmMachine) Commands(dst [][]byte, _ bool, _ cluster.Now) [][]byte {
	return dst
}

// realmNode is this server's part in the realm. A core server has a replica of the
// realm group; other servers watch the core servers.
type realmNode struct {
	server    *Server
	listed    []CoreServer // in --core
	cores     atomic.Pointer[coreServers]
	moved     atomic.Pointer[map[string]string] // addresses of core servers that are not where --core says
	formation *formation
	logger    *slog.Logger

	mu struct {
		sync.Mutex
		view   *catalog.View
		change chan struct{} // closed when view changes
		group  *cluster.Group[catalog.Result]
		err    error // why this core server does not take part
	}
	cached   *catalog.View // with which this process began, or nil
	portable portable
	told     atomic.Uint64 // revision of the core servers that the group was told
	lead     signal        // this server began to lead the realm
	reborn   signal        // there is a new copy of the realm group; see begin
	epochs   sync.Mutex    // held while this server's copy of the realm group is replaced
	caches   sync.Mutex    // held while the view is written
}

func newRealmNode(s *Server, core []CoreServer) *realmNode {
	n := &realmNode{server: s, listed: core, logger: loglevel.Of(s.logger, loglevel.Realm).With("group", "realm"), lead: newSignal(), reborn: newSignal()}
	n.mu.change = make(chan struct{})
	self := CoreServer{Name: s.config.Name}
	for _, c := range core {
		if c.Name == s.config.Name {
			self = c
		}
	}
	n.formation = newFormation(self, core, s.config.Data, s.id, n.logger)
	n.formation.found, n.formation.place, n.formation.number, n.formation.exists = n.create, n.member, s.setServerID, n.founded
	n.formation.greet = func(ctx context.Context, c CoreServer, m hello) (hello, error) {
		return helloCall.askAt(ctx, s, c.Addr, m)
	}
	n.formation.tell = func(ctx context.Context, c CoreServer, m found) error {
		_, err := foundCall.askAt(ctx, s, c.Addr, m)
		return err
	}
	if data, err := os.ReadFile(filepath.Join(s.config.Data, viewFile)); err == nil {
		if v, err := catalog.DecodeView(data); err == nil {
			n.mu.view, n.cached = v, v
		} else {
			n.logger.Warn("cached view of the realm is not readable", "err", err)
		}
	}
	s.server.Store(n.ownID(s.id))
	return n
}

// view returns the newest view of the realm, or nil if there never was one.
func (n *realmNode) view() *catalog.View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.view
}

// watch returns the newest view and a channel that is closed when it changes.
func (n *realmNode) watch() (*catalog.View, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.view, n.mu.change
}

func (n *realmNode) setView(v *catalog.View) { n.advance(v) }

// advance makes v the newest view. It returns false if the present view is newer. Older
// views come from a realm group that replays its log, on this server or on the core
// server that was asked. To act on one would remove running services.
func (n *realmNode) advance(v *catalog.View) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if older(v, n.mu.view) {
		return false
	}
	n.mu.view = v
	close(n.mu.change)
	n.mu.change = make(chan struct{})
	return true
}

// older reports whether v is certainly older than have. Within a revision, registrations
// are only added, clusters only finish changes, and claims are only added until the next
// epoch of a cluster.
func older(v, have *catalog.View) bool {
	if have == nil || !have.Founded {
		return false
	}
	return !v.Founded || cmp.Or(cmp.Compare(v.Revision, have.Revision), cmp.Compare(v.Changes, have.Changes), cmp.Compare(v.CoreRevision, have.CoreRevision), cmp.Compare(len(v.Servers), len(have.Servers)),
		cmp.Compare(addressed(v), addressed(have)), cmp.Compare(epochs(v), epochs(have)), cmp.Compare(changing(have), changing(v)), cmp.Compare(claimed(v), claimed(have)), cmp.Compare(v.LockRevision, have.LockRevision)) < 0
}

// addressed counts the servers that have registered an address. Core servers are in the view before that.
func addressed(v *catalog.View) (n int) {
	for i := range v.Servers {
		if v.Servers[i].Client != "" {
			n++
		}
	}
	return n
}

// changing counts the clusters that do not have the services of their definition yet, or the
// state with which their epoch begins. The realm group counts while it does not have the
// core servers of the view.
func changing(v *catalog.View) (n int) {
	if v.CoreChanging {
		n++
	}
	for i := range v.Clusters {
		if c := &v.Clusters[i]; c.Resizing != 0 || c.StateHash != "" {
			n++
		}
	}
	return n
}

func epochs(v *catalog.View) (sum int) {
	for i := range v.Clusters {
		sum += int(v.Clusters[i].Epoch)
	}
	return sum
}

func claimed(v *catalog.View) int {
	n := len(v.Claims)
	for i := range v.Clusters {
		for _, s := range v.Clusters[i].Services {
			if s.Claimed {
				n++
			}
		}
	}
	return n
}

func (n *realmNode) group() *cluster.Group[catalog.Result] {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.group
}

// failure returns why this core server does not take part in the realm group.
func (n *realmNode) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.err
}

func (n *realmNode) waitingFor() string {
	switch {
	case n.formation.self.ID == 0:
		return "a core server that answers"
	case n.formation.founded():
		return "the realm group's leader to record that it is founded"
	}
	return n.formation.waitingFor()
}

func (n *realmNode) realmID() [16]byte {
	if id := n.formation.realm(); !id.zero() {
		return id
	}
	return n.founded()
}

// founded returns the realm that this server knows to be founded, zero if there is none.
func (n *realmNode) founded() realmID {
	if v := n.view(); v != nil && v.Founded {
		return v.RealmID
	}
	return realmID{}
}

// create creates this core server's copy of the realm group. It may be called again.
func (n *realmNode) create(realmID) error {
	voters := make([]uint64, len(n.listed))
	for i, c := range n.listed {
		voters[i] = c.Seat
	}
	return n.server.engines.create(syncEngine, newCopy{catalog.RealmGroup, n.formation.self.Seat, voters})
}

// run takes part in the realm until ctx ends.
func (n *realmNode) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { n.locate(ctx) })
	var err error
	if n.founded().zero() && n.formation.self.ID != 0 {
		err = n.formation.run(ctx)
		if n.server.serverID() != 0 {
			n.server.setCorePeers(n.listed) // now all of them have their ids
		}
	}
	for ctx.Err() == nil {
		if err == nil {
			err = n.start()
		}
		if errors.Is(err, cluster.ErrMayHaveForgotten) {
			if err = n.rejoin(ctx, err); err == nil {
				continue
			}
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			n.fail(err)
			n.follow(ctx)
			return
		}
		err = n.partake(ctx)
	}
}

// lookEvery is how often a core server asks the others whether the realm group still counts on
// its replica.
const lookEvery = 2 * time.Second

// partake runs while this server has a replica of the realm group. It returns nil if there
// is a new copy to start, and an error if the group does not need this server's replica.
func (n *realmNode) partake(ctx context.Context) error {
	following, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { n.keepUp(following) })
	defer wg.Wait()
	defer stop()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	retired := 0 // how often in a row the others did not count on this replica
	for {
		v, changed := n.watch()
		if n.hasLeft(ctx) {
			n.logger.Info("the realm group does not need this server's replica any more")
			return errNoReplica
		}
		var settle <-chan time.Time
		if n.adapt(ctx, v) {
			settle = time.After(settleEvery)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-settle:
		case <-n.reborn:
			n.stop() // it may have returned with another replica meanwhile
			return nil
		case <-look.C:
			answers := n.askOthers(ctx)
			if err := n.superseded(answers); err != nil {
				return err
			}
			if !n.isRetired(answers) {
				retired = 0
			} else if retired++; retired > 1 {
				n.logger.Warn("the realm group has given up the replica of this core server; it gets another one", "replica", n.replica())
				return errNoReplica
			}
		case <-n.lead:
			// This replica signals lead before Leads reports true, so the loop proposes
			// before it checks Leads. If the replica loses its leadership, the loop
			// ends; the next leader gets its own signal.
			for !n.found(ctx) && n.group().Leads() && ctx.Err() == nil {
				n.logger.Info("founding the realm once more")
			}
		}
	}
}

// start opens this core server's replica of the realm group.
func (n *realmNode) start() error {
	_, id, err := n.held()
	if err == nil && id == 0 {
		err = errNoReplica
	}
	if err != nil {
		return err
	}
	log, err := n.server.engines.open(syncEngine, n.copy(id))
	if err != nil {
		return err
	}
	if c := log.Copy(); c.ReplicaID != id {
		return fmt.Errorf("data: the copy of the realm group is of replica %d, not %d; %s", c.ReplicaID, id, startEmpty)
	}
	machine := &realmMachine{Machine: catalog.New(), changed: n.setView, onLead: func() {
		n.server.wakeReadOnly.send()
		n.lead.send()
	}}
	g, err := cluster.StartGroup(n.server.host, n.config(id, cluster.Options{Epoch: epochOfReplica(id)}), log, machine, machine)
	if err != nil {
		return err
	}
	n.told.Store(0)
	n.mu.Lock()
	n.mu.group = g
	n.mu.Unlock()
	return nil
}

// config completes the options of a replica of the realm group.
func (n *realmNode) config(id uint64, o cluster.Options) cluster.GroupConfig {
	rank := slices.IndexFunc(n.known().core, func(c CoreServer) bool { return c.Name == n.server.config.Name })
	o.Group, o.ID, o.Rank, o.Seed, o.Beat = catalog.RealmGroup, id, max(0, rank), n.server.incarnation, cluster.Beat
	o.Tick, o.HeartbeatTicks, o.ElectionTicks = 50*time.Millisecond, 2, 10
	return cluster.GroupConfig{
		Options: o, Name: "realm", Members: n.members(epochOfReplica(id)),
		OnFail: func(err error) { n.server.groupFailed("", err) }, OnLeader: n.server.leaderWatch(""),
	}
}

// members returns the seats of the realm group in an epoch, with their servers.
func (n *realmNode) members(epoch uint16) []cluster.Member {
	var members []cluster.Member
	for _, c := range n.known().all() {
		members = append(members, cluster.Member{Replica: uint64(epoch)<<48 | c.Seat, Server: c.ID})
	}
	return members
}

// copy returns the number of the realm group's copy in the log engine. The first copy of each
// epoch has another number, because it is complete before the old one is removed.
func (n *realmNode) copy(replica uint64) uint64 {
	switch {
	case replica <= catalog.MaxReplica:
		return catalog.RealmGroup
	case !cluster.AssignedByGroup(replica):
		replica = uint64(epochOfReplica(replica)) & catalog.MaxReplica
	}
	return copyID(catalog.RealmGroup, replica)
}

// fail records why this core server does not take part in the realm group.
func (n *realmNode) fail(err error) {
	if err != nil {
		n.logger.Error("this core server takes no part in the realm group", "err", err)
		n.server.noteRealmFailure(err)
	}
	n.note(err)
}

// note is fail without a line in the log.
func (n *realmNode) note(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.err = err
}

// found records the realm's id and core list, as the first command of a realm. It
// returns false if the leader, which may be another server by then, must try again.
func (n *realmNode) found(ctx context.Context) bool {
	if v := n.view(); v != nil && v.Founded {
		return true
	}
	f := catalog.Found{RealmID: n.realmID()}
	for _, c := range n.listed {
		f.Core = append(f.Core, catalog.CoreServer{Name: c.Name, Peer: c.Addr})
	}
	r, err := propose(ctx, n.group(), f.Encode())
	if err != nil {
		n.logger.Warn("founding the realm", "err", err)
		return false
	}
	if r.Code != catalog.OK {
		n.logger.Error("founding the realm", "result", r.String())
	}
	return true
}

// register keeps this server's addresses in the realm up to date.
func (n *realmNode) register(ctx context.Context) {
	want := n.server.registration()
	for {
		v, changed := n.watch()
		// Before the realm is founded no ids are assigned: a server that registered
		// early would get an id that the core list gives to another.
		done := v == nil || !v.Founded
		if !done {
			if have, ok := v.Server(want.Name); ok {
				want.ID, want.Core = have.ID, have.Core
				if done = have == want; done {
					n.server.setServerID(have.ID)
				}
			}
		}
		if done {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
			continue
		}
		r, err := n.submit(ctx, catalog.Register{Server: want}.Encode(), true)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil || r.Code != catalog.OK:
			n.logger.Warn("this server is not registered with the realm", "result", r.String(), "err", err)
		default:
			n.server.setServerID(r.ServerID)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(time.Second):
		}
	}
}

// unreadyRealm returns why this server does not do its part in the realm, or "".
func (n *realmNode) unreadyRealm() string {
	if err := n.failure(); err != nil {
		return err.Error()
	}
	switch v := n.view(); {
	case v == nil || !v.Founded:
		return "waiting for " + n.waitingFor()
	case n.server.serverID() == 0:
		return "this server is not registered yet"
	case !n.isCore():
		return ""
	}
	g := n.group()
	if g == nil {
		return "the replica of this core server starts"
	}
	if leader, _ := g.Leader(); leader == 0 {
		return "no leader"
	}
	if !slices.Contains(g.Voters(), n.replica()) {
		return "the replica of this core server catches up, and has no vote yet"
	}
	return ""
}
