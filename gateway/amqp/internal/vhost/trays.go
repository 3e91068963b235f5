package vhost

import (
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
)

// The deletion of a durable has no fence. So a deposed mover could delete an empty tray just before its successor puts a letter there.
//
// So a mover puts letters only into trays that it has created under its present fence, and never into one that it has tried to delete.
// And it deletes only trays that it has listed before its fence was last confirmed. A successor's tray is not among these.

const (
	// surveyEvery is the time between two lists of the trays, while there are some. An empty tray stays at least so long.
	surveyEvery = 5 * time.Second
	// maxTrays leaves the durables of a store to the queues. Beyond it, further sources share a tray, and their letters show only at their target.
	maxTrays = 5000
)

// openTray is a tray as the mover knows it.
type openTray struct {
	deadletter.Buffer
	name    string
	stack   *stack
	next    message.ID // the letters before it have moved, or have had no route in this pass
	unread  bool       // it may have letters from next on
	pass    int        // rises when next falls
	matched uint64     // at the last survey
	empty   bool       // likewise
	first   message.ID // likewise
	stood   int        // for how many surveys first has not changed
}

// rewind makes the mover read the tray from its beginning.
func (x *openTray) rewind() {
	x.next, x.unread = 0, true
	x.pass++
}

// ownTrays returns the trays for a letter, and creates the missing ones.
func (m *mover) ownTrays(p placement) (trays []*openTray, _ error) {
	for _, want := range p.trays {
		if m.own[want] == nil && len(m.trays) >= maxTrays && !p.lost && !want.HasDelayed() {
			want.FromID, want.From = "", ""
		}
		x := m.own[want]
		if x == nil {
			x = &openTray{Buffer: want}
			x.ID = m.NewID()
			x.name = x.Name()
			if _, err := m.c.Admin().EnsureDurable(m.ctx, m.Messages, x.name, client.Shared(), client.Match(x.Matcher())); err != nil {
				return nil, err
			}
			if len(m.trays) == 0 {
				m.surveyAt = time.Now().Add(surveyEvery)
			}
			m.trays[x.name], m.own[want] = x, x
			m.noteTrays()
		}
		x.unread = true
		trays = append(trays, x)
	}
	return trays, nil
}

// noteTrays follows each change of the set of trays.
func (m *mover) noteTrays() {
	named := map[string]bool{}
	for _, x := range m.trays {
		named[x.FromID], named[x.ToID] = true, true
	}
	m.inTrays.Store(&named)
	m.arranged = 0
}

// survey lists the trays. It finds those of earlier movers and of a recovery, and deletes those that have stayed empty.
func (m *mover) survey() error {
	if len(m.trays) == 0 { // after this read, the leader has applied all that an earlier mover has done
		if err := m.Await(m.Ticket()); err != nil {
			return err
		}
	}
	list, err := m.listTrays(m.ctx)
	if err != nil {
		return err
	}
	var unused []*client.DurableInfo
	trays := make(map[string]*openTray, len(list))
	for _, d := range list {
		x := m.trays[d.Name]
		switch {
		case x == nil:
			x = &openTray{name: d.Name}
			x.Buffer, _ = deadletter.Parse(d.Name)
		case d.Pending == 0 && x.empty && d.Matched == x.matched && len(unused) < deletions:
			unused = append(unused, d)
			continue
		case d.Pending == 0 || x.stack == nil:
		case x.stack.target != nil: // a promotion may have undone moves
			x.next, x.unread = d.FirstID, true
		case d.Matched != x.matched: // a recovery may have added letters
			x.stack.searched = 0
		}
		m.observe(x, d)
		trays[d.Name] = x
	}
	m.surveyed = time.Now()
	m.trays, m.surveyAt = trays, time.Now().Add(checkEvery)
	if len(list) > 0 {
		m.surveyAt = time.Now().Add(surveyEvery)
	}
	maps.DeleteFunc(m.own, func(_ deadletter.Buffer, x *openTray) bool { return trays[x.name] == nil })
	m.noteTrays()
	m.warn("delete empty trays", m.deleteTrays(unused), &m.last) // the next survey finds them again
	return nil
}

// observe notes what a survey has found. It logs once that the first letter of a tray has waited for a minute.
func (m *mover) observe(x *openTray, d *client.DurableInfo) {
	x.stood++
	if d.Pending == 0 || d.FirstID != x.first {
		x.stood = 0
	}
	x.matched, x.empty, x.first = d.Matched, d.Pending == 0, d.FirstID
	if x.stood == int(time.Minute/surveyEvery) {
		m.Logger.Warn("AMQP: dead letters wait for room or for a route", slog.String("vhost", m.Name), slog.String("queue", x.From),
			slog.String("target", x.To), slog.Uint64("letters", d.Pending), slog.String("durable", x.name))
	}
}

func (m *mover) deleteTrays(unused []*client.DurableInfo) error {
	if len(unused) == 0 {
		return nil
	}
	// A transaction needs more than a fence. The store checks the fence before the condition.
	if _, err := m.c.Tx().Fenced(m.fence).ExpectLast(m.Messages, 0).Commit(m.ctx); err != nil && !errors.Is(err, client.ErrConflict) {
		return err
	}
	for _, d := range unused {
		err := m.c.Admin().DeleteIdleDurable(m.ctx, m.Messages, d.Name, d.Matched)
		if err != nil && !errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrNoSuchDurable) {
			return err
		}
	}
	return nil
}

// arrange sorts the trays into stacks, and begins the searches that are due. The caller is within View.
func (m *mover) arrange(t *topology.Topology) {
	reroutes := m.view.reroutes + 1 // never 0
	changed := reroutes != m.arranged
	if changed {
		m.arranged = reroutes
		m.restack(t)
	}
	var budget routing.Budget // beyond it, a search begins only after its rest
	for _, k := range m.stacks {
		if k.target != nil || k.searched == reroutes {
			continue
		}
		if !k.searching && !time.Now().Before(k.rests) || changed && k.oldest != nil && k.oldest.route(&budget, t).Len() > 0 {
			k.beginSearch(reroutes)
		}
	}
}

func (m *mover) restack(t *topology.Topology) {
	for _, k := range m.stacks {
		k.trays = nil
	}
	for _, x := range m.trays {
		key, target := stackKey{from: x.FromID}, successor(t, x.ToID, x.To)
		if target != nil {
			key = stackKey{to: target.ID}
		}
		k := m.stacks[key]
		if k == nil {
			k = new(stack)
			m.stacks[key] = k
		}
		k.target, k.trays = target, append(k.trays, x)
		if x.stack != k {
			x.stack, k.search = k, search{}
			x.rewind()
		}
	}
	maps.DeleteFunc(m.stacks, func(_ stackKey, k *stack) bool { return len(k.trays) == 0 })
}
