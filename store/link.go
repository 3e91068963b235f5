package store

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// A link copies the messages of a source store to a destination store. The source has a hidden durable for
// each destination, the outlet. This file has the source's side, and link_forward.go the destination's.
// docs/internals/links.md explains the protocol.

// outletBits are set in the ids of outlets. The rest is a hash of the two stores.
const outletBits = allBit | 1<<61

func outletID(store uint64, to string) uint64 {
	return outletBits | xxhash.Sum64(putText(putInts(nil, store), to))>>3
}

// outlet reports whether d keeps the backlog of a link.
func (d *durableState) outlet() bool { return strings.HasPrefix(d.name, statefile.OutletPrefix) }

// relays reports whether the outlet d wants the messages that a link brings from a store.
func (d *durableState) relays(from string) bool { return d.link.GetRelay() && d.link.To != from }

// planOutlets adds the outlets of a store's links. seen holds the ids of the other durables.
func (p *plannedStore) planOutlets(m *Machine, links []*statepb.Link, seen map[uint64]bool) error {
	if m.level < LevelLinks {
		return nil // level 0 overlooks them
	}
	for _, l := range links {
		id := outletID(p.id, l.To)
		if err := message.ValidName(l.To); err != nil {
			return fmt.Errorf("link %q: %w", l.Name, err)
		}
		if old := m.byID[id]; l.To == p.spec.name || seen[id] || old != nil && old.store.id != p.id {
			return fmt.Errorf("link %q: store %q is its source, or has another link from there", l.Name, l.To)
		}
		options, matcher, err := durable.Options{Kind: durable.KindStandard, Matcher: l.Matcher}.Canonical()
		if err != nil {
			return fmt.Errorf("link %q: %w", l.Name, err)
		}
		seen[id] = true
		p.durables = append(p.durables, plannedDurable{id: id, name: statefile.OutletPrefix + l.To, options: options, matcher: matcher})
	}
	return nil
}

// limitsOf returns the rules of a link's outlet, or nil.
func limitsOf(link *statepb.Link) *statepb.Rules {
	l := link.Limits
	if !ends(l) {
		return nil
	}
	return &statepb.Rules{
		MessageTtl: l.MessageTtl, MessageLimit: l.MessageLimit, ByteLimit: l.ByteLimit, DiscardNewest: l.DiscardNewest, DiscardRefuse: l.DiscardRefuse,
	}
}

// outletRecord says how far the destination has confirmed the messages of an outlet.
type outletRecord struct {
	singlePage
	confirmed message.ID // the destination has had the outlet's messages up to here
	gone      message.ID // the last of them that the store does not retain; 0 if none
}

// AppendPage implements [extension].
func (r *outletRecord) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(dst, uint64(r.confirmed), uint64(r.gone)), r.has(page)
}

// LoadPage implements [extension].
func (r *outletRecord) LoadPage(page uint64, value []byte) error {
	if err := r.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	r.confirmed, r.gone = message.ID(d.uint64()), message.ID(d.uint64())
	return d.end()
}

// AppendSettleLink appends a SettleLink, which needs [LevelLinks]. For a rewind, the result's Last is the number of
// messages that are pending again. Its First is the last message that the destination lacks for good, or 0.
func AppendSettleLink(dst []byte, c *statepb.SettleLink) []byte {
	return appendProto(dst, kindSettleLink, c)
}

// settleLink applies a SettleLink.
func (m *Machine) settleLink(c *statepb.SettleLink) (Result, error) {
	d := m.byID[c.Durable]
	if d == nil || !d.outlet() {
		return noDurable(c.Durable), nil
	}
	through, known := d.store.reach(Position{c.Branch, message.ID(c.Id)})
	switch {
	case m.suspended:
		return isSuspended("no link moves"), nil
	case c.Load != m.LastLoad() || !known && c.Branch != 0:
		return Result{Code: Stale, Durable: d.id, Detail: "a saved state was loaded since the destination answered"}, nil
	case c.Rewind:
		return m.rewindOutlet(d, through), nil
	}
	last := lastUpTo(&d.pending, through)
	if last == 0 {
		return Result{Durable: d.id}, nil
	}
	x := d.extend()
	x.outlet.touch()
	x.outlet.confirmed = max(x.outlet.confirmed, last)
	if m.retained(d.store) == nil {
		x.outlet.gone = max(x.outlet.gone, last)
	} else {
		d.pending.Runs(0, last, func(first message.ID, n uint64) bool {
			x.crossed.add(first, first+message.ID(n-1))
			return true
		})
	}
	m.trimCrossed(d)
	_, err := m.acknowledge(d, Range{1, last})
	m.sweepOrigins(d.store, &d.store.extensions().origins)
	return Result{Durable: d.id}, err
}

// lastUpTo returns the highest id of a set that is not above a limit, or 0.
func lastUpTo(p *durable.Pending, limit message.ID) (last message.ID) {
	p.Runs(0, limit, func(first message.ID, n uint64) bool {
		last = first + message.ID(n-1)
		return true
	})
	return last
}

// trimCrossed makes an outlet forget the confirmed messages that are older than the retained ones.
func (m *Machine) trimCrossed(d *durableState) {
	if x, last := d.ext, m.lastUnretained(d); last != 0 {
		x.outlet.touch()
		x.outlet.gone = max(x.outlet.gone, last)
		x.crossed.remove(0, last)
	}
}

// lastUnretained returns the last message that trimCrossed would forget, or 0.
func (m *Machine) lastUnretained(d *durableState) message.ID {
	limit := ^message.ID(0)
	if all := m.retained(d.store); all != nil && all.pending.Len() > 0 {
		limit = all.pending.Floor() - 1
	}
	return lastUpTo(&d.extensions().crossed.ids.Pending, limit)
}

// Gone returns the last message that has crossed, and that the outlet cannot send again. It is 0 if there is none.
func (m *Machine) Gone(o Outlet) message.ID {
	return max(o.d.extensions().outlet.gone, m.lastUnretained(o.d))
}

// rewindOutlet makes the retained messages pending again that have crossed after an id.
func (m *Machine) rewindOutlet(d *durableState, through message.ID) Result {
	r, before := Result{Durable: d.id}, d.pending.Len()
	if d.extensions().outlet.confirmed <= through {
		return r
	}
	m.trimCrossed(d)
	x := d.ext
	d.touch()
	x.crossed.ids.Runs(through+1, ^message.ID(0), func(first message.ID, n uint64) bool {
		m.refill(d, first, first+message.ID(n-1), 0)
		return true
	})
	x.crossed.remove(through+1, ^message.ID(0))
	if m.level >= LevelResend && d.pending.Len() > before {
		m.grant(d, through+1, max(x.outlet.confirmed, d.reprieve().last))
	}
	x.outlet.touch()
	if x.outlet.confirmed = through; x.outlet.gone > through {
		r.First, x.outlet.gone = x.outlet.gone, through
	}
	r.Last = d.pending.Len() - before
	m.events.touch(d)
	if d.rules != nil {
		m.weighAll(d)
		m.alarms.running = 1 // an Advance finds the expired messages
	}
	return r
}

// Outlet is a view of the hidden durable that keeps the backlog of a link for one destination.
type Outlet struct{ Durable }

// Outlet returns the outlet that leads from a store to the store with a name.
func (m *Machine) Outlet(store uint64, to string) (Outlet, bool) {
	var d *durableState
	if s := m.store(store); s != nil {
		d = s.names[statefile.OutletPrefix+to]
	}
	return Outlet{Durable{d}}, d != nil
}

// Outlets yields the outlets of a store, of all stores if it is 0, until yield returns false.
func (m *Machine) Outlets(store uint64, yield func(Outlet) bool) {
	for _, s := range m.stores {
		if store != 0 && s.id != store {
			continue
		}
		for _, d := range s.outlets {
			if !yield(Outlet{Durable{d}}) {
				return
			}
		}
	}
}

// Link returns what the definition says of the outlet. It is not to be changed.
func (v Outlet) Link() *statepb.Link { return v.d.link }

// Forwarded returns how many messages the destination has confirmed, ever.
func (v Outlet) Forwarded() uint64 {
	n := v.d.acked
	for _, dropped := range v.d.extensions().record.dropped {
		n -= dropped
	}
	return n
}

// Oldest returns the cluster time at which the first message of the backlog was stored, or 0 if there is none.
func (v Outlet) Oldest() int64 {
	if v.d.pending.Len() == 0 {
		return 0
	}
	return Store{v.d.store}.Stamp(v.d.pending.Floor())
}

// Confirmed returns the id up to which the destination has had the messages of the outlet.
func (v Outlet) Confirmed() message.ID { return v.d.extensions().outlet.confirmed }

// Reached returns the id up to which a destination with these positions needs nothing, and the position that
// proves it. Both are zero if the destination knows no branch of the store. The id is below that of the
// position if the store has lost the end of that branch.
func (v Outlet) Reached(have Positions) (through message.ID, by Position) {
	s := v.d.store
	for _, b := range slices.Backward(s.extensions().branches.list) {
		if end := have.End(b.name); end.Branch != 0 {
			by = Position{b.name, end.ID}
			through, _ = s.reach(by)
			return through, by
		}
	}
	return 0, Position{}
}

// Certain returns the id up to which a position in a branch is beyond doubt: the destination has confirmed that
// much, or the branch begins there.
func (v Outlet) Certain(branch uint64) message.ID {
	for _, b := range v.d.store.extensions().branches.list {
		if b.name == branch {
			return max(b.after, v.Confirmed())
		}
	}
	return v.Confirmed()
}

// PositionOf returns the position of a stored message.
func (v Outlet) PositionOf(id message.ID) Position {
	return Position{v.d.store.extensions().branches.of(id), id}
}

// ofLink reports whether a record of a saved state belongs to a link.
func ofLink(r statefile.Record) bool {
	switch r := r.(type) {
	case *statefile.Durable:
		return statefile.IsOutlet(r.Name)
	case *statefile.Page:
		return r.Kind == pageBranches || r.Kind == pageInlets || r.Kind == pageOrigins || r.Kind == pageArrivals || r.Kind == pageOutlet || r.Kind == pageCrossed
	}
	return false
}
