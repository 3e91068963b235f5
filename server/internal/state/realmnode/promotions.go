package realmnode

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// A promotion begins a new history of the realm and of its clusters with sites. Each server keeps
// all promotions of which it has heard. While its view lacks one of them, the server is halted: it
// runs no replica of these groups, and accepts only a view that has them all.

// errHeld means that this server may not run its replica of the realm group now.
var errHeld = errors.New("the replica of the realm group waits")

// promotionsOf returns the promotions of a view, which may be nil.
func promotionsOf(v *catalog.View) catalog.Promotions {
	if v == nil {
		return catalog.Promotions{}
	}
	return v.Promotions
}

// promised returns what this server knows of promotions.
func (n *Node) promised() datadir.Promised {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.promised
}

// Heard returns the promotions of which this server has heard.
func (n *Node) Heard() catalog.Promotions { return n.promised().Heard }

// promise changes what this server knows of promotions. If it has heard of another one, the replicas stop
// before the disk is written, and also if that fails. hearing is held.
func (n *Node) promise(how func(*datadir.Promised)) error {
	n.mu.Lock()
	was := n.mu.promised
	how(&n.mu.promised)
	now := n.mu.promised
	n.mu.Unlock()
	if now.Heard != was.Heard {
		n.OnHalt()
		n.stop()
		n.reborn.Send()
	}
	n.wakeExchange.Send()
	return n.formation.promise(now)
}

// hear takes note of the promotions that another server of the realm knows. conflict says that this
// server has found a conflict among them.
func (n *Node) hear(theirs catalog.Promotions, conflict bool) {
	add := func(p *datadir.Promised) {
		switch {
		case p.Heard == theirs:
			p.Conflict = p.Conflict || conflict
		case theirs.Covers(p.Heard):
			p.Heard, p.Conflict = theirs, conflict
		case !p.Heard.Covers(theirs):
			p.Heard, p.Conflict = p.Heard.Join(theirs), true
		}
	}
	news := func() bool {
		p := n.promised()
		was := p
		add(&p)
		return p != was
	}
	if !news() {
		return
	}
	n.hearing.Lock()
	defer n.hearing.Unlock()
	if !news() {
		return
	}
	if err := n.promise(add); err != nil {
		n.logger.Error("a promotion is not recorded; this server hears of it again after a restart", "err", err)
	}
	if why := n.Halted(); why != "" {
		n.logger.Warn("this server has stopped its replicas", "why", why)
		n.Process.Events.Add(eventlog.SiteStopped, "", "%s has stopped its replicas: %s", n.Process.Name, why)
	}
}

// cross is advance for the first view after a promotion. That view is on disk before any part of the
// server sees it.
func (n *Node) cross(v *catalog.View) bool {
	if have := n.View(); have != nil && have.Founded && have.RealmID != v.RealmID {
		return false
	}
	n.hear(v.Promotions, false)
	n.hearing.Lock()
	defer n.hearing.Unlock()
	if err := n.enter(v); err != nil {
		n.logger.Error("the view of a promoted site is not accepted yet", "err", err)
		return false
	}
	return promotionsOf(n.View()) == v.Promotions
}

// enter accepts a view if it ends the halt of this server. hearing is held.
func (n *Node) enter(v *catalog.View) error {
	if v.Promotions != n.Heard() || v.Promotions == promotionsOf(n.View()) {
		return nil
	}
	n.caches.Lock()
	defer n.caches.Unlock()
	if err := datadir.WriteFile(n.Data, ViewFile, v.Encode()); err != nil {
		return err
	}
	n.mu.Lock()
	n.show(v)
	n.mu.Unlock()
	n.endPolls()
	n.reborn.Send()
	n.logger.Warn("this server follows a promotion", "promotion", v.Promotions.Number(), "site", promotedSite(v, v.Promotions))
	return nil
}

// promotedSite returns the name of the site with the newest of some promotions.
func promotedSite(v *catalog.View, p catalog.Promotions) string {
	if v == nil || len(v.Sites) == 0 {
		return "SITE"
	}
	return v.Sites[slices.Index(p[:], p.Number())].Name
}

// halted reports whether this server has heard of a promotion that its view lacks.
func (n *Node) halted() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return promotionsOf(n.View()) != n.mu.promised.Heard
}

// AwaitsPromotion returns a site if this server has heard of its promotion, and waits for the view that has it.
// It returns "" if the server waits for no promotion, or if both sites were promoted.
func (n *Node) AwaitsPromotion() string {
	if p := n.promised(); n.halted() && !p.Conflict {
		return promotedSite(n.View(), p.Heard)
	}
	return ""
}

// KnowsLeader reports whether this server has a replica of the realm group that knows a leader.
func (n *Node) KnowsLeader() bool {
	g := n.Group()
	if g == nil || g.Err() != nil {
		return false
	}
	leader, _ := g.Leader()
	return leader != 0
}

// Waits reports whether this server has started, and does not know yet whether the other site was promoted.
func (n *Node) Waits() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.waits
}

// Halted returns why this server runs no voters of the realm and of clusters with sites, or "".
func (n *Node) Halted() string { return n.held(n.View(), true) }

// Held returns why this server may not run a replica of a cluster of v now, or "". The caller opens the replica
// under a lock that Options.OnHalt takes too.
func (n *Node) Held(v *catalog.View, c *catalog.ClusterView) string {
	if !c.HasSites() {
		return ""
	}
	votes := func(s catalog.ServiceView) bool { return s.ServerName == n.Process.Name && !s.Reader }
	return n.held(v, slices.ContainsFunc(c.Services, votes) || slices.ContainsFunc(c.Leaving, votes))
}

func (n *Node) held(v *catalog.View, voter bool) string {
	p := n.promised()
	if p.Heard == promotionsOf(v) {
		if !voter || v == nil || !n.Waits() {
			return ""
		}
		own := v.SiteOf(n.Process.Name)
		if own == nil {
			return ""
		}
		other := v.Sites[1-own.Index].Name
		return fmt.Sprintf("waiting for site %s, which may have been promoted while this server was down; if site %[1]s is lost or was not promoted, run perdure site promote %s", other, own.Name)
	}
	if p.Conflict {
		return "both sites were promoted while they were apart; choose the one that continues, and run perdure site promote with its name at one of its servers"
	}
	site := promotedSite(v, p.Heard)
	return fmt.Sprintf("site %s is being promoted (promotion %d), and this server waits for its definition; if that command was interrupted, repeat perdure site promote %[1]s", site, p.Heard.Number())
}

// PromoteInstead returns why an operator must promote a site and not force a quorum, or "". c is nil for the
// realm group.
func (n *Node) PromoteInstead(c *catalog.ClusterView) string {
	v := n.View()
	if v == nil || len(v.Sites) == 0 || c != nil && !c.HasSites() {
		return ""
	}
	if why := n.Halted(); why != "" {
		return why
	}
	down := n.Peers.Down()
	there := func(s catalog.SiteView) bool {
		up := 0
		for _, name := range s.Core {
			if srv, ok := v.Server(name); ok && !down[srv.ID] {
				up++
			}
		}
		return 2*up > len(s.Core)
	}
	for _, lost := range v.Sites {
		votes := slices.ContainsFunc(v.Core, func(c catalog.CoreServer) bool { return slices.Contains(lost.Servers, c.Name) })
		if c != nil {
			votes = c.Active == lost.Name
		}
		// If a server of the site answers, the operator may be about to repair the site.
		answers := slices.ContainsFunc(v.Servers, func(s catalog.Server) bool { return slices.Contains(lost.Servers, s.Name) && !down[s.ID] })
		if other := v.Sites[1-lost.Index]; votes && !answers && there(other) {
			return fmt.Sprintf("no server of site %s answers; if that site is lost, run perdure site promote %s, and do not start empty servers under its names before that", lost.Name, other.Name)
		}
	}
	return ""
}

// OrPromote returns the end of an advice for a realm without a leader. It is empty unless one site has the core servers.
func (n *Node) OrPromote() string {
	v := n.View()
	if v == nil {
		return ""
	}
	for _, site := range v.Sites {
		if !slices.ContainsFunc(v.Core, func(c catalog.CoreServer) bool { return !slices.Contains(site.Servers, c.Name) }) {
			return fmt.Sprintf("; if site %s has lost its data, run perdure site promote %s instead", site.Name, v.Sites[1-site.Index].Name)
		}
	}
	return ""
}
