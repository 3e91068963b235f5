package sim

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// rival competes for a lock, or for the first place in a group. It is a careless client: it continues
// to write with the last token that it got, whatever has happened since.
type rival struct {
	*caller
	g      *teams
	roster int

	id, streams uint64 // each request for the lock has a new id
	weight      uint32
	steals      bool
	holds       bool // the lock, as far as it knows
	conn        *conn
	joined      *service.RosterStream
	asked       int64 // its next token is granted after this

	holder, token uint64 // of its last grant
}

func (g *teams) newRival(roster int) *rival {
	r := &rival{caller: g.newCaller(), g: g, roster: roster, id: g.w.rng.Uint64()}
	if !r.name().Lock {
		r.weight = g.w.rng.Uint32N(2)
	}
	g.rivals = append(g.rivals, r)
	g.w.after(g.w.draw(100*ms), r.connect)
	return r
}

func (r *rival) name() store.RosterName { return rosterNames[r.roster] }

func (r *rival) now() int64 { return r.g.table.tick() }

// anew begins the next request for the lock.
func (r *rival) anew() {
	if w := r.g.w; r.name().Lock {
		r.id, r.holds, r.steals, r.asked = w.rng.Uint64(), false, w.chance(0.2), r.now()
	}
}

func (r *rival) connect() {
	w, name := r.g.w, r.name()
	if w.healed && name.Lock {
		return
	}
	ended := func(why error) {
		if r.conn = nil; why == errForced {
			r.anew()
		}
		w.after(ms+w.draw(30*ms), r.connect)
	}
	c := r.g.dial()
	if c == nil {
		ended(errGone)
		return
	}
	r.streams++
	joined := &service.RosterStream{
		Join: &statepb.Join{
			Lock: name.Lock, Name: name.Name, Member: r.id, Stream: r.streams, Weight: r.weight, Lease: clientTimeout / 2,
			Sticky: name.Name == "M2", Resume: r.holds, Steal: r.steals,
		},
		Changed: func(roster *store.Roster) { c.toClient(func() { r.changed(roster) }) },
		Refused: func(store.Result) { c.end(errForced) },
		Ended: func(why perdurepb.Reason) {
			if why == perdurepb.Reason_REASON_FORCE_CLOSED {
				w.seen.hit(LockStolen)
				c.end(errForced)
			}
			c.end(errNotLeader)
		},
	}
	r.conn, r.joined, c.ended = c, joined, ended
	c.toServer(func() {
		n := c.node
		c.released = func() { n.call(func(cluster.Now) { n.svc.LeaveRoster(joined, func() {}) }) }
		n.call(func(cluster.Now) {
			if n.svc.JoinRoster(joined) != nil {
				c.end(errNotLeader)
			}
		})
	})
}

func (r *rival) changed(roster *store.Roster) {
	w, first := r.g.w, roster.Ordinal(r.id) == 1
	switch {
	case r.holds && (!first || roster.Token != r.token):
		w.judge.Failf("a client holds the lock with token %d, and is told %#v", r.token, roster)
	case r.holds && r.joined.Join.Resume:
		w.seen.hit(LockKept)
	case first && (roster.Token != r.token || r.holder != r.id):
		r.holder, r.token, r.holds = r.id, roster.Token, r.name().Lock
		w.token = max(w.token, r.token)
		r.g.histories[r.roster].Granted(r.asked, r.now(), r.holder, r.token)
	}
}

func (r *rival) act() {
	switch w := r.g.w; {
	case r.holds && r.conn != nil && w.chance(0.25):
		c, joined, token, began := r.conn, r.joined, r.token, r.now()
		left := func() {
			c.toClient(func() { r.g.histories[r.roster].Returned(began, r.now(), token) })
			c.end(errForced)
		}
		c.toServer(func() { c.node.call(func(cluster.Now) { c.node.svc.LeaveRoster(joined, left) }) })
	case w.chance(0.02):
		r.vanish()
	case r.token != 0 && r.idle() && (r.name().Lock || w.chance(0.2)):
		r.write()
	}
}

// vanish makes the client silent for a while, as SIGSTOP does.
func (r *rival) vanish() {
	w, c := r.g.w, r.conn
	if c == nil {
		return
	}
	r.conn, c.lost, c.clientDone = nil, true, true
	w.after(w.draw(clientTimeout/2), c.serverEnds)
	w.after(w.draw(second), r.connect)
}

func (r *rival) fence(token uint64) []*statepb.Fence {
	return []*statepb.Fence{{Lock: r.name().Lock, Name: r.name().Name, Token: token}}
}

func (r *rival) write() {
	holder, token, began, t := r.holder, r.token, r.now(), r.g.transaction()
	m := numbered(token)
	m.Key = r.name().Name
	if t.post(mapStore, 0, m); r.g.w.opts.Mutant != NoFence {
		t.Fences = r.fence(token)
	}
	r.call(t, func(result store.Result, _ bool) {
		if result.Code == store.OK {
			r.g.w.seen.hit(WriteWithToken)
			r.g.histories[r.roster].Wrote(began, r.now(), holder, token, uint64(result.First))
		}
	})
}
