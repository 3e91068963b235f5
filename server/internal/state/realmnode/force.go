package realmnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
)

// If a majority of the core servers has lost its data, an operator can form the realm group
// again, in its next epoch. One core server gives all others its state of the realm. Each
// of them begins with a new replica that has exactly this state, so it does not matter who
// of them leads. The id of a replica contains the epoch, so replicas of an earlier epoch
// have no part in the group: see superseded.

// member describes a core server's replica of the realm group.
type member struct {
	Promotions catalog.Promotions `json:"promotions,omitzero"` // after which its group began

	Epoch  uint16 `json:"epoch,omitempty"`
	Leader bool   `json:"leader,omitempty"` // it knows a leader
	Lost   bool   `json:"lost,omitempty"`   // it may have forgotten something
	Term   uint64 `json:"term,omitempty"`   // of the last entry in its log
	Last   uint64 `json:"last,omitempty"`

	Replica uint64 `json:"replica,omitempty"`
	Leads   bool   `json:"leads,omitempty"`
	// Voters are the replicas with a vote, as this one knows them, in ascending order. There
	// are none while the configuration is joint.
	Voters []uint64 `json:"voters,omitempty"`
	Joint  bool     `json:"joint,omitempty"` // it runs in a joint configuration
	// Replicas are, if this one leads, all replicas of a configuration that is not joint.
	Replicas []uint64 `json:"replicas,omitempty"`
}

// newer is positive if m has a later state of the realm than other.
func (m member) newer(other member) int {
	return cmp.Or(cmp.Compare(m.Promotions.Number(), other.Promotions.Number()), cmp.Compare(m.Epoch, other.Epoch), cmp.Compare(m.Term, other.Term), cmp.Compare(m.Last, other.Last))
}

// epochOfReplica returns the epoch of its group in which a replica began.
func epochOfReplica(id uint64) uint16 { return uint16(id >> 48) }

// seatNumber returns a replica id without the epoch.
func seatNumber(id uint64) uint64 { return id & (1<<48 - 1) }

func (n *Node) member() member {
	_, id, err := n.heldReplica()
	m := member{Promotions: n.promised().Group, Epoch: epochOfReplica(id), Replica: id, Lost: id == 0 || err != nil || errors.Is(n.Failure(), cluster.ErrMayHaveForgotten)}
	if n.formation.realm().Zero() {
		m.Lost = true
		return m
	}
	if g := n.Group(); g != nil && g.Err() == nil {
		leader, _ := g.Leader()
		m.Leader, m.Leads = leader != 0, g.Leads()
		m.Voters = slices.Sorted(slices.Values(g.Voters()))
		m.Joint = len(m.Voters) == 0
		if m.Leads {
			m.Replicas = replicasOf(g)
		}
	}
	m.Term, m.Last, _ = n.Engines.Position(datadir.RealmMode, n.copyNumber(id))
	return m
}

// replicasOf returns the replicas of a group that this server leads, nil while the configuration
// is joint.
func replicasOf(g *cluster.Group) (replicas []uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), peers.StatusTimeout)
	defer cancel()
	status, err := g.Status(ctx)
	if err != nil || status.Joint {
		return nil
	}
	for _, seat := range status.Seats {
		replicas = append(replicas, seat.Replica)
		if seat.Learner != 0 {
			replicas = append(replicas, seat.Learner)
		}
	}
	return replicas
}

// stop ends this server's replica of the realm group.
func (n *Node) stop() {
	g := n.Group()
	n.mu.Lock()
	n.mu.group = nil
	n.mu.Unlock()
	if g != nil {
		_ = g.Close() // another replica takes its place, whatever ended it
	}
}

// ForceGroup forms the realm group again from the core servers that answer.
func (n *Node) ForceGroup(ctx context.Context, m *perdurepb.ForceQuorumRequest) (*perdurepb.ForceQuorumResponse, error) {
	if why := n.PromoteInstead(nil); why != "" {
		return nil, fault.ForceRefused("%s", why)
	}
	if n.self() == nil {
		return nil, fault.ForceRefused("server %s is no core server; give the address of one with --connect%s", n.Process.Name, n.OrPromote())
	}
	members := n.askMembers(ctx)
	out, err := weighForce(n.known(), members, m.GetMissing())
	if err != nil {
		if !slices.ContainsFunc(slices.Collect(maps.Values(members)), func(m member) bool { return m.Leader }) {
			err = fault.ForceRefused("%s%s", fault.Of(err).Text, n.OrPromote())
		}
		return nil, err
	}
	if out.GetSource() != n.Process.Name {
		f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "core server %s has the newest record of the realm, and must form the group again", out.GetSource())
		if v := n.View(); v != nil {
			if srv, ok := v.Server(out.GetSource()); ok && srv.Client != "" {
				f.Leader = &perdurepb.Leader{Server: srv.Name, Address: srv.Client}
			}
		}
		return nil, f
	}
	if !m.GetConfirm() {
		return out, nil
	}
	n.logger.Warn("an operator forces a quorum of the realm group", "missing", m.GetMissing())
	n.Process.Events.Add(eventlog.QuorumForced, "", "the realm continues without %s%s",
		cmp.Or(strings.Join(m.GetMissing(), ", "), "the data that its core servers have lost"), guard.By(ctx))
	if err := n.formAgain(ctx, members); err != nil {
		return nil, fault.ForceRefused("the realm group is not formed again; repeat the command: %v", err)
	}
	out.Forced = true
	return out, nil
}

// askMembers describes the replicas of the core servers that answer, by name.
func (n *Node) askMembers(ctx context.Context) map[string]member {
	members := map[string]member{n.Process.Name: n.member()}
	for name, h := range n.askOthers(ctx) {
		members[name] = h.member
	}
	return members
}

// FormAgain is ForceGroup without its checks, so it also forms a healthy group again. Only tests call it.
func (n *Node) FormAgain(ctx context.Context) error { return n.formAgain(ctx, n.askMembers(ctx)) }

// weighForce decides whether the realm group may be formed again from the core servers
// that answer.
func weighForce(core *coreServers, members map[string]member, missing []string) (*perdurepb.ForceQuorumResponse, error) {
	for _, name := range missing {
		if core.find(name) == nil {
			return nil, fault.ForceRefused("%s is no core server", name)
		}
	}
	out := &perdurepb.ForceQuorumResponse{}
	var silent []string
	var best member
	whole := map[uint64]bool{} // replicas that have their data
	for _, c := range core.all() {
		m, answers := members[c.Name]
		gone := slices.Contains(missing, c.Name)
		state := translate.MemberWhole
		switch {
		case !answers && !gone:
			silent = append(silent, c.Name)
		case !answers:
			state = translate.MemberMissing
		case gone:
			return nil, fault.ForceRefused("core server %s is not missing: it answers", c.Name)
		case m.Leader:
			return nil, fault.ForceRefused("the realm group has a leader, as core server %s knows; it needs no forced quorum", c.Name)
		}
		if answers && m.Lost {
			state = translate.MemberLost
		}
		whole[m.Replica] = answers && !m.Lost
		if m.Last > 0 && (out.Source == "" || m.newer(best) > 0) {
			out.Source, best = c.Name, m
		}
		out.Members = append(out.Members, &perdurepb.QuorumMember{Name: c.Name, Server: c.Name, State: state, LastTerm: m.Term, LastIndex: m.Last})
	}
	there := 0 // members of the next epoch
	for _, c := range core.core {
		if _, answers := members[c.Name]; answers {
			there++
		}
	}
	switch {
	case len(silent) > 0:
		return nil, fault.ForceRefused("core server %s does not answer, and may have a newer record of the realm: start it, or give it as --missing if it is gone for good", strings.Join(silent, ", "))
	case electable(core, members, whole):
		return nil, fault.ForceRefused("a majority of the core servers has its data, and elects a leader by itself")
	case 2*there <= len(core.core):
		return nil, fault.ForceRefused("only %d of %d core servers are there, and a majority is needed: start empty servers under the names of the missing ones, and keep the old data directories", there, len(core.core))
	case out.Source == "":
		return nil, fault.ForceRefused("no core server has a record of the realm: restore a backup into new servers; " +
			"without one, keep the output of perdure realm get, start all servers with new data directories, and apply it")
	}
	return out, nil
}

// electable reports whether the replicas that have their data can elect a leader. A replica
// that runs knows who has a vote. Without one, each core server counts.
func electable(core *coreServers, members map[string]member, whole map[uint64]bool) bool {
	known := false
	for _, m := range members {
		votes := 0
		for _, id := range m.Voters {
			if whole[id] {
				votes++
			}
		}
		known = known || len(m.Voters) > 0 || m.Joint
		if len(m.Voters) > 0 && 2*votes > len(m.Voters) {
			return true
		}
	}
	votes := 0
	for _, c := range core.core {
		if m, ok := members[c.Name]; ok && !m.Lost {
			votes++
		}
	}
	return !known && 2*votes > len(core.core)
}

// epochStart tells a core server to begin the next epoch of the realm group.
type epochStart struct {
	Realm datadir.RealmID `json:"realm"`
	Seats []seat          `json:"seats"`
	Epoch uint16          `json:"epoch"`
	Index uint64          `json:"index,string"` // of the state
	Term  uint64          `json:"term,string"`
	Pages []page          `json:"pages"`

	Promotions catalog.Promotions `json:"promotions,omitzero"` // of the state
}

// seat is the place of a core server in the realm group.
type seat struct {
	Server string `json:"server"`
	Seat   uint64 `json:"seat,string"`
}

type page struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
}

// voters returns the first replicas of the epoch.
func (m *epochStart) voters() []uint64 {
	ids := make([]uint64, len(m.Seats))
	for i, s := range m.Seats {
		ids[i] = uint64(m.Epoch)<<48 | s.Seat
	}
	return ids
}

// formAgain gives this server's state of the realm to all core servers that answer.
func (n *Node) formAgain(ctx context.Context, members map[string]member) (err error) {
	n.epochs.Lock()
	defer n.epochs.Unlock()
	if epoch := n.member().Epoch; epoch != members[n.Process.Name].Epoch { // this call would end the new replicas
		return fmt.Errorf("server %s has entered epoch %d of the realm group meanwhile, so see perdure status first", n.Process.Name, epoch)
	}
	defer func() {
		if err != nil {
			n.reborn.Send() // to return to the old group with a new replica, if that has a leader
		}
	}()
	if err := n.endReplicas(ctx, members); err != nil {
		return err
	}
	m := epochStart{Realm: n.formation.realm()}
	for _, other := range members {
		m.Epoch = max(m.Epoch, other.Epoch)
	}
	// If two operators do this in two halves of a network, the halves must not mistake
	// each other for members. So the low byte of the epoch is random.
	m.Epoch = (m.Epoch>>8+1)<<8 | uint16(rand.IntN(256))
	v, err := n.capture(ctx, &m)
	if err != nil {
		return err
	}
	if v, err = n.continueLatest(ctx, v, &m); err != nil {
		return err
	}
	m.Promotions = v.Promotions
	// The state may have a change of the core servers that no server has seen applied.
	next := coreServersOf(v, n.Listed, n.moved.Load())
	there := 0
	for _, c := range next.core {
		m.Seats = append(m.Seats, seat{c.Name, c.Seat})
		if _, answers := members[c.Name]; answers {
			there++
		}
	}
	if 2*there <= len(next.core) {
		return fmt.Errorf("only %d of the core servers %s answer", there, names(next.core))
	}

	for _, c := range next.core {
		if _, answers := members[c.Name]; !answers || c.Name == n.Process.Name {
			continue
		}
		if _, err := epochCall.AskAt(ctx, n.Peers, c.Addr, m); err != nil {
			return fmt.Errorf("core server %s: %w", c.Name, err)
		}
	}
	n.hearing.Lock()
	defer n.hearing.Unlock()
	return n.beginEpoch(ctx, &m)
}

// endReplicas has the replicas of the core servers that answer end for good, so that none of
// them confirms anything that the next epoch will not have.
func (n *Node) endReplicas(ctx context.Context, members map[string]member) error {
	own, err := n.endReplica()
	if err != nil {
		return err
	}
	for _, c := range n.others() {
		if _, answers := members[c.Name]; !answers {
			continue
		}
		m, err := endCall.AskAt(ctx, n.Peers, c.Addr, peers.None{})
		if err != nil {
			return fmt.Errorf("end the replica of core server %s: %w", c.Name, err)
		}
		if m.newer(own) > 0 {
			return fmt.Errorf("core server %s has a newer record of the realm by now", c.Name)
		}
	}
	return nil
}

// endReplica ends this server's replica of the realm group for good, and describes what it has. epochs
// is held.
func (n *Node) endReplica() (member, error) {
	n.stop()
	if id := n.replica(); id != 0 {
		log, err := n.Engines.Log(datadir.RealmMode, n.copyNumber(id))
		if err == nil {
			err = log.GiveUp()
		}
		if err != nil && !errors.Is(err, cluster.ErrMayHaveForgotten) {
			return member{}, err
		}
	}
	return n.member(), nil
}

// onEnd answers a core server that is about to form the realm group again.
func (n *Node) onEnd(context.Context, peers.None) (member, error) {
	n.epochs.Lock()
	defer n.epochs.Unlock()
	m, err := n.endReplica()
	if err != nil {
		return m, err
	}
	n.logger.Warn("the replica of the realm group ends, because the group is formed again")
	n.reborn.Send()
	return m, nil
}

// capture reads the state of the realm into m, with all entries of the log. The replica may
// know only of some of them that they were committed, so it runs alone for that time. It must
// have ended for good.
func (n *Node) capture(ctx context.Context, m *epochStart) (*catalog.View, error) {
	id := n.replica()
	log, err := n.Engines.Log(datadir.RealmMode, n.copyNumber(id))
	if err != nil {
		return nil, err
	}
	machine := &machine{Machine: catalog.New(), changed: func(*catalog.View) {}, onLead: func() {}}
	g, err := cluster.StartGroup(n.Peers.Host, n.config(id, cluster.Options{Alone: true, Epoch: submit.AloneEpoch}), log, machine, machine)
	if err != nil {
		return nil, err
	}
	defer func() { _ = g.Close() }() // its log is not used again
	if err := submit.AwaitAlone(ctx, g); err != nil {
		return nil, err
	}
	var v *catalog.View
	if err := g.Do(ctx, func(cluster.Now) { v = machine.View() }); err != nil {
		return nil, err
	}
	c, err := g.Capture(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // it was only read
	m.Index = c.Applied()
	if m.Term, err = log.Term(m.Index); err != nil {
		return nil, err
	}
	return v, c.Pages(func(key, value []byte) error {
		if !cluster.MemberPage(key) { // the new group has its first members
			m.Pages = append(m.Pages, page{slices.Clone(key), slices.Clone(value)})
		}
		return nil
	})
}

// continueLatest asks all servers for their views of the realm. A view has only what was
// committed. If one is later than the record of this server, the next epoch continues it.
// The counters of the state then leap: see catalog.View.Succeed.
func (n *Node) continueLatest(ctx context.Context, v *catalog.View, m *epochStart) (*catalog.View, error) {
	latest := v
	if own := n.View(); own != nil && older(latest, own) {
		latest = own
	}
	asking, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(v.Servers), func(p catalog.Server) bool { return p.Name == n.Process.Name || p.Peer == "" })
	for _, body := range peers.Gather(slices.Values(others), func(p catalog.Server) ([]byte, error) { return viewCall.AskAt(asking, n.Peers, p.Peer, nil) }) {
		if theirs, err := catalog.DecodeView(body); err == nil && theirs.RealmID == v.RealmID && older(latest, theirs) {
			latest = theirs
		}
	}
	if latest.Promotions != v.Promotions {
		return nil, fmt.Errorf("site %s was promoted", promotedSite(latest, latest.Promotions))
	}
	if older(v, latest) {
		n.logger.Warn("another server has a later record of the realm, which continues", "revision", latest.Revision)
	}
	next, pages, err := latest.Succeed(time.Now().UnixNano())
	if err != nil {
		return nil, err
	}
	m.Pages = slices.DeleteFunc(m.Pages, func(p page) bool {
		_, later := pages[string(p.Key)]
		return later || p.Key[0] != 0 && p.Key[0] != 'r'
	})
	for key, value := range pages {
		m.Pages = append(m.Pages, page{[]byte(key), value})
	}
	return next, nil
}

// onEpoch answers a core server that forms the realm group again.
func (n *Node) onEpoch(ctx context.Context, m *epochStart) error {
	realm := n.ID()
	switch {
	case !slices.ContainsFunc(m.Seats, func(s seat) bool { return s.Server == n.Process.Name }):
		return fmt.Errorf("server %s is no core server", n.Process.Name)
	case realm != [16]byte{} && realm != m.Realm:
		return fmt.Errorf("it belongs to realm %x, not %s", realm, m.Realm)
	case m.Epoch <= n.member().Epoch && m.Promotions == n.promised().Group:
		return fmt.Errorf("it is in epoch %d of the realm group already", n.member().Epoch)
	}
	if n.Colleague(ctx) == nil || n.View() == nil { // an empty server knows no others
		n.hear(m.Promotions, false)
	}
	n.epochs.Lock()
	defer n.epochs.Unlock()
	n.hearing.Lock()
	defer n.hearing.Unlock()
	return n.beginEpoch(ctx, m)
}

// beginEpoch replaces this server's replica of the realm group by one of the next epoch. If this
// server has left the core servers, it only ends. epochs and hearing are held.
func (n *Node) beginEpoch(ctx context.Context, m *epochStart) error {
	if m.Promotions != n.Heard() {
		return fmt.Errorf("server %s knows other promotions of sites", n.Process.Name)
	}
	n.stop()
	i := slices.IndexFunc(m.Seats, func(s seat) bool { return s.Server == n.Process.Name })
	if i < 0 {
		n.reborn.Send()
		return nil
	}
	seat, old, _ := n.heldReplica() // whatever became of it, it is replaced
	id := m.voters()[i]
	next := n.copyNumber(id)
	if err := n.Engines.Remove(datadir.RealmMode, next); err != nil { // of an interrupted attempt
		return err
	}
	if err := n.install(ctx, m, next, id); err != nil {
		return err
	}
	if seat != m.Seats[i].Seat {
		if err := n.Seats.Take(catalog.RealmGroup, seat, 0); err != nil {
			return err
		}
	}
	if err := n.Seats.Take(catalog.RealmGroup, m.Seats[i].Seat, id); err != nil {
		return err
	}
	if err := n.formation.belong(m.Realm); err != nil {
		return err
	}
	if err := n.ownGroup(); err != nil {
		return err
	}
	if err := n.Engines.Remove(datadir.RealmMode, n.copyNumber(old)); err != nil {
		n.logger.Warn("the copy of the earlier epoch was not removed", "err", err)
	}
	n.logger.Warn("the realm group begins a new epoch", "epoch", m.Epoch)
	n.reborn.Send()
	return nil
}

// install makes the copy of a replica that begins with the state in m.
func (n *Node) install(ctx context.Context, m *epochStart, number, id uint64) error {
	if err := n.Engines.Create(datadir.RealmMode, datadir.NewCopy{ID: number, Replica: id, Voters: m.voters()}); err != nil {
		return err
	}
	log, err := n.Engines.Log(datadir.RealmMode, number)
	if err != nil {
		return err
	}
	b := cluster.Beginning{Index: m.Index, Term: m.Term, Voters: m.voters()}
	for _, p := range m.Pages {
		b.Pages = append(b.Pages, cluster.Page{Key: p.Key, Value: p.Value})
	}
	return cluster.Begin(ctx, log, b)
}
