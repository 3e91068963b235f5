package sitemodel

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/repairplan"
)

// This file models the servers of a realm with one cluster, and what they do by themselves. Their views are real ones.

var siteNames = [2]string{"east", "west"}

// A layout gives each site some servers. The first ones keep the realm while the site is active, and the last ones have the services.
type layout struct {
	servers, core, services int
	standby                 string
}

func (l layout) String() string {
	return fmt.Sprintf("servers=%d core=%d services=%d standby=%s", l.servers, l.core, l.services, l.standby)
}

// A set has servers as bits.
type set uint8

func (s set) has(i int) bool { return s>>i&1 == 1 }

// The conditions of a replica's log.
const (
	noLog  = iota // the server needs a new replica
	blank         // it votes, and has no entry yet
	whole         // it has all that it has acknowledged
	fenced        // by a power cut
	ended         // by the promotion of its cluster
)

// A replica has the members after its last entry. Only their changes count as entries.
type replica struct {
	condition, last uint8
	votes           uint8 // a site
	gate            set   // of servers in the sites without which nothing commits
	epoch           uint16
	releases        uint64
}

type server struct {
	up, waits, vouches, conflict bool
	keeps                        bool // it has a voter of the realm group
	claims                       bool // it has no copy, and asks the realm whether its seat is new
	view                         int32
	heard                        [2]uint16
	log                          replica
}

type world [6]server

// running returns a world without the state of the servers that are down.
func (w world) running() world {
	for i := range w {
		if !w[i].up {
			w[i] = server{}
		}
	}
	return w
}

// A version is a view of the realm, with the pages that continue it.
type version struct {
	*catalog.View
	main     *catalog.ClusterView
	outline  outline
	encoded  []byte
	pages    map[string][]byte
	services [len(world{})]*catalog.ServiceView // by server
}

// A deployment has what all worlds of one search share.
type deployment struct {
	layout
	names                []string
	all                  set
	site, core, services [2]set
	versions             []*version
	numbers              map[string]int32 // of the versions, by their encoding
	applied              map[application]int32
	verdicts             map[request]*verdict
}

type application struct {
	view    int32
	command string
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// deploy returns a realm whose servers all run. The east has founded it.
func deploy(l layout) (*deployment, world) {
	d := &deployment{layout: l, numbers: map[string]int32{}, applied: map[application]int32{}, verdicts: map[request]*verdict{}}
	found := catalog.Found{RealmID: [16]byte{1}}
	var registrations [][]byte
	var services []string
	for i := range 2 * l.servers {
		site, n := i/l.servers, i%l.servers
		name := fmt.Sprintf("%c%d", siteNames[site][0], n+1)
		d.names, d.all, d.site[site] = append(d.names, name), d.all|1<<i, d.site[site]|1<<i
		if n < l.core {
			d.core[site] |= 1 << i
		}
		if n >= l.servers-l.services {
			d.services[site], services = d.services[site]|1<<i, append(services, fmt.Sprintf("{name: main-%s, server: %[1]s}", name))
		}
		if d.core[0].has(i) {
			found.Core = append(found.Core, catalog.CoreServer{Name: name, Peer: name + ":1"})
		}
		registrations = append(registrations, catalog.Register{Server: catalog.Server{Name: name, Peer: name + ":1", Core: d.core[0].has(i)}}.Encode())
	}
	list := func(s set) string { return strings.Join(d.named(s), ", ") }
	document := fmt.Sprintf(`
realm: shop
sites: [{name: east, servers: [%s], core: [%s]}, {name: west, servers: [%s], core: [%s]}]
clusters: [{name: main, sites: [east, west], standby: %s, services: [%s]}]
`, list(d.site[0]), list(d.core[0]), list(d.site[1]), list(d.core[1]), l.standby, strings.Join(services, ", "))
	first := slices.Concat([][]byte{found.Encode(), catalog.Raise{To: catalog.NewestLevel}.Encode()}, registrations)
	view := d.continued(nil, append(first, must(catalog.Apply{Document: []byte(document)}.Encode()))...)
	var w world
	for i := range d.names {
		w[i] = server{up: true, view: view, keeps: d.core[0].has(i)}
	}
	return d, d.settled(w)
}

func (d *deployment) named(s set) (names []string) {
	for i, name := range d.names {
		if s.has(i) {
			names = append(names, name)
		}
	}
	return names
}

// refused is the number of no version.
const refused = -1

// continued returns the version after some commands.
func (d *deployment) continued(pages map[string][]byte, commands ...[]byte) int32 {
	m, next := catalog.New(), map[string][]byte{}
	maps.Copy(next, pages)
	for _, key := range slices.Sorted(maps.Keys(pages)) {
		must(0, m.LoadPage([]byte(key), pages[key]))
	}
	must(0, m.Loaded(0))
	if slices.ContainsFunc(must(m.Apply(1, 1, 1, commands, nil)), func(r catalog.Result) bool { return r.Code != catalog.OK }) {
		return refused
	}
	m.Changed(func(key, value []byte) {
		if next[string(key)] = slices.Clone(value); value == nil {
			delete(next, string(key))
		}
	})
	v := &version{View: m.View(), pages: next}
	v.main, v.encoded = v.Cluster("main"), v.Encode()
	if n, ok := d.numbers[string(v.encoded)]; ok {
		return n
	}
	for _, svc := range v.main.All() {
		v.services[slices.Index(d.names, svc.ServerName)] = &svc
	}
	v.outline = outlineOf(v)
	d.numbers[string(v.encoded)], d.versions = int32(len(d.versions)), append(d.versions, v)
	return int32(len(d.versions) - 1)
}

// record lets the realm's leader apply a command, and reports whether the realm accepts it.
func (d *deployment) record(w *world, command []byte) bool {
	a := application{w[d.realmLeader(w)].view, string(command)}
	next, ok := d.applied[a]
	if !ok {
		next = d.continued(d.versions[a.view].pages, command)
		d.applied[a] = next
	}
	for i := range d.names {
		if next != refused && w[i].up && w[i].view == a.view {
			d.adopt(w, i, next)
		}
	}
	return next != refused
}

// adopt gives a server another view.
func (d *deployment) adopt(w *world, i int, view int32) {
	s, v := &w[i], d.versions[view]
	was := d.versions[s.view]
	s.view, s.keeps = view, s.keeps && was.Promotions == v.Promotions
	svc := v.services[i]
	if svc == nil {
		return
	}
	if svc.ReplicaID != was.services[i].ReplicaID {
		s.log, s.claims = replica{}, false // it sets its copy aside
	}
	if b := v.main.Beginning; b != nil && b.Source == svc.ReplicaID && s.log.epoch != v.main.Epoch && s.log.condition != noLog {
		s.log = replica{condition: whole, last: s.log.last + 1, votes: uint8(i / d.servers), epoch: v.main.Epoch, releases: v.main.Releases}
	}
}

func (d *deployment) where(w *world, ok func(int, *server) bool) (s set) {
	for i := range d.names {
		if w[i].up && ok(i, &w[i]) {
			s |= 1 << i
		}
	}
	return s
}

func (d *deployment) up(w *world) set { return d.where(w, func(int, *server) bool { return true }) }

func most(s, of set) bool { return majority(uint8(s), uint8(of)) }

func promotions(heard [2]uint16) catalog.Promotions {
	return catalog.Promotions{uint64(heard[0]), uint64(heard[1])}
}

func heardOf(p catalog.Promotions) [2]uint16 { return [2]uint16{uint16(p[0]), uint16(p[1])} }

func (d *deployment) halted(s *server) bool {
	return d.versions[s.view].Promotions != promotions(s.heard)
}

// newest returns the running server that has the newest view, or -1.
func (d *deployment) newest(w *world, among set) int {
	best := -1
	for i := range d.names {
		if !w[i].up || !among.has(i) {
			continue
		}
		if best < 0 {
			best = i
		} else if a, b := d.versions[w[best].view], d.versions[w[i].view]; a != b {
			if a.Promotions.Number() < b.Promotions.Number() || a.Promotions == b.Promotions && realmnode.Precedes(a.View, b.View, 0) {
				best = i
			}
		}
	}
	return best
}

// realmLeader returns the server that leads the realm, or -1.
func (d *deployment) realmLeader(w *world) int {
	voters := d.where(w, func(_ int, s *server) bool { return s.keeps && !s.waits && !d.halted(s) })
	for _, core := range d.core {
		if most(voters, core) {
			return d.newest(w, voters&core)
		}
	}
	return -1
}

// absent reports whether a server's replica took no part in the promotion of its site.
func (d *deployment) absent(i int, s *server) bool {
	v := d.versions[s.view]
	return slices.Contains(v.main.Absent, v.services[i].ReplicaID) && s.log.epoch != v.main.Epoch
}

// held reports whether a server opens no replica of the cluster yet.
func (d *deployment) held(i int, s *server) bool {
	v := d.versions[s.view]
	svc := v.services[i]
	return svc == nil || s.claims || d.halted(s) || s.waits && !svc.Reader || !svc.Claimed && !svc.Reader || d.absent(i, s) && v.main.Beginning != nil
}

func (d *deployment) runs(i int, s *server) bool {
	return !d.held(i, s) && (s.log.condition == whole || s.log.condition == blank) && !d.absent(i, s)
}

func (d *deployment) lost(i int, s *server) bool { return !d.held(i, s) && !d.runs(i, s) }

// leader returns the server that is elected in the cluster, or -1. confirms says that its gate lets messages pass.
func (d *deployment) leader(w *world) (leader int, confirms bool) {
	running := d.where(w, d.runs)
	for site, voters := range d.services {
		best := -1
		for i := range d.names {
			if (running & voters).has(i) && (best < 0 || w[i].log.after(w[best].log)) {
				best = i
			}
		}
		if !most(running, voters) {
			continue
		}
		if l, c := w[best].log, d.versions[w[best].view].main; l.condition == whole && int(l.votes) == site && l.epoch == c.Epoch {
			return best, l.gate == 0 && !c.BornSync || l.gate != 0 && (l.gate&d.services[1-site] == 0 || most(running, d.services[1-site]))
		}
	}
	return -1, false
}

func (r replica) after(o replica) bool {
	return r.epoch > o.epoch || r.epoch == o.epoch && r.last > o.last
}

// members returns what the servers say to one that repairs the cluster.
func (d *deployment) members(w *world, v *version) map[uint64]lostquorum.Member {
	leader, _ := d.leader(w)
	members := map[uint64]lostquorum.Member{}
	for i := range d.names {
		s := &w[i]
		if !s.up || d.held(i, s) {
			continue
		}
		seat := v.services[i].ReplicaID
		m := lostquorum.Member{Seat: seat, Replica: seat, Lost: d.lost(i, s), Allowed: s.log.condition >= fenced}
		m.Term, m.Last = uint64(s.log.epoch), uint64(s.log.last)
		if !m.Lost && s.log.condition == whole {
			m.Leader, m.Voters = leader >= 0, d.seats(v, d.services[s.log.votes])
		}
		members[seat] = m
	}
	return members
}

func (d *deployment) seats(v *version, servers set) (seats []uint64) {
	for i, svc := range v.services {
		if servers.has(i) && svc != nil {
			seats = append(seats, svc.ReplicaID)
		}
	}
	slices.Sort(seats)
	return seats
}

// describe returns what a server tells a promoter of its log.
func (d *deployment) describe(i int, s *server) promotion.Log {
	v, r := d.versions[s.view], s.log
	l := promotion.Log{Seat: v.services[i].ReplicaID, Remembers: r.condition != noLog, Ended: r.condition == ended}
	if r.last == 0 {
		return l
	}
	l.Whole, l.Fenced = r.condition == whole, r.condition != whole
	l.Replica, l.Admitted, l.Last, l.LastTerm = l.Seat, true, uint64(r.last), uint64(r.epoch)+1
	l.Commit, l.CommitTerm, l.Terms = l.Last, l.LastTerm, []cluster.TermStart{{Term: l.LastTerm}}
	l.Newest.Voters, l.Newest.Releases = [][]uint64{d.seats(v, d.services[r.votes])}, r.releases
	for _, site := range d.services {
		if r.gate&site != 0 {
			l.Newest.Gate = append(l.Newest.Gate, d.seats(v, site))
		}
	}
	l.Committed = l.Newest
	return l
}

// settled returns the world when the servers have done all that they do by themselves.
func (d *deployment) settled(w world) world {
	for d.act(&w) {
	}
	return w
}

// act takes the next step of the servers, and reports whether there was one.
func (d *deployment) act(w *world) bool {
	was := *w
	for _, step := range [...]func(*deployment, *world){(*deployment).exchange, (*deployment).lead, (*deployment).keepRealm, (*deployment).formAgain} {
		if step(d, w); *w != was {
			return true
		}
	}
	return false
}

// exchange spreads promotions and views, and ends the wait of servers that have started.
func (d *deployment) exchange(w *world) {
	up, vouchers := d.up(w), d.where(w, func(_ int, s *server) bool { return s.vouches })
	newest := d.newest(w, d.all)
	for i := range d.names {
		s, site := &w[i], i/d.servers
		if !s.up {
			continue
		}
		for j := range d.names {
			switch own, theirs := promotions(s.heard), promotions(w[j].heard); {
			case !w[j].up:
			case own == theirs:
				s.conflict = s.conflict || w[j].conflict
			case !own.Covers(theirs):
				s.heard, s.conflict = heardOf(own.Join(theirs)), w[j].conflict || own.Conflicts(theirs)
			}
		}
		if view := w[newest].view; view != s.view {
			if p := d.versions[view].Promotions; p == promotions(s.heard) || p == d.versions[s.view].Promotions {
				d.adopt(w, i, view)
			}
		}
		if most(up, d.core[1-site]) || vouchers&d.site[site] != 0 {
			s.waits, s.vouches = false, true
		}
	}
}

// lead takes the next step of the cluster's leader.
func (d *deployment) lead(w *world) {
	leader, confirms := d.leader(w)
	if leader < 0 {
		return
	}
	was, log, c := *w, &w[leader].log, d.versions[w[leader].view].main
	site := leader / d.servers
	here, there := d.services[site], d.services[1-site]
	for i := range d.names {
		s := &w[i]
		awaitsPromotion := s.log.condition == ended && c.Switching && c.Active == siteNames[i/d.servers]
		excused := there.has(i) && d.up(w)&there == there
		admitted := d.lost(i, s) && !awaitsPromotion && (confirms || log.gate == 0 || excused)
		if s.up && (d.runs(i, s) || admitted) {
			s.log = *log
		}
	}
	if *w != was {
		return
	}
	running := d.where(w, d.runs)
	change := func(votes int, gate set) {
		next := replica{condition: whole, last: log.last + 1, votes: uint8(votes), gate: gate, epoch: log.epoch, releases: c.Releases}
		for i := range d.names {
			if running.has(i) {
				w[i].log = next
			}
		}
	}
	switch sync, moves := c.Standby == realm.StandbySync, c.Active != siteNames[site]; {
	case c.Releases > log.releases:
		change(site, 0)
	case !most(running, there) || c.Beginning != nil:
	case moves && sync && log.gate != here|there:
		change(site, here|there)
	case moves:
		change(1-site, log.gate)
	case sync && log.gate != there:
		change(site, there)
	}
}

// keepRealm takes the next step that needs the realm's leader.
func (d *deployment) keepRealm(w *world) {
	keeper := d.realmLeader(w)
	if keeper < 0 {
		return
	}
	v, up := d.versions[w[keeper].view], d.up(w)
	c := v.main
	for i, svc := range v.services {
		w[i].claims = w[i].claims && w[i].up && w[i].waits
		if s := &w[i]; svc != nil && s.up && !svc.Claimed && !svc.Reader && !s.waits {
			s.log = replica{condition: blank}
			if !c.InPlace { // it founds a group
				s.log = replica{condition: whole, last: 1, votes: uint8(i / d.servers), epoch: c.Epoch, releases: c.Releases}
			}
			d.record(w, catalog.Claim{Cluster: c.ID, Replica: svc.ReplicaID, Server: svc.ServerID, Tag: 1}.Encode())
			return
		}
	}
	core := d.core[0]
	if v.KeepsRealm(&v.Sites[1]) {
		core = d.core[1]
	}
	switch leader, confirms := d.leader(w); {
	case confirms && c.Beginning != nil:
		d.record(w, catalog.Begun{Cluster: c.ID, Epoch: c.Epoch}.Encode())
	case confirms && c.Switching && c.Active == siteNames[leader/d.servers]:
		d.record(w, catalog.Resized{Cluster: c.ID, Revision: c.Resizing}.Encode())
	case v.CoreChanging && up&core == core:
		d.record(w, catalog.CoreChanged{Revision: v.CoreRevision}.Encode())
		for i := range d.names {
			if d.versions[w[i].view].Promotions == v.Promotions {
				w[i].keeps = core.has(i)
			}
		}
	case !v.CoreChanging:
		for i := range d.names {
			w[i].keeps = w[i].keeps || (up & core).has(i)
		}
	}
}

// outlook says whether lost services need an operator, or may form the cluster again by themselves.
func (d *deployment) outlook(w *world, v *version) (stuck, allowed bool) {
	if d.where(w, d.lost) == 0 || v.main.Beginning != nil {
		return false, false
	}
	members := d.members(w, v)
	o := repairplan.Assess(v.main, members)
	if len(o.Silent) > 0 {
		return false, false
	}
	return o.Dead && !o.Allowed || !o.Dead && v.main.Resizing != 0 && !lostquorum.Electable(members), o.Dead && o.Allowed
}

// formAgain forms the cluster again if its durability allows the loss.
func (d *deployment) formAgain(w *world) {
	keeper := d.realmLeader(w)
	if keeper < 0 || d.where(w, func(i int, s *server) bool { return d.lost(i, s) && s.log.condition != ended }) == 0 {
		return
	}
	if _, allowed := d.outlook(w, d.versions[w[keeper].view]); allowed {
		d.beginEpoch(w)
	}
}

// beginEpoch forms the cluster again without the servers that are down.
func (d *deployment) beginEpoch(w *world) {
	v := d.versions[w[d.realmLeader(w)].view]
	d.record(w, catalog.FormAgain{Cluster: v.main.ID, Epoch: v.main.Epoch + 1, Missing: d.seats(v, ^d.up(w)), Replicas: v.main.Replicas()}.Encode())
}
