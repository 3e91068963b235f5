package sim

import (
	"encoding/binary"
	"slices"
	"strconv"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// twins is the workload Sites: one cluster with one or three servers in each of two sites.
type twins struct {
	*world
	posts    []*post // those of site 0 first
	size     int     // of a site
	sync     bool
	founders []uint64
	cutUntil int64 // of the WAN

	numbers   uint64            // of the last command
	commands  map[string]uint64 // the numbers of publishes and of requests for a lock
	entries   map[entryID]appliedEntry
	owners    map[message.ID]uint64 // the number of the message with an id
	tokens    map[uint64]uint64     // the number of the request that got a token
	vows      map[uint64]*vow       // by era
	confirmed int
}

// entryID names an entry in all histories.
type entryID struct{ index, term uint64 }

type appliedEntry struct {
	before entryID
	hash   uint64 // of the state after it
}

// vow says that all confirmed entries are in one history. An era shares the vow of the era before it if its promotion
// was lossless. So a loss breaks it, and so do two sites that confirm.
type vow struct {
	newest   entryID
	released uint64 // the count of a release after which the gate has not closed yet; 0 if there is none
}

// twinFaults are the faults and the operator's commands, with their chances in a step. Each concerns one server.
var twinFaults = [...]struct {
	name string
	odds float64
	do   func(*twins, *post)
}{
	{"crash", 0.004, func(x *twins, p *post) { p.crash(x.draw(second)) }},
	{"lose site", 0.0007, (*twins).loseSite},
	{"cut", 0.002, func(x *twins, _ *post) { x.cutUntil = x.now + x.draw(second) }},
	{"switch", 0.008, (*twins).switchSites},
	{"release", 0.002, (*twins).release},
	{"promote", 0.0005, (*twins).promote},
	{"disaster", 0.0015, (*twins).disaster},
}

func (x *twins) run() {
	x.size, x.sync = []int{3, 3, 1}[x.rng.IntN(3)], x.chance(0.7)
	x.commands, x.entries, x.vows = map[string]uint64{}, map[entryID]appliedEntry{}, map[uint64]*vow{0: {}}
	x.owners, x.tokens = map[message.ID]uint64{}, map[uint64]uint64{}
	x.noteText(0, "sites", uint64(x.size), 0, 0, "sync "+strconv.FormatBool(x.sync))
	v := &siteView{revision: 1}
	for i := range 2 * x.size {
		p := &post{x: x, name: uint64(i + 1), site: i / x.size, rank: i % x.size, seat: uint64(i + 1), view: v}
		x.posts, v.seats[p.site] = append(x.posts, p), append(v.seats[p.site], p.seat)
	}
	x.founders = v.seats[0]
	for _, p := range x.in(0) {
		p.id, p.log = p.seat, clustertest.NewMemLog(clustertest.Sync, p.seat, x.founders)
	}
	for _, p := range x.posts {
		x.after(x.draw(twinTick), p.tick)
	}
	odds := make([]float64, len(twinFaults))
	for i, f := range twinFaults {
		if x.opts.Faults == AllFaults || x.opts.Faults == DefaultFaults && x.chance(0.7) {
			odds[i] = f.odds
		}
	}
	for x.step = 1; x.step <= x.opts.Steps && x.judge.Err() == nil; x.step++ {
		x.live()
		for i, f := range twinFaults {
			if x.chance(odds[i]) {
				p := x.anyPost()
				x.note(p.name, f.name, 0, 0, 0)
				f.do(x, p)
			}
		}
		if p := x.anyPost(); p.awaitsPromotion() && x.chance(0.03) {
			x.promote(p)
		}
	}
	x.finish()
}

func (x *twins) in(site int) []*post { return x.posts[site*x.size:][:x.size] }

func (x *twins) anyPost() *post { return x.posts[x.rng.IntN(len(x.posts))] }

// reaches reports whether two servers run and are connected.
func (x *twins) reaches(a, b *post) bool {
	return a.up() && b.up() && (a.site == b.site || x.now >= x.cutUntil)
}

// live is a step without faults. Clients use every replica that believes that it leads.
func (x *twins) live() {
	x.pass(x.draw(10 * ms))
	x.gossip(x.anyPost(), x.anyPost())
	for _, p := range x.posts {
		if p.leads() && x.chance(0.15) {
			x.use(p)
		}
	}
}

func (x *twins) loseSite(at *post) {
	d := x.draw(2 * second)
	for _, p := range x.in(at.site) {
		p.crash(d + x.draw(100*ms))
	}
}

// disaster cuts the WAN, and promotes the standby site meanwhile. The active one continues to run.
func (x *twins) disaster(at *post) {
	x.cutUntil = x.now + x.draw(2*second)
	x.after(x.draw(300*ms), func() {
		if !x.healed {
			x.promote(x.in(1 - at.view.active)[at.rank])
		}
	})
}

// use gives a leader the definition, a message, or a request for a new lock.
func (x *twins) use(p *post) {
	defer p.turn()
	if era := p.view.era; p.machine.Revision() == 0 {
		d := &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: 1, Name: "orders", Durables: []*statepb.Durable{{Id: 2, Name: "reader", Kind: kindStandard}}}}}
		fork := &statepb.Fork{Definition: store.AppendDeploy(nil, d), Floors: floorsOf(era), TokenFloor: era << tokenShift}
		p.replica.Propose(cluster.Proposal{Command: store.AppendRaise(nil, store.LevelFork)})
		p.replica.Propose(cluster.Proposal{Command: store.AppendFork(nil, fork)})
		return
	}
	x.numbers++
	command := store.AppendJoin(nil, &statepb.Join{Lock: true, Name: lockOf(x.numbers).Name, Member: x.numbers, Lease: 1e9})
	if x.chance(0.9) {
		var b message.Builder
		x.judge.Check(b.Add(&message.Message{Body: binary.LittleEndian.AppendUint64(nil, x.numbers)}))
		command = store.AppendPublish(nil, 1, 0, 0, 0, b.AppendTo(nil, message.Options{}))
	}
	x.commands[string(command)] = x.numbers
	m := p.machine
	p.replica.Propose(cluster.Proposal{Command: command, Done: cluster.Then(func(r store.Result, err error) {
		if err == nil && r.Code == store.OK {
			x.confirm(p, m.last)
		}
	})})
}

func lockOf(number uint64) store.RosterName {
	return store.RosterName{Lock: true, Name: "lock" + strconv.FormatUint(number, 10)}
}

// learn checks an entry that a replica has applied. All replicas of both sites must have the same state after it, so a
// promoted state is that of the old site.
func (x *twins) learn(m *twinMachine, e cluster.Entry, results []store.Result) {
	term, err := m.p.log.Term(e.Index - 1)
	x.judge.Check(err)
	got := appliedEntry{entryID{e.Index - 1, term}, m.Hash()}
	if first, ok := x.entries[m.last]; ok {
		if first != got {
			x.judge.Failf("server %d has %+v after entry %v, and another one had %+v", m.p.name, got, m.last, first)
		}
		return
	}
	x.entries[m.last] = got
	x.judge.Check(x.opts.checkMachine(m.Machine))
	for i, r := range results {
		switch number := x.commands[string(e.Commands[i])]; {
		case number == 0:
		case r.Code != store.OK:
			x.judge.Failf("%s: %v: %s", store.Command(e.Commands[i]), r.Code, r.Detail)
		case r.First != 0:
			if other := x.owners[r.First]; other != 0 {
				x.judge.Failf("the messages %d and %d have the id %v", other, number, r.First)
			}
			x.owners[r.First] = number
		default:
			token := m.Roster(lockOf(number)).Token
			if x.tokens[token] != 0 || token>>tokenShift != cluster.EraOf(e.Term) {
				x.judge.Failf("token %#x is used twice, or is not of era %d", token, cluster.EraOf(e.Term))
			}
			x.tokens[token] = number
		}
	}
}

// confirm checks an entry that a leader has confirmed.
func (x *twins) confirm(p *post, e entryID) {
	x.confirmed++
	x.note(p.name, "confirm", e.index, cluster.EraOf(e.term), 0)
	v := x.vows[cluster.EraOf(e.term)]
	early, late := v.newest, e
	if early.index > late.index {
		early, late = late, early
	}
	v.newest = late
	for late.index > early.index {
		late = x.entries[late].before
	}
	if late != early {
		x.judge.Failf("the entries %v and %v are confirmed, and are in different histories", early, v.newest)
	}
}

// finish ends all faults. The operator repeats an interrupted promotion. One site must then confirm, and the other
// must stand by with the same state.
func (x *twins) finish() {
	x.healed, x.cutUntil = true, 0
	before := x.confirmed
	for end := x.now + 40*second; x.judge.Err() == nil && (x.confirmed == before || !x.atRest()); x.live() {
		p := x.anyPost()
		if p.awaitsPromotion() && x.chance(0.01) {
			x.promote(p)
		}
		if x.now > end {
			for _, p := range x.posts {
				p.describe()
			}
			x.judge.Failf("the sites are not at rest 40 s after everything healed")
		}
	}
}

func (x *twins) atRest() bool {
	at := slices.IndexFunc(x.posts, (*post).leads)
	if at < 0 {
		return false
	}
	l := x.posts[at]
	v, s := l.view, l.replica.Status(x.clock())
	return v.plan == nil && v.switching == 0 && l.site == v.active && s.Protected == x.sync &&
		!slices.ContainsFunc(x.posts, func(p *post) bool { return p.view != v || p.replica == nil || p.machine.last != l.machine.last })
}

func (x *twins) clock() cluster.Now { return cluster.Now{Mono: x.now, Wall: wallStart + x.now} }
