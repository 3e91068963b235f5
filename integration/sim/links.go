package sim

import (
	"encoding/binary"
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// wan is the workload Links: three stores in up to three clusters, as a mesh or as a hub with two spokes.
type wan struct {
	*world
	sites        []*site
	pairs        []pair
	retains      bool   // the stores retain every message
	limit        uint64 // of the messages of each store; 0: none
	ids          uint64 // the last id of a store, and the last revision, load and epoch
	numbers      int64  // of the last message
	cutUntil     int64
	everyCarrier []*carrier
	odds         []float64 // of wanFaults

	excused   map[wanted]bool // messages that a store may lack
	rewritten bool            // a store has lost messages

	applied, confirmed int // entries, and published messages
}

// site is a store, in whichever cluster has it.
type site struct {
	name    string
	id      uint64
	home    *siteCluster
	line    []arrival     // the messages that it has stored in its present history
	stored  map[int64]int // how often it has stored each message, in all histories
	backups []*siteBackup
}

// arrival is a stored message.
type arrival struct {
	number int64
	from   *site  // nil if it was published here
	index  uint64 // of the entry; 0 if it was loaded
}

// pair is a link between two stores.
type pair struct {
	from, to *site
	relay    bool
	even     bool // it takes only messages with even numbers
}

type wanted struct {
	by     *site
	number int64
}

// wants reports whether the pair must carry a message of its source.
func (p pair) wants(a arrival) bool {
	return (!p.even || a.number%2 == 0) && (a.from == nil || p.relay && a.from != p.to)
}

func (x *wan) run() {
	for _, name := range []string{"a", "b", "c"} {
		x.sites = append(x.sites, &site{name: name, id: x.nextID(), stored: map[int64]int{}})
	}
	hub := x.chance(0.5)
	for i, from := range x.sites {
		for k, to := range x.sites {
			if i != k && (!hub || i == 1 || k == 1) {
				x.pairs = append(x.pairs, pair{from: from, to: to, relay: hub && i == 1, even: i == 0 && k == 1 || i == 1 && k == 2})
			}
		}
		if from.home = x.sites[0].home; i == 0 || x.chance(0.7) {
			from.home = x.newCluster()
		}
	}
	x.retains, x.excused, x.odds = x.chance(0.5), map[wanted]bool{}, make([]float64, len(wanFaults))
	for i, f := range wanFaults {
		if x.opts.Faults == AllFaults || x.opts.Faults == DefaultFaults && x.chance(0.5) {
			x.odds[i] = f.odds
		}
	}
	if !x.retains && x.opts.Faults != NoFaults && x.chance(0.5) {
		x.limit = 10 + x.rng.Uint64N(100)
	}
	x.defineAll()
	for x.step = 1; x.step <= x.opts.Steps && x.judge.Err() == nil; x.step++ {
		x.pass(x.draw(8 * ms))
		if x.chance(0.2) {
			x.publish(x.anySite())
		}
		if s := x.anySite(); x.chance(0.1) {
			s.home.apply(store.AppendSettle(nil, s.id+1, []store.Range{{First: 1, Last: ^message.ID(0)}}))
		}
		for i, f := range wanFaults {
			if x.chance(x.odds[i]) {
				x.noteText(0, f.name, 0, 0, 0, "")
				f.do(x, x.anySite())
			}
		}
	}
	x.finish()
}

// nextID returns an id that is higher than all before. The id after that of a store is that of its durable.
func (x *wan) nextID() uint64 {
	x.ids += 2
	return x.ids
}

func (x *wan) anySite() *site { return x.sites[x.rng.IntN(len(x.sites))] }

func (x *wan) publish(s *site) {
	for _, command := range x.publication(s) {
		s.home.apply(command)
	}
}

// publication returns the commands that store a batch: plainly, or in a transaction that may have a publish key and come
// twice. Some messages are delayed beyond the end of the run.
func (x *wan) publication(s *site) [][]byte {
	var b message.Builder
	for range 1 + x.rng.IntN(1+x.rng.IntN(20)) {
		x.numbers++
		m := &message.Message{Body: binary.LittleEndian.AppendUint64(nil, uint64(x.numbers))}
		if m.SetInt("odd", x.numbers%2); x.chance(0.05) {
			m.DeliverAt = time.Unix(0, wallStart+x.now).AddDate(1, 0, 0)
		}
		x.judge.Check(b.Add(m))
	}
	batch := b.AppendTo(nil, message.Options{})
	t := &statepb.Transact{Posts: []*statepb.Post{{Store: s.id, Bytes: uint32(len(batch))}}}
	switch x.rng.IntN(6) {
	case 0:
		t.Key = &statepb.PublishKey{Store: s.id, Digest: binary.LittleEndian.AppendUint64(make([]byte, 8), uint64(x.numbers))}
		return slices.Repeat([][]byte{store.AppendTransact(nil, 0, 0, 0, t, batch)}, 2)
	case 1:
		return [][]byte{store.AppendTransact(nil, 0, 0, 0, t, batch)}
	}
	return [][]byte{append(store.AppendPublishMoreHeader(nil, s.id, 0, 0, 0), batch...)}
}

// learn tells the judge of the messages that a command has stored.
func (x *wan) learn(c *siteCluster, index uint64, command []byte, r store.Result) {
	if f, ok := store.DecodeForward(command); ok && r.Code == store.OK && !r.Duplicate && len(f.Batch) > 0 {
		x.arrive(c.site(f.Store), x.sites[f.From[0]-'a'], index, f.Batch)
	}
	store.EachPosted(command, &r, func(p store.Posted) { x.arrive(c.site(p.Store()), nil, index, p.Batch) })
}

func (x *wan) arrive(at, from *site, index uint64, batch []byte) {
	b, err := message.ParseBatch(batch)
	for i := 0; err == nil && i < b.Count(); i++ {
		body, _ := b.Body(i) // the batch is checked
		if len(body) != 8 {
			x.judge.Failf("store %s gets an empty message", at.name)
			return
		}
		number := int64(binary.LittleEndian.Uint64(body))
		at.line = append(at.line, arrival{number, from, index})
		if at.stored[number]++; from == nil && at.stored[number] == 1 {
			x.confirmed++
		}
	}
	x.judge.Check(err)
}

// audit checks that a store has nothing twice, out of order, or from the wrong source. A hub that has lost its
// tail gets the messages of its spokes again, and may mix them otherwise. Each spoke's order still holds.
func (x *wan) audit(s *site) {
	places := map[int64]int{}
	for at, a := range s.line {
		if _, again := places[a.number]; again {
			x.judge.Failf("store %s has message %d twice", s.name, a.number)
		}
		if a.from != nil && a.from.stored[a.number] == 0 {
			x.judge.Failf("store %s has message %d, which store %s never had", s.name, a.number, a.from.name)
		}
		places[a.number] = at
	}
	for _, p := range x.pairs {
		before := -1
		for _, a := range p.from.line {
			at, has := places[a.number]
			switch {
			case p.to != s || !has || s.line[at].from != p.from:
			case !p.wants(a):
				x.judge.Failf("store %s has message %d of store %s, which the link must not carry", s.name, a.number, p.from.name)
			case x.excused[wanted{s, a.number}]:
			case p.from.stored[a.number] > 1: // auditRelayed has its order
			case at < before:
				x.judge.Failf("store %s has message %d of store %s before message %d", s.name, a.number, p.from.name, s.line[before].number)
			default:
				before = at
			}
		}
	}
	x.auditRelayed(s, places)
}

// auditRelayed checks that a store has the messages of each other store in the order in which they were published.
func (x *wan) auditRelayed(s *site, places map[int64]int) {
	for _, origin := range x.sites {
		before := -1
		for _, a := range origin.line {
			at, has := places[a.number]
			switch {
			case origin == s || a.from != nil || !has || x.excused[wanted{s, a.number}] || x.excused[wanted{s.line[at].from, a.number}]:
			case at < before:
				x.judge.Failf("store %s has message %d of store %s before message %d", s.name, a.number, origin.name, s.line[before].number)
			default:
				before = at
			}
		}
	}
}

// rewrite gives a store another history. Without retention, the sources may have settled what it loses.
func (x *wan) rewrite(s *site, line []arrival) {
	x.audit(s)
	kept := numbersOf(line)
	for _, a := range s.line {
		if !kept[a.number] {
			x.rewritten = true
			x.excused[wanted{s, a.number}] = x.excused[wanted{s, a.number}] || !x.retains
		}
	}
	s.line = slices.Clone(line)
}

// excuse notes that the outlets of a store have lost all messages.
func (x *wan) excuse(s *site) {
	for _, a := range s.line {
		for _, to := range x.sites {
			x.excused[wanted{to, a.number}] = true
		}
	}
}

func numbersOf(line []arrival) map[int64]bool {
	has := make(map[int64]bool, len(line))
	for _, a := range line {
		has[a.number] = true
	}
	return has
}

// finish ends the faults. Then every backlog must drain, and each store must have what its sources have.
func (x *wan) finish() {
	x.healed, x.limit = true, 0
	x.pass(max(0, x.cutUntil-x.now) + 2*lateness)
	x.defineAll()
	for _, s := range x.sites {
		s.home.apply(store.AppendAccess(nil, &statepb.Access{Revision: x.nextID()}))
	}
	x.pass(patience)
	for _, s := range x.sites {
		x.audit(s)
	}
	for _, p := range x.pairs {
		if o, _ := p.from.home.m.Outlet(p.from.id, p.to.name); o.Pending().Len() > 0 {
			x.judge.Failf("liveness: the link from %s to %s has %v", p.from.name, p.to.name, o.Pending())
		}
		has := numbersOf(p.to.line)
		for _, a := range p.from.line {
			// A hub had lost the message for good, and a later backup has brought it back. Later numbers of its series have crossed since.
			revived := a.from != nil && a.index == 0 && x.excused[wanted{p.from, a.number}]
			if p.wants(a) && !has[a.number] && !x.excused[wanted{p.to, a.number}] && !revived {
				x.judge.Failf("store %s lacks message %d of store %s", p.to.name, a.number, p.from.name)
			}
		}
	}
}
