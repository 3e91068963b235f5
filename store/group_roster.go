package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Fault-tolerant groups and locks are both rosters: named lists of clients. The first member is the
// active one of a group, or holds the lock. Whenever another member becomes the first, the roster
// gets a higher token, which transactions can name as a condition.
//
// The leader proposes a Leave when it loses the stream of a member. A new leader has no streams. So
// with each term all members become absent, and must join again within their lease.
//
// Rosters describe running clients, so a saved state does not have them.

// The limits of rosters.
const (
	MaxRosters    = 100_000 // groups and locks of a cluster
	MaxMembers    = 1024    // of one roster
	MaxDescriptor = 1024    // bytes
)

// RosterName names a group or a lock. The two kinds do not share their names.
type RosterName struct {
	Lock bool
	Name string
}

// String returns the kind and the name.
func (n RosterName) String() string {
	if n.Lock {
		return "lock " + n.Name
	}
	return "group " + n.Name
}

// Roster is a group or a lock. It exists while it has members.
type Roster struct {
	RosterName
	Sticky  bool
	Token   uint64   // of the first member
	Members []Member // by ordinal

	page uint64
	mark durable.Mark
}

// Member is a client in a roster.
type Member struct {
	ID         uint64 // random; only the client and the servers know it
	Stream     uint64 // counts the streams of the client
	Process    uint64 // of the client
	Client     string
	Descriptor string
	Weight     uint32
	Lease      int64 // nanoseconds
	Since      int64 // T at which it joined
	Absent     bool  // it has not joined under the present leader

	until int64 // R at which the lease of an absent member ends; 0 before it has begun
}

// Ordinal returns the position of a member, counted from 1, or 0 if it is not there. r may be nil.
func (r *Roster) Ordinal(member uint64) int {
	if r == nil {
		return 0
	}
	return 1 + slices.IndexFunc(r.Members, func(x Member) bool { return x.ID == member })
}

// admit puts a new member into its place.
func (r *Roster) admit(x Member) {
	at := len(r.Members)
	for !r.Sticky && at > 0 && r.Members[at-1].Weight < x.Weight {
		at--
	}
	r.Members = slices.Insert(r.Members, at, x)
}

// vacate removes a member. Usually those behind it move up. In a sticky group as few as possible
// move: the heaviest one behind the gap fills it, and of equals the last one.
func (r *Roster) vacate(at int) {
	for last := len(r.Members) - 1; r.Sticky && at < last; {
		heir := last
		for i := last - 1; i > at; i-- {
			if r.Members[i].Weight > r.Members[heir].Weight {
				heir = i
			}
		}
		r.Members[at], at = r.Members[heir], heir
	}
	r.Members = slices.Delete(r.Members, at, at+1)
}

// rosters are the groups and locks of a cluster. Page 0 has the last token. The page of a roster has
// the number of its first token.
type rosters struct {
	singlePage
	token  uint64
	byName tree[string, *Roster]
	byPage map[uint64]*Roster // for look-ups only
	absent bool               // some member may be absent; not saved

	reported, before uint64 // token at the last two calls of Events; not saved
}

func (l *rosters) add(r *Roster) {
	if l.byPage == nil {
		l.byPage = map[uint64]*Roster{}
	}
	l.byPage[r.page] = r
	treeOf(&l.byName).Set(r.String(), r)
}

// AppendPage implements [durable.Source].
func (l *rosters) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	if mark := l.has(page); mark != nil {
		return putInts(dst, l.token), mark
	}
	r := l.byPage[page]
	if r == nil {
		return dst, nil
	}
	dst = putInts(putText(dst, r.Name), flags(r.Lock, r.Sticky), r.Token, uint64(len(r.Members)))
	for _, x := range r.Members {
		dst = putInts(dst, x.ID, x.Stream, x.Process, uint64(x.Weight), uint64(x.Lease), uint64(x.Since), flags(x.Absent), uint64(x.until))
		dst = putText(putText(dst, x.Client), x.Descriptor)
	}
	return dst, &r.mark
}

func (l *rosters) load(page uint64, value []byte) error {
	d := decoder{b: value}
	if page == 0 {
		l.token = d.uint64()
		return cmp.Or(l.loaded(page), d.end())
	}
	r := &Roster{page: page}
	r.Name = d.text()
	bits := d.int(3)
	r.Lock, r.Sticky, r.Token = bits&1 != 0, bits&2 != 0, d.uint64()
	for range d.int(MaxMembers) {
		r.Members = append(r.Members, Member{
			ID: d.uint64(), Stream: d.uint64(), Process: d.uint64(), Weight: d.uint32(), Lease: int64(d.int(maxTTL)), Since: d.time(),
			Absent: d.int(1) == 1, until: d.time(), Client: d.text(), Descriptor: d.text(),
		})
	}
	if _, twice := treeOf(&l.byName).Get(r.String()); twice || len(r.Members) == 0 || l.byPage[page] != nil {
		return errDecode
	}
	l.add(r)
	l.absent = true
	l.track.Loaded(&r.mark, page)
	return d.end()
}

// Roster returns a group or a lock, or nil. It is valid until the next Apply, and is not to be changed.
func (m *Machine) Roster(name RosterName) *Roster {
	r, _ := treeOf(&m.rosters.byName).Get(name.String())
	return r
}

// Rosters yields the groups or the locks from a name on, in the order of their names.
func (m *Machine) Rosters(from RosterName, yield func(*Roster) bool) {
	treeOf(&m.rosters.byName).Ascend(from.String(), func(_ string, r *Roster) bool { return r.Lock == from.Lock && yield(r) })
}

// Renewed reports whether a roster of the last [Events.Revised] got a new token, or has ended.
func (m *Machine) Renewed(name RosterName) bool {
	r := m.Roster(name)
	return r == nil || r.Token > m.rosters.before
}

// AppendJoin appends a Join: a client enters a roster, or continues there on another stream.
func AppendJoin(dst []byte, c *statepb.Join) []byte { return appendProto(dst, kindJoin, c) }

// AppendLeave appends a Leave. It has no effect if the member has joined on a later stream.
func AppendLeave(dst []byte, c *statepb.Leave) []byte { return appendProto(dst, kindLeave, c) }

// join applies a Join.
func (m *Machine) join(c *statepb.Join) Result {
	name := RosterName{c.Lock, c.Name}
	r := m.Roster(name)
	if at := r.Ordinal(c.Member); at > 0 {
		x := &r.Members[at-1]
		if c.Stream < x.Stream {
			return Result{Code: Detached, Detail: fmt.Sprintf("the member of %v has a later stream", name)}
		}
		m.revise(r, func() { x.Stream, x.Absent, x.until = c.Stream, false, 0 })
		return Result{}
	}
	if refused := m.admits(name, r, c); refused.Code != OK {
		return refused
	}
	x := Member{ID: c.Member, Stream: c.Stream, Process: c.Process, Client: c.Client, Descriptor: c.About, Weight: c.Weight, Lease: c.Lease, Since: m.time}
	switch {
	case r == nil:
		token := m.nextToken()
		r = &Roster{RosterName: name, Sticky: c.Sticky, Token: token, Members: []Member{x}, page: token}
		m.rosters.add(r)
		m.revise(r, func() {})
	case c.Steal:
		m.revise(r, func() { r.Members[0] = x })
	default:
		m.revise(r, func() { r.admit(x) })
	}
	return Result{Created: true}
}

// admits returns why a roster takes no such new member, or a result that is OK. r may be nil.
func (m *Machine) admits(name RosterName, r *Roster, c *statepb.Join) Result {
	if err := message.ValidName(c.Name); err != nil {
		return Result{Code: InvalidName, Detail: err.Error()}
	}
	switch {
	case c.Lease <= 0 || c.Lease > maxTTL || len(c.About) > MaxDescriptor || len(c.Client) > MaxDescriptor,
		c.Lock && (c.Sticky || c.Weight > 0), !c.Lock && (c.Steal || c.NoWait):
		return invalid(fmt.Sprintf("a member of %v has a wrong lease, text or option", name))
	case c.Resume:
		return Result{Code: Fenced, Detail: fmt.Sprintf("the client lost %v while it was disconnected", name)}
	case r == nil && treeOf(&m.rosters.byName).Len() >= MaxRosters:
		return Result{Code: Conflict, Detail: fmt.Sprintf("the cluster has %d groups and locks, which is its limit; return or leave some", MaxRosters)}
	case r == nil || c.Steal:
	case c.NoWait:
		return Result{Code: Conflict, Detail: fmt.Sprintf("%v has a holder", name)}
	case c.Sticky != r.Sticky:
		return Result{Code: Conflict, Detail: fmt.Sprintf("the members of %v have sticky set to %v; join in the same way", name, r.Sticky)}
	case len(r.Members) >= MaxMembers:
		return Result{Code: Conflict, Detail: fmt.Sprintf("%v has %d clients, which is its limit", name, MaxMembers)}
	}
	return Result{}
}

// leave applies a Leave.
func (m *Machine) leave(c *statepb.Leave) Result {
	r := m.Roster(RosterName{c.Lock, c.Name})
	if at := r.Ordinal(c.Member); at > 0 && r.Members[at-1].Stream <= c.Stream {
		m.revise(r, func() { r.vacate(at - 1) })
	}
	return Result{}
}

// revise makes a change to a roster. A new first member gets a new token.
func (m *Machine) revise(r *Roster, change func()) {
	l, first := &m.rosters, r.Members[0].ID
	l.track.Touch(&r.mark, r.page)
	change()
	m.events.Revised = append(m.events.Revised, r.RosterName)
	if len(r.Members) == 0 {
		l.track.Drop(&r.mark, r.page)
		treeOf(&l.byName).Delete(r.String())
		delete(l.byPage, r.page)
	} else if r.Members[0].ID != first {
		r.Token = m.nextToken()
	}
}

// tokenClock masks the bits of a token that follow the clock. The higher ones count promotions of a site.
const tokenClock = 1<<53 - 1

// nextToken returns a token above all earlier ones of the cluster. Its lower bits are at least T in
// microseconds, so tokens also rise when a new cluster takes the place of a lost one.
func (m *Machine) nextToken() uint64 {
	m.rosters.touch()
	m.rosters.token = max(m.rosters.token+1, m.rosters.token&^tokenClock|uint64(m.time/1000))
	return m.rosters.token
}

// fence returns why a token is not that of a roster's first member, or a result that is OK.
func (m *Machine) fence(f *statepb.Fence) Result {
	name := RosterName{f.Lock, f.Name}
	switch r := m.Roster(name); {
	case r == nil:
		return Result{Code: Fenced, Detail: fmt.Sprintf("token %d is outdated: no client of this cluster has %v; nothing was written", f.Token, name)}
	case r.Token != f.Token:
		return Result{Code: Fenced, Detail: fmt.Sprintf("token %d is outdated: %v has passed to another client; nothing was written", f.Token, name)}
	}
	return Result{}
}

// absentAll makes all members absent, because a new leader has none of their streams. Their leases
// begin with the next Advance: below LevelSteady, R includes the time without a leader until then.
func (m *Machine) absentAll() {
	for _, r := range treeOf(&m.rosters.byName).Values() {
		m.rosters.absent, m.alarms.running = true, 1
		m.revise(r, func() {
			for i := range r.Members {
				r.Members[i].Absent, r.Members[i].until = true, 0
			}
		})
	}
}

// endLeases begins and ends the leases of absent members, and sets the next alarm.
func (m *Machine) endLeases() {
	if !m.rosters.absent {
		return
	}
	next := int64(math.MaxInt64)
	for _, r := range treeOf(&m.rosters.byName).Values() {
		for i := len(r.Members) - 1; i >= 0; i-- { // vacate moves only those behind i
			x := &r.Members[i]
			if !x.Absent {
				continue
			}
			if x.until == 0 {
				m.rosters.track.Touch(&r.mark, r.page)
				x.until = m.running + x.Lease
			}
			if x.until > m.running {
				next = min(next, x.until)
			} else {
				m.revise(r, func() { r.vacate(i) })
			}
		}
	}
	if m.rosters.absent = next < math.MaxInt64; m.rosters.absent {
		m.alarmIn(next)
	}
}
