package sim

import (
	"errors"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/realm/catalog"
)

// siteView is what the realm says about the cluster. It never changes. The realm group is simulated: a command
// gives the next view to a majority of the core site at once, and the others get it by gossip.
type siteView struct {
	revision, releases uint64
	promotions         catalog.Promotions
	active, core       int
	seats              [2][]uint64 // by site and rank
	switching          uint64      // the revision of an unfinished switch

	era           uint64
	plan          *promotion.Plan // until the era has begun
	fresh, absent []uint64        // seats
}

const tokenShift = 53

func (v *siteView) epoch() uint16 { return uint16(16 * v.era) }

func floorsOf(era uint64) []*statepb.EpochFloor {
	return []*statepb.EpochFloor{{Store: 1, Epoch: uint32(1 + 16*era)}}
}

// precedes reports whether a site must continue o rather than v.
func (v *siteView) precedes(o *siteView, site int) bool {
	if v.promotions.Conflicts(o.promotions) {
		return v.promotions[site] < o.promotions[site]
	}
	return v.revision < o.revision
}

// gossip tells a server the promotions and the view of another one.
func (x *twins) gossip(from, to *post) {
	if !x.reaches(from, to) {
		return
	}
	to.heard = to.heard.Join(from.heard)
	if from.view.promotions == to.heard && to.view.revision < from.view.revision {
		to.view = from.view
	}
	to.reconcile()
}

// quorum returns the servers of a site that p reaches, and that have a revision of its history. It returns nil
// unless they are a majority.
func (x *twins) quorum(p *post, site int, revision uint64) []*post {
	list := slices.DeleteFunc(slices.Clone(x.in(site)), func(o *post) bool {
		return !x.reaches(p, o) || o.halted() || o.heard != p.heard || o.view.revision < revision
	})
	if p.halted() || 2*len(list) <= x.size {
		return nil
	}
	return list
}

// decree changes the realm, if p has its newest view and reaches the core servers. It reports whether it did.
func (x *twins) decree(p *post, change func(*siteView)) bool {
	next := *p.view
	next.revision++
	change(&next)
	old, following := x.quorum(p, p.view.core, 0), x.quorum(p, next.core, 0)
	if old == nil || following == nil || slices.ContainsFunc(old, func(o *post) bool { return o.view.revision > p.view.revision }) {
		return false
	}
	for _, o := range slices.Concat(old, following) {
		o.view = &next
	}
	x.noteText(p.name, "view", next.revision, 0, 0, fmt.Sprintf("active %d, switching %d, releases %d", next.active, next.switching, next.releases))
	return true
}

func (x *twins) switchSites(p *post) {
	if p.view.plan == nil && p.view.switching == 0 {
		x.decree(p, func(v *siteView) { v.active, v.switching = 1-v.active, v.revision })
	}
}

// release frees the era of p from the vow that it shares with others.
func (x *twins) release(p *post) {
	era, count := p.view.era, p.view.revision+1
	if !x.sync || !x.decree(p, func(v *siteView) { v.releases = count }) {
		return
	}
	own := &vow{released: count}
	if newest := x.vows[era].newest; cluster.EraOf(newest.term) <= era {
		own.newest = newest
	}
	x.vows[era] = own
}

// promote promotes the site of a server. The command may miss servers, and may end at any point.
func (x *twins) promote(at *post) {
	misses := []float64{0, 0.15, 0.6}[x.rng.IntN(3)]
	asked := slices.DeleteFunc(slices.Clone(x.in(at.site)), func(p *post) bool { return !x.reaches(at, p) || x.fault(misses) })
	if len(asked) == 0 {
		return
	}
	v, heard := asked[0].view, catalog.Promotions{}
	for _, p := range asked {
		if heard = heard.Join(p.heard); v.precedes(p.view, at.site) {
			v = p.view
		}
	}
	heard = heard.Next(at.site)
	var logs []promotion.Log
	for _, p := range asked {
		logs = append(logs, p.pledge(heard, v.seats[p.site][p.rank]))
	}
	if v.plan != nil {
		x.seen.hit(PromotionRepeated)
	}
	if next := x.decide(v, at.site, heard, logs); next != nil {
		for _, p := range asked {
			if !x.fault(0.2) {
				p.view = next
			}
		}
	}
}

// decide returns the first view of a promoted site, or nil if the promotion is refused.
func (x *twins) decide(v *siteView, site int, heard catalog.Promotions, logs []promotion.Log) *siteView {
	c := promotion.Cluster{
		Seats: v.seats[site], Sync: x.sync, Settled: v.active == site && v.switching == 0 && v.plan == nil,
		Lossless: v.active == site && v.plan != nil && v.plan.Lossless, Overrules: heard[1-site] > v.promotions[1-site],
		Minority: x.opts.Mutant == PromoteMinority,
	}
	plan, err := promotion.Decide(c, logs)
	if c.Release = errors.Is(err, promotion.ErrNeedsRelease); c.Release {
		plan, err = promotion.Decide(c, logs)
	}
	number := heard.Number()
	x.noteText(0, "decide", uint64(site), number, uint64(len(logs)), fmt.Sprintf("%+v: %+v, %v", c, plan, err))
	if err != nil || !plan.Continues && plan.Source == 0 { // the operator does not begin empty
		return nil
	}
	next := *v
	next.promotions, next.core, next.revision = heard, site, number<<20
	if plan.Continues {
		return &next
	}
	if c.Release {
		next.releases = next.revision
	}
	next.active, next.switching, next.era, next.plan, next.fresh, next.absent = site, 0, number, &plan, nil, nil
	next.seats = [2][]uint64{}
	for _, p := range x.posts {
		seat := v.seats[p.site][p.rank]
		switch {
		case p.site != site:
			seat = 8*number + p.name
		case slices.Contains(plan.Fresh, seat):
			seat = 8*number + p.name
			next.fresh = append(next.fresh, seat)
		case !slices.ContainsFunc(plan.Kept, func(s cluster.Seat) bool { return s.ID == seat }):
			next.absent = append(next.absent, seat)
		}
		next.seats[p.site] = append(next.seats[p.site], seat)
	}
	x.vows[number] = &vow{}
	if was := x.vows[v.era]; plan.Lossless && was.released == 0 {
		x.seen.hit(PromotedLossless)
		if x.vows[number] = was; plan.Last < was.newest.index {
			x.judge.Failf("a lossless promotion ends at entry %d, and entry %v is confirmed", plan.Last, was.newest)
		}
	}
	return &next
}
