package realmnode

import (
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

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/internal/longlock"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
)

// Retry spaces attempts to reach the realm group's leader.
const Retry = 50 * time.Millisecond

// Options are what a Node needs.
type Options struct {
	Process        *process.Process
	Engines        *datadir.Engines
	Seats          *datadir.Seats
	Identity       *datadir.Identity
	TLS            *listeners.TLS
	Peers          *peers.Peers
	WakeReconciler process.Signal
	WakeReadOnly   process.Signal
	Data           string // the data directory
	// OnHalt stops the replicas of the clusters with sites, and returns when none runs: see Held.
	OnHalt func()

	Listed []CoreServer   // in --core
	Self   catalog.Server // what this server registers: its name, addresses and region
}

// Node is this server's part in the realm. Its methods may be called concurrently.
type Node struct {
	Options
	Cached *catalog.View // with which this process began, or nil

	cores     atomic.Pointer[coreServers]
	moved     atomic.Pointer[map[string]string] // addresses of core servers that are not where --core says
	confirmed atomic.Pointer[confirmation]      // see Informed
	older     atomic.Pointer[[]string]          // the servers that keep the realm below the minimum level
	formation *formation
	logger    *slog.Logger

	view atomic.Pointer[catalog.View] // changes only while mu is held; each published batch reads it

	mu struct {
		sync.Mutex
		change chan struct{} // closed when view changes
		group  *cluster.Group
		err    error // why this core server does not take part

		promised datadir.Promised
		waits    bool // see Waits
		vouches  bool // see standing

		polls    context.Context // of the calls that wait for a view; see endPolls
		endPolls context.CancelFunc
	}

	hearing      longlock.Mutex // held while promised changes, and while the replica of the realm group starts
	wakeExchange process.Signal
	sources      chan CoreServer // servers with a view that this one lacks
	meetings     sync.Map        // server id -> *meeting
	vouchers     sync.Map        // name of a server that has told its standing -> whether it vouches
	otherRealm   sync.Map        // name of a server -> sighting

	compared     sync.Map // the names of the servers whose views compareViews has seen
	portable     portable
	reportedDown sync.Map       // the ids of servers that were reported as down
	told         atomic.Uint64  // revision of the core servers that the group was told
	lead         process.Signal // this server began to lead the realm
	reborn       process.Signal // there is a new copy of the realm group; see beginEpoch
	epochs       longlock.Mutex // held while this server's copy of the realm group is replaced
	caches       sync.Mutex     // held while the view is written
}

// New reads the cached view, and gives the process the id that the directory knows.
func New(o Options) *Node {
	n := &Node{Options: o, logger: loglevel.Of(o.Process.Logger, loglevel.Realm).With("group", "realm"), lead: process.NewSignal(), reborn: process.NewSignal()}
	n.mu.change = make(chan struct{})
	n.mu.polls, n.mu.endPolls = context.WithCancel(context.Background())
	n.wakeExchange, n.sources = process.NewSignal(), make(chan CoreServer, catalog.MaxCore)
	self := CoreServer{Name: n.Process.Name}
	for _, c := range o.Listed {
		if c.Name == n.Process.Name {
			self = c
		}
	}
	n.formation = newFormation(self, o.Listed, n.Data, n.Identity, n.logger)
	n.formation.found, n.formation.place, n.formation.number, n.formation.exists = n.create, n.member, n.setServerID, n.founded
	n.formation.greet = func(ctx context.Context, c CoreServer, m hello) (hello, error) {
		return helloCall.AskAt(ctx, n.Peers, c.Addr, m)
	}
	n.formation.tell = func(ctx context.Context, c CoreServer, m found) error {
		_, err := foundCall.AskAt(ctx, n.Peers, c.Addr, m)
		return err
	}
	if data, err := os.ReadFile(filepath.Join(n.Data, ViewFile)); err == nil {
		if v, err := catalog.DecodeView(data); err == nil {
			n.view.Store(v)
			n.Cached = v
		} else {
			n.logger.Warn("cached view of the realm is not readable", "err", err)
		}
	}
	n.mu.promised, n.mu.waits = n.Identity.Promised, mustWait(n.Cached, n.Process.Name)
	n.mu.promised.Heard = n.mu.promised.Heard.Join(promotionsOf(n.Cached))
	n.Process.ID.Store(n.ownID(n.Identity))
	n.Peers.View = n.View
	n.serveCalls()
	return n
}

// Start begins to take part in the realm. The transport must be open.
func (n *Node) Start() {
	if n.Process.ServerID() != 0 {
		n.setCorePeers(n.known().all())
	}
	n.Process.Run(n.takePart, n.cache, n.register, n.exchange, n.stayInformed)
}

// Group returns this server's replica of the realm group, or nil if none runs.
func (n *Node) Group() *cluster.Group {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.group
}

// Failure returns why this core server does not take part in the realm group.
func (n *Node) Failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.err
}

func (n *Node) waitingFor() string {
	switch {
	case n.formation.self.ID == 0:
		return "a core server that answers"
	case n.formation.founded():
		return "the realm group's leader to record that it is founded; that needs an answer of every core server"
	}
	return n.formation.waitingFor()
}

// ID returns the id of the realm, or zero.
func (n *Node) ID() [16]byte {
	if id := n.formation.realm(); !id.Zero() {
		return id
	}
	return n.founded()
}

// founded returns the realm that this server knows to be founded, zero if there is none.
func (n *Node) founded() datadir.RealmID {
	if v := n.View(); v != nil && v.Founded {
		return v.RealmID
	}
	return datadir.RealmID{}
}

// create creates this core server's copy of the realm group. It may be called again.
func (n *Node) create(datadir.RealmID) error {
	voters := make([]uint64, len(n.Listed))
	for i, c := range n.Listed {
		voters[i] = c.Seat
	}
	return n.Engines.Create(datadir.RealmMode, datadir.NewCopy{ID: catalog.RealmGroup, Replica: n.formation.self.Seat, Voters: voters})
}

// takePart takes part in the realm until ctx ends.
func (n *Node) takePart(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { n.locate(ctx) })
	var err error
	if n.founded().Zero() && n.formation.self.ID != 0 {
		err = n.formation.run(ctx)
		if n.Process.ServerID() != 0 {
			n.setCorePeers(n.Listed) // now all of them have their ids
		}
	}
	for ctx.Err() == nil {
		if err == nil {
			n.compareViews(ctx)
			err = n.start()
		}
		if errors.Is(err, errHeld) {
			n.noteFailure(nil)
			n.followUntilReborn(ctx)
			err = nil
			continue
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
			n.followUntilReborn(ctx)
			n.noteFailure(nil)
			err = nil
			continue
		}
		err = n.runReplica(ctx)
	}
}

// followUntilReborn follows the realm until there may be a replica to start.
func (n *Node) followUntilReborn(ctx context.Context) {
	following, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { n.follow(following) })
	defer wg.Wait()
	defer stop()
	select {
	case <-ctx.Done():
	case <-n.reborn:
	}
}

// lookEvery is how often a core server asks the others whether the realm group still counts on
// its replica.
const lookEvery = 2 * time.Second

// runReplica runs while this server has a replica of the realm group. It returns nil if there
// is a new copy to start, and an error if the group does not need this server's replica.
func (n *Node) runReplica(ctx context.Context) error {
	following, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { n.followViews(following) })
	defer wg.Wait()
	defer stop()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	retired := 0 // how often in a row the others did not count on this replica
	for {
		v, changed := n.Watch()
		if n.hasLeft(ctx) {
			n.logger.Info("the realm group does not need this server's replica any more")
			return errNoReplica
		}
		var settle <-chan time.Time
		if n.applyCoreChange(ctx, v) {
			settle = time.After(SettleEvery)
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
			n.compareViews(ctx)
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
			for !n.found(ctx) && n.Group().Leads() && ctx.Err() == nil {
				process.Pause(ctx, lookEvery/2)
			}
		}
	}
}

// start opens this core server's replica of the realm group.
func (n *Node) start() error {
	select {
	case <-n.reborn: // what follows sees its cause
	default:
	}
	if err := n.dropSuperseded(); err != nil {
		return err
	}
	n.hearing.Lock()
	defer n.hearing.Unlock()
	_, id, err := n.heldReplica()
	switch {
	case n.halted():
		return errHeld
	case err != nil:
		return err
	case id == 0:
		return errNoReplica
	case n.Halted() != "" || n.promised().Group != n.Heard(): // a view has come meanwhile
		return errHeld
	}
	log, err := n.Engines.Open(datadir.RealmMode, n.copyNumber(id))
	if err != nil {
		return err
	}
	if c := log.Copy(); c.ReplicaID != id {
		return fmt.Errorf("data: the copy of the realm group is of replica %d, not %d; %s", c.ReplicaID, id, datadir.StartEmpty)
	}
	machine := &machine{Machine: catalog.New(), epoch: epochOfReplica(id), changed: n.setView, onLead: func() {
		n.WakeReadOnly.Send()
		n.lead.Send()
	}}
	config := n.config(id, cluster.Options{Epoch: epochOfReplica(id), Wary: cluster.Wary})
	config.OnPast = func(past *cluster.PastError) {
		n.Fence(log)(past)
		n.reborn.Send()
	}
	g, err := cluster.StartGroup(n.Peers.Host, config, log, machine, machine)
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
func (n *Node) config(id uint64, o cluster.Options) cluster.GroupConfig {
	rank := slices.IndexFunc(n.known().core, func(c CoreServer) bool { return c.Name == n.Process.Name })
	o.Group, o.ID, o.Rank, o.Seed, o.Beat = catalog.RealmGroup, id, max(0, rank), n.Process.Incarnation, cluster.Beat
	o.Tick, o.HeartbeatTicks, o.ElectionTicks = 50*time.Millisecond, 2, 10
	return cluster.GroupConfig{
		Options: o, Name: "realm", Members: n.members(epochOfReplica(id)),
		OnFail: func(err error) { n.GroupFailed("", err) }, OnLeader: n.LeaderWatch(""),
	}
}

// members returns the seats of the realm group in an epoch, with their servers.
func (n *Node) members(epoch uint16) []cluster.Member {
	var members []cluster.Member
	for _, c := range n.known().all() {
		members = append(members, cluster.Member{Replica: uint64(epoch)<<48 | c.Seat, Server: c.ID})
	}
	return members
}

// copyNumber returns the number of the realm group's copy in the log engine. The first copy of each
// epoch has another number, because it is complete before the old one is removed.
func (n *Node) copyNumber(replica uint64) uint64 {
	switch {
	case replica <= catalog.MaxReplica:
		return catalog.RealmGroup
	case !cluster.AssignedByGroup(replica):
		replica = uint64(epochOfReplica(replica)) & catalog.MaxReplica
	}
	return datadir.CopyID(catalog.RealmGroup, replica)
}

// fail records why this core server does not take part in the realm group.
func (n *Node) fail(err error) {
	if err != nil {
		n.logger.Error("this core server takes no part in the realm group", "err", err)
		n.noteRealmFailure(err)
	}
	n.noteFailure(err)
}

// noteFailure is fail without a line in the log.
func (n *Node) noteFailure(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.err = err
}

// found records the realm's level, id and core list, as the first commands of a realm. It
// returns false if the leader, which may be another server by then, must try again.
func (n *Node) found(ctx context.Context) bool {
	if v := n.View(); v != nil && v.Founded {
		return true
	}
	f := catalog.Found{RealmID: n.ID()}
	for _, c := range n.Listed {
		f.Core = append(f.Core, catalog.CoreServer{Name: c.Name, Peer: c.Addr})
	}
	var r catalog.Result
	level, err := n.foundersLevel(ctx)
	if err == nil && level > 0 { // first, so that no founded realm has a lower one
		_, err = submit.One[catalog.Result](ctx, n.Group(), raise(level))
	}
	if err == nil {
		r, err = submit.One[catalog.Result](ctx, n.Group(), f.Encode())
	}
	if err != nil {
		n.logger.Warn("the realm is not founded yet; this server tries again", "err", err)
		return false
	}
	if r.Code != catalog.OK {
		n.logger.Error("founding the realm", "result", r.String())
	}
	return true
}

// Unready returns why this server does not do its part in the realm, or "".
func (n *Node) Unready() string {
	if why := n.Halted(); why != "" {
		return why
	}
	// Without a definition the server has nothing to serve, so the word of another realm may count.
	if why, v := n.OtherRealm(n.Process.Name), n.View(); why != "" && (v == nil || v.Revision == 0) {
		return why
	}
	if err := n.Failure(); err != nil {
		return err.Error()
	}
	switch v := n.View(); {
	case v == nil || !v.Founded:
		return "waiting for " + n.waitingFor()
	case n.Process.ServerID() == 0:
		return "this server is not registered yet"
	case !n.IsCore():
		return ""
	}
	g := n.Group()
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

// Forming is the error for calls that need a realm while this server knows none.
func (n *Node) Forming() error {
	if v := n.View(); v != nil && v.Founded {
		return nil
	}
	if err := n.Failure(); err != nil {
		return fault.Of(fmt.Errorf("server %s knows no realm: %w", n.Process.Name, err))
	}
	return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "the realm is not formed yet; waiting for %s", n.waitingFor())
}
