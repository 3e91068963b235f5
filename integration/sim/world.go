package sim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/integration/model"
)

// world is one run. One goroutine owns it and everything in it.
type world struct {
	opts  Options
	setup setup
	rng   *rand.Rand
	judge *model.Judge
	seen  *counters

	now    int64
	events queue
	order  uint64
	step   int
	healed bool  // the faults have ended
	lull   int64 // until then no client acts

	nodes    []*node             // in the group, or about to join or leave
	readers  []*node             // read replicas
	founders []uint64            // the seats with which the present epoch began
	target   []uint64            // the seats that the group shall have; nil: the founders
	revision uint64              // of the definition that says so
	all      []*node             // by id, also those that have left
	seats    uint64              // the last one that the realm assigned
	homes    map[uint64]uint64   // replica id -> node id, of all replicas that ever ran or had a seat
	lame     []*node             // nodes with a fault that does not end
	cuts     map[[2]uint64]int64 // link from, to -> until when it is cut
	holes    map[[2]uint64]int64 // connection from -> to, by the node that dialled it -> until when it is blocked in both directions

	epoch      uint16
	saved      *saved // the state that the present epoch begins with, until it is loaded
	leaderless int64  // since when the operator sees no leader; 0 if there is one
	resizing   bool   // the group does not have the seats yet that it shall have

	work  workload
	keeps bool // workers keep their messages from one stream to the next
	takes bool // some workers take messages under leases
	// queues says that the durables have the rules of work queues.
	queues bool
	// independent says that the store of the map has a second one, and that both are independent.
	independent bool
	// compacts says that leaders raise the level, and compact.
	compacts bool
	ledger   *ledger // of the workloads that have one
	history
	clients
	proposed map[uint64]*tally // by hash of the command
	reigns   map[uint64]*reign // by term

	hash  *xxhash.Digest
	trace []note // the last events, a ring
	notes int
	spent [40]byte
}

// Result is the result of a run.
type Result struct {
	Err  error  // the first violation, nil if there was none
	Hash uint64 // of all events
	Last string // the last events, as text
	Seen Seen

	Published, Confirmed, Entries int
	Virtual                       int64 // nanoseconds
}

// Run runs a simulation. The caller must have seeded crypto/rand, because Raft draws
// election timeouts from it.
func Run(o Options) Result {
	w := newWorld(o)
	var links *wan
	var sites *twins
	switch o.Workload {
	case Links:
		links = &wan{world: w}
		w.protect(links.run)
	case Sites:
		sites = &twins{world: w}
		w.protect(sites.run)
	default:
		w.protect(w.run)
	}
	r := Result{Err: w.judge.Err(), Hash: w.hash.Sum64(), Seen: w.seen.Seen(), Entries: int(w.judge.Last()), Virtual: w.now}
	r.Published, _, r.Confirmed = w.judge.Messages()
	if links != nil {
		r.Published, r.Confirmed, r.Entries = int(links.numbers), links.confirmed, links.applied
	}
	if sites != nil {
		r.Published, r.Confirmed, r.Entries = int(sites.numbers), sites.confirmed, len(sites.entries)
	}
	if r.Err != nil {
		r.Err = fmt.Errorf("step %d, %.6f s: %w", w.step, float64(w.now)/1e9, r.Err)
	}
	r.Last = w.tail()
	return r
}

func newWorld(o Options) *world {
	w := &world{
		opts: o, setup: drawSetup(o), rng: rand.New(rand.NewPCG(o.Seed, 0x3014d)), judge: model.New(), seen: newCounters(),
		now: second, homes: map[uint64]uint64{}, cuts: map[[2]uint64]int64{}, holes: map[[2]uint64]int64{}, proposed: map[uint64]*tally{}, reigns: map[uint64]*reign{}, hash: xxhash.New(), trace: make([]note, 0, traceLen),
	}
	switch o.Workload {
	case Links, Sites:
		return w // they have clusters of their own
	case Kinds, Queues:
		w.work, w.queues = &kinds{w: w}, o.Workload == Queues
	case Pieces:
		w.work, w.setup.amnesia = &pieces{kinds: &kinds{w: w}}, 0 // its model does not follow epochs
	case Defaults:
		w.work = &defaults{kinds: &kinds{w: w}}
	case Groups:
		w.work = &teams{kinds: &kinds{w: w}}
	default:
		w.work = streams{w}
	}
	if _, follows := w.work.(streams); !follows { // the other models do not follow adoptions
		w.setup.adopt, w.keeps = 0, o.Seed%3 != 0
	}
	w.compacts = slices.Contains([]uint64{2, 5, 9}, o.Seed%10)
	for range w.setup.replicas {
		w.nodes = append(w.nodes, newNode(w))
	}
	w.found()
	return w
}

// found gives the nodes empty logs, with which they form a group.
func (w *world) found() {
	w.founders = nil
	for _, n := range w.nodes {
		w.founders = append(w.founders, n.seat)
	}
	for _, n := range w.nodes {
		n.mem = clustertest.NewMemLog(w.setup.mode, n.replicaID, w.founders)
	}
}

// node returns the node of that id.
func (w *world) node(id uint64) *node { return w.all[id-1] }

// home returns the node that has a seat, or had it.
func (w *world) home(seat uint64) *node { return w.node(w.homes[seat]) }

// other returns another node than n.
func (w *world) other(n *node) *node {
	i := w.rng.IntN(len(w.nodes) - 1)
	if i >= slices.Index(w.nodes, n) {
		i++
	}
	return w.nodes[i]
}

func (w *world) run() {
	if w.setup.adopt > 0 && w.chance(0.5) {
		w.upgradeLate(w.nodes[w.rng.IntN(len(w.nodes))])
	}
	for i, n := range w.nodes {
		if w.fault(0.1) && i < (len(w.nodes)+1)/2 {
			w.after(w.draw(5*second), func() { // the node takes part in the formation late
				if !n.up && !n.fenced && !n.left {
					n.start()
				}
			})
		} else {
			n.start()
		}
	}
	for range w.setup.readers {
		w.addReader()
	}
	w.work.open()
	for w.step = 1; w.step <= w.opts.Steps && w.judge.Err() == nil; w.step++ {
		w.pass(w.draw(2 * w.setup.pace))
		if w.fault(w.setup.lull) {
			w.lull = w.now + w.draw(3*second)
		}
		if w.now >= w.lull {
			w.work.act()
		}
		if w.compacts && w.fault(0.1) {
			w.compact()
		}
		w.readSomewhere()
		w.break_()
		w.check()
	}
	if w.judge.Err() == nil {
		w.finish()
	}
}

// protect turns a panic of the simulated code into a violation.
func (w *world) protect(f func()) {
	defer func() {
		if p := recover(); p != nil {
			if p == errOver {
				return
			}
			w.judge.Failf("panic: %v\n%s", p, stack())
		}
	}()
	f()
}

// draw returns a number from 0 to n-1. Small numbers are more likely.
func (w *world) draw(n int64) int64 {
	if n <= 0 {
		return 0
	}
	return w.rng.Int64N(n)
}

func (w *world) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

// fault is chance while there are faults, and false afterwards.
func (w *world) fault(p float64) bool { return !w.healed && w.chance(p) }

// pass lets time pass, and runs the events that become due.
func (w *world) pass(d int64) {
	until := w.now + d
	for len(w.events) > 0 && w.events[0].at <= until && w.judge.Err() == nil {
		e := w.events.pop()
		w.now = max(w.now, e.at)
		e.do()
	}
	w.now = until
}

// after schedules a function. Functions for the same time run in the order in which
// they were scheduled.
func (w *world) after(d int64, do func()) {
	w.order++
	w.events.push(event{w.now + d, w.order, do})
}

type event struct {
	at    int64
	order uint64
	do    func()
}

// queue is a heap of events, the next one first.
type queue []event

func (q queue) before(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].order < q[j].order
}

func (q *queue) push(e event) {
	*q = append(*q, e)
	h := *q
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !h.before(i, parent) {
			return
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}

func (q *queue) pop() event {
	h := *q
	e, n := h[0], len(h)-1
	h[0], h[n] = h[n], event{}
	h = h[:n]
	*q = h
	for i := 0; ; {
		least := 2*i + 1
		if least >= n {
			return e
		}
		if least+1 < n && h.before(least+1, least) {
			least++
		}
		if !h.before(least, i) {
			return e
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}

const traceLen = 400

// note is one recorded event.
type note struct {
	at      int64
	node    uint64
	what    string
	a, b, c uint64
	text    string
}

// note records an event, for the hash and for the report of a failure.
func (w *world) note(node uint64, what string, a, b, c uint64) {
	w.noteText(node, what, a, b, c, "")
}

func (w *world) noteText(node uint64, what string, a, b, c uint64, text string) {
	buf := w.spent[:]
	for i, v := range [...]uint64{uint64(w.now), node, a, b, c} {
		binary.LittleEndian.PutUint64(buf[8*i:], v)
	}
	_, _ = w.hash.Write(buf) // a Digest never fails
	_, _ = w.hash.WriteString(what)
	n := note{w.now, node, what, a, b, c, text}
	if len(w.trace) < traceLen {
		w.trace = append(w.trace, n)
	} else {
		w.trace[w.notes%traceLen] = n
	}
	w.notes++
}

// tail returns the last events as text.
func (w *world) tail() string {
	var b strings.Builder
	fmt.Fprintf(&b, "setup %v\n", w.setup)
	for _, n := range w.nodes {
		fmt.Fprintf(&b, "node %d: replica %d, up %v, fenced %v, joining %v, leaving %v", n.id, n.replicaID, n.up, n.fenced, n.joining, n.leaving)
		if n.up && n.replica != nil {
			s := n.replica.Status(n.now())
			fmt.Fprintf(&b, "; %s of term %d, applied %d, last %d, seats %v, joint %v", s.Role, s.Term, s.Applied, s.Last, s.Seats, s.Joint)
		}
		b.WriteByte('\n')
	}
	at := 0
	if w.notes > traceLen {
		at = w.notes % traceLen
	}
	for _, n := range slices.Concat(w.trace[at:], w.trace[:at]) {
		fmt.Fprintf(&b, "%12.6f %3d %-14s %d %d %d %s\n", float64(n.at)/1e9, n.node, n.what, n.a, n.b, n.c, n.text)
	}
	return b.String()
}

// cut reports whether messages from one node to another are lost now. A node sends
// messages on the connection that it has dialled.
func (w *world) cut(from, to uint64) bool { return w.cutOn(from, from, to) }

// cutOn is cut for the connection that one of the two has dialled.
func (w *world) cutOn(dialled, from, to uint64) bool {
	other := from + to - dialled
	return w.cuts[[2]uint64{from, to}] > w.now || w.holes[[2]uint64{dialled, other}] > w.now
}
