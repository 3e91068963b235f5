package catalog

import (
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// The other site may run on after a promotion, and may even be promoted itself. It then assigns ids and epochs
// of which this site never hears in time. So each number of a promotion has ranges of its own.
const (
	// promotedEpochs is the range of a cluster's epochs.
	promotedEpochs = 16
	// asideEpochs is half of store.EpochGap. A site that is cut off leaves its range if it forms a cluster again
	// often, or forces the realm. But it moves the floors of its stores by whole gaps, and the site that takes a
	// cluster over continues between these.
	asideEpochs = 4
	// promotedReplicas is the range of its replica ids.
	promotedReplicas = 32
	// promotedIDs is the range of revisions and of all other ids. The ranges of all numbers repeat after promotedCycle.
	promotedIDs   = 1 << 20
	promotedCycle = 512 * promotedIDs
)

// Promote makes a site the active one of all clusters with sites, without the other site. It is not a command of
// the log: see [View.Promote].
type Promote struct {
	Site       string
	Promotions Promotions // with this one
	// Eras has the clusters that begin a new epoch, by id. Every other cluster with sites continues as it is. It
	// must be active in the site, and neither switching nor beginning.
	Eras    map[uint64]Beginning
	Release bool // counts as a [Release] of the clusters in Eras
}

// Beginning says how a cluster continues in a promoted site. All its services there become voters. Those that
// are neither kept nor fresh keep their seats and claims: see ClusterView.Absent.
type Beginning struct {
	// Source is the seat whose log the cluster continues, up to the entry with this index and term. In a
	// [Promote], 0 means that no service has a log. The cluster then begins with a new group, which loads the
	// saved state with StateHash if that is not empty.
	Source     uint64
	Last, Term uint64
	StateHash  string
	// Kept are the replicas that continue with their copies, Source included. Some may be of services that
	// leave the cluster. These vote too, until a resize has ended.
	Kept []Kept
	// Fresh are the seats that begin empty. A [Promote] names their old seats, and they get new ones.
	Fresh []uint64
	// Lossless means that the source has all that the cluster has confirmed, unless the site has missed a release.
	// The site knew all releases up to the time Informed, in ns since 1970. That is 0 if the site could not tell.
	Lossless bool
	Informed int64
	// FromEpoch is the last epoch in which the cluster served. View.Promote sets it.
	FromEpoch uint16
}

// Kept is a replica that continues in a new epoch under its id.
type Kept struct{ Seat, Replica uint64 }

// Keeps reports whether the replica of a seat continues with its copy.
func (b *Beginning) Keeps(seat uint64) bool {
	return slices.ContainsFunc(b.Kept, func(k Kept) bool { return k.Seat == seat })
}

// Promote is [View.Succeed] for a realm group that begins again on the core servers of a site.
func (v *View) Promote(now int64, p Promote) (*View, map[string][]byte, error) {
	site, number := v.SiteNamed(p.Site), p.Promotions.Number()
	switch {
	case site == nil:
		return nil, nil, fmt.Errorf("the realm has no site %q", p.Site)
	case !p.Promotions.Covers(v.Promotions) || number == v.Promotions.Number() || number != p.Promotions[site.Index] || int(number%2) == site.Index:
		return nil, nil, fmt.Errorf("the promotions %v are no promotion of site %s after %v", p.Promotions, p.Site, v.Promotions)
	case number <= v.left:
		return nil, nil, fmt.Errorf("the former core servers of a site may have taken the number %d for a promotion", number)
	case number > MaxPromotion:
		return nil, nil, fmt.Errorf("the realm has used all %d numbers for promotions; restore a backup into a new realm", MaxPromotion)
	}
	m, err := v.machine()
	if err != nil {
		return nil, nil, err
	}
	seconds := leapSeconds(now)
	for _, last := range m.counters() {
		*last = inRangeOf(number, max(*last+skippedIDs, seconds*idsPerSecond))
	}
	m.meta.Promotions = p.Promotions[:]
	m.meta.Revision = inRangeOf(number, max(m.meta.GetRevision()+skippedRevisions, seconds))
	m.addRevision(Revision{Number: m.meta.GetRevision(), Stamp: now, File: "perdure site promote " + p.Site, Document: v.History[len(v.History)-1].Document})
	for _, page := range m.clusters {
		c := v.ClusterByID(page.GetId())
		switch b, begins := p.Eras[c.ID]; {
		case !c.HasSites():
			leapCluster(page)
		case begins:
			if err := m.beginEra(page, c, &p, &b); err != nil {
				return nil, nil, fmt.Errorf("cluster %s: %w", c.Name, err)
			}
			page.BornSync = false
		case c.Active != p.Site || c.Switching || c.Beginning != nil:
			return nil, nil, fmt.Errorf("cluster %s cannot continue in site %s without a new epoch", c.Name, p.Site)
		default:
			leapReplicas(page, promotedReplicas/2)
		}
		m.put(clusterKey(page.GetId()), page)
	}
	return m.promoteCore(site)
}

// inRangeOf returns the first value from least on with which a range of a promotion begins.
func inRangeOf(number, least uint64) uint64 {
	n := least/promotedCycle*promotedCycle + number*promotedIDs
	if n < least {
		n += promotedCycle
	}
	return n
}

// promoteCore gives the realm the core servers of a site at once, and returns the results of [View.Promote].
func (m *Machine) promoteCore(site *SiteView) (*View, map[string][]byte, error) {
	for _, name := range site.Core {
		s := m.server(name) // one that has never run must not prevent the promotion
		m.put(serverKey(s.GetId()), s)
	}
	if why := m.checkCore(site.Core); why != "" {
		return nil, nil, fmt.Errorf("the core servers of site %s: %s", site.Name, why)
	}
	m.moveCore(site.Core)
	m.meta.CoreChanging, m.meta.CoreLeaving = false, nil
	m.putCore()
	return m.View(), m.pages, nil
}

// beginEra gives a cluster the epoch and the seats with which it continues in a promoted site. c is the cluster before.
func (m *Machine) beginEra(page *statepb.CatalogCluster, c *ClusterView, p *Promote, b *Beginning) error {
	if err := b.check(c, p.Site); err != nil {
		return err
	}
	numbers := p.Promotions.Number() - page.GetPromoted()
	epoch := uint64(page.GetEpoch()) + numbers*promotedEpochs
	page.LastReplica += numbers * promotedReplicas
	if epoch > math.MaxUint16 || page.GetLastReplica()+uint64(len(page.GetReplicas())) > MaxReplica {
		return fmt.Errorf("it has no epochs or replica ids left; restore a backup into a new realm")
	}
	if c.Active != p.Site {
		page.EpochBase = min(page.GetEpochBase()+asideEpochs, math.MaxUint16)
	}
	page.Active, page.Promoted, page.Epoch = m.siteNumber(p.Site), p.Promotions.Number(), uint32(epoch)
	page.Switching, page.Resizing, page.LosslessSeats = false, 0, nil
	if p.Release {
		m.countRelease(page)
	}
	defined := m.names().clusters[c.Name]
	if b.Source == 0 {
		page.Suspended = page.GetSuspended() && page.GetStateHash() == b.StateHash
		page.Beginning, page.Leaving, page.StateHash = nil, nil, b.StateHash
		m.seatAll(page, defined)
		for _, r := range page.GetReplicas() { // the group begins without the services that have not pledged
			absent := func(s ServiceView) bool { return s.Name == r.GetService() && !slices.Contains(b.Fresh, s.ReplicaID) }
			if len(b.Fresh) > 0 && slices.ContainsFunc(c.In(p.Site), absent) {
				page.Claims = append(page.Claims, &statepb.CatalogClaimed{Replica: r.GetId(), Tag: nobody})
			}
		}
		return nil
	}
	page.Leaving = slices.DeleteFunc(page.GetLeaving(), func(l *statepb.CatalogLeaving) bool { return !b.Keeps(l.GetId()) })
	if len(page.GetLeaving()) > 0 {
		page.Resizing = m.meta.GetRevision()
	}
	page.Beginning = &statepb.CatalogBeginning{
		Source: b.Source, Last: b.Last, Term: b.Term, Lossless: b.Lossless, Informed: b.Informed, FromEpoch: uint32(c.Epoch),
	}
	if c.Beginning != nil {
		page.Beginning.FromEpoch = uint32(c.Beginning.FromEpoch)
	}
	for _, k := range b.Kept {
		page.Beginning.Kept = append(page.Beginning.Kept, &statepb.CatalogKept{Seat: k.Seat, Replica: k.Replica})
	}
	m.seatEra(page, defined, b)
	return nil
}

// seatEra gives new seats to the services that cannot continue in theirs.
func (m *Machine) seatEra(page *statepb.CatalogCluster, defined *realm.Cluster, b *Beginning) {
	for _, r := range page.GetReplicas() {
		old, votes := r.GetId(), m.votes(page, service(defined, r.GetService()))
		switch {
		case b.Keeps(old):
			continue
		case votes && !slices.Contains(b.Fresh, old):
			page.Beginning.Absent = append(page.Beginning.Absent, old)
			continue
		}
		page.Claims = slices.DeleteFunc(page.GetClaims(), func(c *statepb.CatalogClaimed) bool { return c.GetReplica() == old })
		if r.Id = newSeat(page, !votes); votes {
			page.Beginning.Fresh = append(page.Beginning.Fresh, r.GetId())
		}
	}
}

// check returns an error unless all seats of b vote or stand by in a site.
func (b *Beginning) check(c *ClusterView, site string) error {
	if b.Source == 0 && len(b.Kept) > 0 || b.Source != 0 && !b.Keeps(b.Source) {
		return fmt.Errorf("its source %d is not among the replicas that it keeps", b.Source)
	}
	there := Seats(c.In(site))
	for _, k := range b.Kept {
		leaves := slices.ContainsFunc(c.Leaving, func(s ServiceView) bool { return s.ReplicaID == k.Seat && s.Site == site })
		if !leaves && !slices.Contains(there, k.Seat) {
			return fmt.Errorf("seat %d is not in site %s", k.Seat, site)
		}
	}
	for _, seat := range b.Fresh {
		if b.Keeps(seat) || !slices.Contains(there, seat) {
			return fmt.Errorf("seat %d cannot begin empty in site %s", seat, site)
		}
	}
	return nil
}

func beginningOf(p *statepb.CatalogBeginning) *Beginning {
	b := &Beginning{
		Source: p.GetSource(), Last: p.GetLast(), Term: p.GetTerm(), Lossless: p.GetLossless(), Informed: p.GetInformed(),
		Fresh: p.GetFresh(), FromEpoch: uint16(p.GetFromEpoch()),
	}
	for _, k := range p.GetKept() {
		b.Kept = append(b.Kept, Kept{k.GetSeat(), k.GetReplica()})
	}
	return b
}
