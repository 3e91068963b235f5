package realmnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
)

// The servers of a realm with sites tell each other their standing: when they connect, when it changes, and again
// and again while the other one does not answer. So the old site hears of a promotion at its first contact.
//
// A server that starts may have missed a promotion. It opens no voter until a majority of the other site has told it
// their standing, or a server of its own site that vouches.

// exchangeEvery is how often a server calls one that does not agree with it yet. It does not wait for the earlier
// call, which a broken network may hold for long.
const exchangeEvery = 500 * time.Millisecond

// standing is what a server knows of promotions.
type standing struct {
	Name     string             `json:"name"`
	Realm    datadir.RealmID    `json:"realm"`
	Heard    catalog.Promotions `json:"heard"`
	Conflict bool               `json:"conflict,omitempty"`
	HasView  bool               `json:"has_view,omitempty"`
	Has      catalog.Promotions `json:"has"` // of that view
	// Vouches means that it has missed no promotion from before its start.
	Vouches bool `json:"vouches,omitempty"`
}

// agrees reports whether two servers have nothing to tell each other.
func (s standing) agrees(o standing) bool {
	s.Name, s.Vouches = o.Name, o.Vouches
	return s == o
}

// greeting is the question of an exchange. The answer is a standing.
type greeting struct {
	standing
	To   string `json:"to"`
	Addr string `json:"addr"` // of the caller's peer listener
}

// meeting is the exchange of one standing with one server.
type meeting struct {
	told    standing
	settled atomic.Bool
}

func (n *Node) standing() standing {
	s := standing{Name: n.Process.Name, Realm: n.ID()}
	n.mu.Lock()
	defer n.mu.Unlock()
	s.Heard, s.Conflict, s.Vouches = n.mu.promised.Heard, n.mu.promised.Conflict, n.mu.vouches
	s.HasView, s.Has = n.View() != nil && n.View().Founded, promotionsOf(n.View())
	return s
}

// mustWait reports whether a server that starts with a view must wait for the other site. It need not if that site has
// too few servers to be promoted.
func mustWait(v *catalog.View, server string) bool {
	if v == nil || v.SiteOf(server) == nil {
		return false
	}
	return majority(v.Sites[1-v.SiteOf(server).Index].Core, v.Registered)
}

func majority(names []string, counts func(string) bool) bool {
	return 2*len(slices.DeleteFunc(slices.Clone(names), counts)) < len(names)
}

// exchange runs the exchanges until ctx ends. In a realm without sites it only waits for the next view.
func (n *Node) exchange(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var fetching process.Busy[string]
	var tick <-chan time.Time
	warn := time.After(joinTimeout)
	for due := false; ; {
		v, changed := n.Watch()
		if n.Waits() && !mustWait(v, n.Process.Name) {
			n.vouch() // the definition has changed
		}
		if v != nil && (len(v.Sites) > 0 || n.Heard().Number() > 0) {
			n.weighVouchers(v)
			n.meetAll(ctx, &wg, due)
			if tick == nil {
				tick = time.After(exchangeEvery)
			}
		}
		due = false
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-n.wakeExchange:
		case <-tick:
			tick, due = nil, true
		case <-warn:
			if why := n.Halted(); why != "" {
				n.logger.Warn("this server opens no voters yet", "why", why)
				n.Process.Events.Add(eventlog.SiteStopped, "", "%s opens no voters yet: %s", n.Process.Name, why)
			}
		case from := <-n.sources:
			if fetching.Begin(from.Addr) {
				wg.Go(func() {
					defer fetching.End(from.Addr)
					n.fetchMissing(ctx, from)
				})
			}
		}
	}
}

// fetchMissing gets the view of another server, unless this one has it by now.
func (n *Node) fetchMissing(ctx context.Context, from CoreServer) {
	if s := n.standing(); s.HasView && s.Has == s.Heard {
		return
	}
	if _, err := n.fetch(ctx, from); err != nil {
		n.logger.Debug("a server does not give its view", "peer", from.Name, "err", err)
	}
}

// meetAll calls the servers that have not been told the present standing. With again, it also calls those
// that do not agree yet.
func (n *Node) meetAll(ctx context.Context, wg *sync.WaitGroup, again bool) {
	own := n.standing()
	for _, p := range n.Peers.Transport.Peers() {
		known, _ := n.meetings.Load(p.Server)
		m, _ := known.(*meeting)
		if m == nil || m.told != own {
			m = &meeting{told: own}
			n.meetings.Store(p.Server, m)
		} else if !again || m.settled.Load() {
			continue
		}
		wg.Go(func() {
			if n.meet(ctx, CoreServer{Name: p.Name, Addr: p.Address}, own) {
				m.settled.Store(true)
			}
		})
	}
}

// meetAgain has the next exchange with a server begin at once. It may be another process than before.
func (n *Node) meetAgain(server uint64) {
	n.meetings.Delete(server)
	n.wakeExchange.Send()
}

// meet exchanges the standing with a server, and reports whether both agree. It calls the address, because an
// empty server has no id.
func (n *Node) meet(ctx context.Context, with CoreServer, own standing) bool {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	m := greeting{own, with.Name, n.Self.Peer}
	theirs, err := exchangeCall.AskAt(ctx, n.Peers, with.Addr, m)
	if errors.Is(err, peer.ErrRealm) {
		n.foundOtherRealm(ctx, with, m)
	}
	if err != nil || theirs.Name != with.Name || theirs.Realm != own.Realm {
		return false
	}
	n.learn(theirs, with.Addr)
	return own.agrees(theirs)
}

// onExchange answers meet.
func (n *Node) onExchange(ctx context.Context, m greeting) (standing, error) {
	if m.To != n.Process.Name {
		return standing{}, fmt.Errorf("this is server %s", n.Process.Name)
	}
	from, _ := peers.Caller(ctx)
	if !n.standing().HasView && m.HasView && from.Realm == m.Realm && n.formation.invite(m.Realm) {
		n.seek(CoreServer{Name: m.Name, Addr: m.Addr}) // without a view, it knows no servers
		return n.standing(), nil
	}
	// A server that the realm has removed may still run in the old site. Its word does not count, but it must hear this one's.
	if err := n.Colleague(ctx); err == nil {
		n.learn(m.standing, m.Addr)
	} else if from.Realm != n.ID() {
		return standing{}, err
	}
	return n.standing(), nil
}

// learn takes note of the standing of another server of the realm.
func (n *Node) learn(theirs standing, addr string) {
	n.otherRealm.Delete(theirs.Name)
	n.hear(theirs.Heard, theirs.Conflict)
	if !theirs.HasView {
		return
	}
	if theirs.Has == n.Heard() && n.halted() {
		n.seek(CoreServer{Name: theirs.Name, Addr: addr})
	}
	if was, known := n.vouchers.Swap(theirs.Name, theirs.Vouches); !known || was != theirs.Vouches {
		n.wakeExchange.Send()
	}
}

// seek has the view of a server fetched. If too many wait for that, the next exchange names the server again.
func (n *Node) seek(from CoreServer) {
	select {
	case n.sources <- from:
	default:
	}
}

// weighVouchers ends the wait of this server when it knows enough. A leader of the realm is enough, because a majority
// of the core servers runs for it.
func (n *Node) weighVouchers(v *catalog.View) {
	own := v.SiteOf(n.Process.Name)
	if own == nil || n.standing().Vouches {
		return
	}
	told := func(name string) bool { _, ok := n.vouchers.Load(name); return ok }
	vouches := func(name string) bool { yes, ok := n.vouchers.Load(name); return ok && yes.(bool) }
	var leader uint64
	if g := n.Group(); g != nil {
		leader, _ = g.Leader()
	}
	if leader != 0 || majority(v.Sites[1-own.Index].Core, told) || slices.ContainsFunc(own.Servers, vouches) {
		n.vouch()
	}
}

// vouch records that this server has missed no promotion.
func (n *Node) vouch() {
	n.mu.Lock()
	waited := n.mu.waits
	n.mu.waits, n.mu.vouches = false, true
	n.mu.Unlock()
	n.wakeExchange.Send()
	if waited {
		n.reborn.Send()
		n.WakeReconciler.Send()
	}
}
