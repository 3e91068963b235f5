package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

const twinTick = 20 * ms

// post is a server of the workload Sites.
type post struct {
	x          *twins
	name       uint64
	site, rank int
	downUntil  int64

	// On disk.
	view     *siteView
	heard    catalog.Promotions
	seat, id uint64
	log      *clustertest.MemLog // nil until the group has given the seat a replica

	replica *cluster.Replica // nil while it does not run
	machine *twinMachine
	eff     cluster.Effects
	told    *siteView // the view that the replica has
	seated  *siteView // the view whose seats it has
	asks    bool      // for a replica
}

func (p *post) up() bool     { return p.x.now >= p.downUntil }
func (p *post) halted() bool { return p.heard != p.view.promotions }
func (p *post) leads() bool  { return p.replica != nil && p.machine.leads }

// awaitsPromotion reports whether the server would advise an operator to repeat a promotion.
func (p *post) awaitsPromotion() bool {
	return p.halted() || p.view.plan != nil && p.site == p.view.active
}

func (p *post) tick() {
	p.x.after(twinTick, p.tick)
	if p.reconcile(); p.replica != nil {
		p.replica.Tick(p.x.clock())
		p.turn()
	}
}

func (p *post) stop() {
	if r := p.replica; r != nil {
		p.replica, p.eff, p.told, p.seated = nil, cluster.Effects{}, nil, nil
		r.Stop()
	}
}

// crash cuts the power for a time.
func (p *post) crash(d int64) {
	p.downUntil = p.x.now + d
	if p.stop(); p.log != nil {
		p.log = p.log.Crash(clustertest.Crash{Power: true})
	}
}

// pledge stops the replica for a promotion, and describes the log of a seat.
func (p *post) pledge(heard catalog.Promotions, seat uint64) promotion.Log {
	p.heard = heard
	p.stop()
	l := promotion.Log{Seat: seat, Remembers: p.seat == seat}
	if l.Remembers && p.log != nil {
		p.log.Flush()
		d, err := cluster.Describe(p.log, p.id)
		if p.x.judge.Check(err); d.Admitted {
			l.Whole, l.Description = true, d
		}
	}
	return l
}

// reconcile makes the server follow its view.
func (p *post) reconcile() {
	v := p.view
	if !p.up() || p.halted() {
		p.stop()
		return
	}
	if seat := v.seats[p.site][p.rank]; seat != p.seat {
		p.stop()
		if p.seat, p.id, p.log = seat, 0, nil; slices.Contains(v.fresh, seat) {
			p.id, p.log = seat, clustertest.NewMemLog(clustertest.Sync, seat, nil)
		}
	}
	if slices.Contains(v.absent, p.seat) && !cluster.AssignedIn(p.id, v.epoch()) {
		if p.stop(); v.plan != nil {
			return // a repeated promotion may count its copy
		}
		p.id, p.log = 0, nil
	}
	if p.removed() {
		p.stop()
		p.id, p.log = 0, nil
	}
	if p.log == nil {
		p.join()
		return
	}
	if p.told != nil && p.told.promotions != v.promotions {
		p.stop()
	}
	if p.replica == nil {
		p.start()
	}
	p.tell()
	if p.leads() {
		p.report()
	}
}

// leader returns a leader of the server's history that it reaches, or nil.
func (p *post) leader() *post {
	for _, l := range p.x.posts {
		if l.leads() && p.x.reaches(p, l) && l.told.promotions == p.view.promotions {
			return l
		}
	}
	return nil
}

// removed reports whether the group has dropped the server's new replica, as a switch does with one that has no vote yet.
func (p *post) removed() bool {
	l := p.leader()
	return l != nil && cluster.AssignedIn(p.id, p.view.epoch()) && l.replica.Retired(p.id)
}

// join asks a leader for a new replica.
func (p *post) join() {
	x, v, l := p.x, p.view, p.leader()
	if l == nil || p.asks {
		return
	}
	p.asks = true
	done := func(id uint64, err error) {
		if p.asks = false; err != nil || !p.up() || p.halted() || p.view.era != v.era {
			return
		}
		founders := x.founders
		if v.era > 0 {
			founders = nil
		}
		p.id, p.log = id, clustertest.NewMemLog(clustertest.Sync, id, founders)
		x.note(p.name, "admitted", p.seat, id, 0)
	}
	if p.site == v.active {
		l.replica.Readmit(p.seat, done)
	} else {
		l.replica.AdmitReader(p.seat, v.revision, done)
	}
}

func (p *post) start() {
	x, v := p.x, p.view
	if v.plan != nil && v.plan.Source == p.seat {
		p.beginEra()
	}
	p.log.Flush()
	p.machine = &twinMachine{Machine: store.New(), p: p}
	r, err := cluster.NewReplica(cluster.Options{
		Group: group, Epoch: v.epoch(), Era: v.era, ID: p.id, Rank: p.rank, Seed: x.rng.Uint64(),
		Tick: time.Duration(twinTick), HeartbeatTicks: 2, ElectionTicks: 10, Gather: cluster.Gather,
	}, p.log, p.machine, p.machine, x.clock())
	p.must(err)
	if x.setup.keepLittle {
		r.SetRetention(cluster.Retention{Leader: 2000, Follower: 500, Grain: 1, Unheard: time.Second})
	}
	r.SetHaste(cluster.Haste{NoGate: x.opts.Mutant == NoGate})
	p.replica = r
	x.note(p.name, "start", p.seat, p.id, v.era)
}

func (p *post) beginEra() {
	v := p.view
	e := cluster.Era{Number: v.era, Index: v.plan.Last, Term: v.plan.Term, Voters: slices.Clone(v.plan.Kept)}
	for _, seat := range slices.Concat(v.fresh, v.absent) {
		e.Voters = append(e.Voters, cluster.Seat{ID: seat, Replica: seat})
	}
	if p.x.opts.Mutant != NoFork {
		floors := floorsOf(v.era)
		e.Commands = store.ForkInPlace(store.Place{Cluster: group}, uint16(floors[0].GetEpoch()), floors, v.era<<tokenShift)
	}
	w, needed, err := e.Write(p.log)
	if p.must(err); needed {
		p.log.Append(w, nil)
	}
}

// tell gives the replica the view. The votes move only when both sites know of the switch.
func (p *post) tell() {
	x, v := p.x, p.view
	standbys := v.seats[1-v.active]
	if p.told != v {
		p.told = v
		want := cluster.Gating{Revision: v.revision, Releases: v.releases, Beginning: v.plan != nil}
		if x.sync {
			want.Seats = standbys
		}
		p.replica.SetGate(want)
		p.replica.SetSite(cluster.Site{Seats: standbys, Log: 4000, Sync: x.sync})
	}
	if p.seated != v && (v.switching == 0 || x.quorum(p, 0, v.switching) != nil && x.quorum(p, 1, v.switching) != nil) {
		p.seated = v
		p.replica.SetSeats(v.revision, v.seats[v.active], standbys...)
	}
}

// report tells the realm and the judge what a leader has achieved.
func (p *post) report() {
	x, v := p.x, p.view
	if w := x.vows[v.era]; w.released != 0 {
		if s := p.replica.Status(x.clock()); s.Protected && s.Gate.Releases >= w.released {
			w.released = 0
		}
	}
	switch {
	case v.plan != nil && x.chance(0.2):
		x.decree(p, func(v *siteView) { v.plan = nil })
	case v.switching != 0 && p.seated == v && p.replica.Fits():
		if x.decree(p, func(v *siteView) { v.switching, v.core = 0, v.active }) {
			x.seen.hit(SiteSwitched)
		}
	}
}

// turn carries out all that the replica wants done.
func (p *post) turn() {
	x, r, log := p.x, p.replica, p.log
	p.must(r.Advance(x.clock(), &p.eff))
	eff := p.eff
	p.eff = cluster.Effects{}
	for _, w := range eff.Writes {
		log.Append(w.Write, func(bool) {
			if p.replica == r {
				p.must(r.Stored(w, &p.eff))
			}
		})
	}
	if len(eff.Writes) > 0 {
		x.after(x.draw(4*ms), func() {
			if p.replica == r {
				log.Flush()
				p.turn()
			}
		})
	}
	for _, m := range eff.Messages {
		p.send(m, func(to *post, m *pb.Message) {
			if to != nil {
				to.replica.Step(x.clock(), m)
			}
		})
	}
	for _, s := range eff.Snapshots {
		p.send(s.Message, func(to *post, m *pb.Message) {
			err := errors.New("the snapshot was lost")
			if to != nil && p.replica == r {
				to.log.Flush() // an earlier snapshot may wait to be installed
				var in cluster.Receiver
				in, err = to.log.Receive(m.GetSnapshot().GetMetadata())
				p.must(err)
				p.must(s.Capture.Pages(in.Page))
				to.replica.StepSnapshot(x.clock(), m, in)
			}
			if p.replica == r {
				r.SnapshotSent(m.GetTo(), errors.Join(err, s.Capture.Close()))
			}
		})
	}
}

// send lets a message travel. arrive gets nil if it is lost. No transport keeps the eras apart.
func (p *post) send(m *pb.Message, arrive func(to *post, m *pb.Message)) {
	x, delay := p.x, p.x.draw(ms)
	at := slices.IndexFunc(x.posts, func(o *post) bool { return o.id == m.GetTo() })
	if at >= 0 && x.posts[at].site != p.site {
		delay += 10 * ms
	}
	m = proto.CloneOf(m)
	x.after(delay, func() {
		if at < 0 || x.posts[at].replica == nil || x.posts[at].id != m.GetTo() || !x.reaches(p, x.posts[at]) || x.fault(x.setup.lose) {
			arrive(nil, m)
			return
		}
		arrive(x.posts[at], m)
		x.posts[at].turn()
	})
}

func (p *post) must(err error) {
	if err != nil {
		p.x.judge.Failf("server %d: %w", p.name, err)
		panic(errOver)
	}
}

// describe records the state of the server for the report of a failure.
func (p *post) describe() {
	text := fmt.Sprintf("heard %v, view %+v", p.heard, *p.view)
	if p.replica != nil {
		text += fmt.Sprintf(", %+v", p.replica.Status(p.x.clock()))
	}
	p.x.noteText(p.name, "state", p.seat, p.id, 0, text)
}

// twinMachine is the state machine without sessions and deliveries. Nobody reads a message, so it needs no entries.
type twinMachine struct {
	*store.Machine
	p     *post
	last  entryID // applied since the start
	leads bool
}

func (m *twinMachine) Apply(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	from := len(out)
	out, err := m.Machine.Apply(e.Index, e.Term, e.Stamp, e.Commands, e.Offsets, out)
	if err == nil {
		m.last = entryID{e.Index, e.Term}
		m.p.x.learn(m, e, out[from:])
	}
	return out, err
}

func (m *twinMachine) Lead(term uint64, _ cluster.Now) {
	m.leads = true
	m.p.x.note(m.p.name, "lead", cluster.EraOf(term), uint64(uint32(term)), 0)
}

func (m *twinMachine) Unlead()                                             { m.leads = false }
func (*twinMachine) Dead(func(uint64))                                     {}
func (*twinMachine) Live(cluster.Range, func(uint64))                      {}
func (*twinMachine) Commands(dst [][]byte, _ bool, _ cluster.Now) [][]byte { return dst }
func (*twinMachine) Deadline() int64                                       { return 0 }
func (*twinMachine) Settled(bool, cluster.Now)                             {}
