package realmnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// A promotion is a round of Paxos among the servers of a site. A pledge is the answer to its prepare.
// The first pages of the next realm group are its value.

// Pledge binds this server to a promotion, and stops its replicas. It then calls describe, and no
// replica starts before that has returned. It returns an error if this server knows a later promotion.
func (n *Node) Pledge(pledge datadir.Pledge, describe func()) error {
	n.hearing.Lock()
	defer n.hearing.Unlock()
	p, number := n.promised(), pledge.Promotions.Number()
	taken := p.Pledge != pledge && p.Pledge.Promotions.Number() >= number || promotionsOf(n.View()).Number() >= number
	if taken || !pledge.Promotions.Covers(p.Heard) {
		return fmt.Errorf("server %s knows another promotion with the number %d", n.Process.Name, p.Heard.Number())
	}
	if err := n.promise(func(p *datadir.Promised) { p.Heard, p.Conflict, p.Pledge = pledge.Promotions, false, pledge }); err != nil {
		return err
	}
	n.logger.Warn("this server has stopped its replicas for the promotion of its site", "promotion", number)
	describe()
	return nil
}

// GroupEpoch returns the newest epoch of the realm group that this server knows.
func (n *Node) GroupEpoch() uint16 {
	epoch := epochOfReplica(n.replica())
	if v := n.View(); v != nil {
		epoch = max(epoch, v.Position.Epoch)
	}
	return epoch
}

// Precedes reports whether the promotion of a site, given by its index, must continue b rather than a. After a conflict,
// the site continues its own history.
func Precedes(a, b *catalog.View, site int) bool {
	if a.Promotions.Conflicts(b.Promotions) {
		return a.Promotions[site] < b.Promotions[site]
	}
	return older(a, b)
}

// installation tells a core server of a promoted site to begin the next realm group.
type installation struct {
	Pledge datadir.Pledge `json:"pledge"`
	Start  epochStart     `json:"start"`
	View   []byte         `json:"view"`
}

// Install begins the realm group of a promoted site on those of its core servers that have pledged. next and pages
// are the results of catalog.View.Promote. after is the greatest GroupEpoch of these servers. Install returns an error unless
// a majority has begun.
func (n *Node) Install(ctx context.Context, pledge datadir.Pledge, next *catalog.View, pages map[string][]byte, after uint16, pledged []string) error {
	// The low byte tells this promotion from those of which no server here has heard.
	start := epochStart{Realm: next.RealmID, Promotions: next.Promotions, Epoch: (after>>8+1)<<8 | uint16(next.Promotions.Number()&0xff), Index: 1, Term: 1}
	for _, key := range slices.Sorted(maps.Keys(pages)) {
		start.Pages = append(start.Pages, page{[]byte(key), pages[key]})
	}
	for _, c := range next.Core {
		start.Seats = append(start.Seats, seat{c.Name, c.Seat})
	}
	m := installation{pledge, start, next.WithPosition(catalog.Position{Epoch: start.Epoch, Index: start.Index}).Encode()}
	asked := slices.DeleteFunc(slices.Clone(next.Core), func(c catalog.CoreServer) bool { return !slices.Contains(pledged, c.Name) })
	var errs []error
	for c, err := range peers.Gather(slices.Values(asked), func(c catalog.CoreServer) (failed, _ error) {
		_, failed = installCall.Ask(ctx, n.Peers, c.Server, m)
		return failed, nil
	}) {
		if err != nil {
			errs = append(errs, fmt.Errorf("server %s: %w", c.Name, err))
		}
	}
	if begun := len(asked) - len(errs); 2*begun <= len(next.Core) {
		return fmt.Errorf("only %d of %d core servers have begun the realm group: %w", begun, len(next.Core), errors.Join(errs...))
	}
	return nil
}

// onInstall answers Install. Repeating the call does nothing.
func (n *Node) onInstall(ctx context.Context, m installation) (peers.None, error) {
	if err := n.Colleague(ctx); err != nil {
		return peers.None{}, err
	}
	v, err := catalog.DecodeView(m.View)
	if err != nil {
		return peers.None{}, err
	}
	n.epochs.Lock()
	defer n.epochs.Unlock()
	n.hearing.Lock()
	defer n.hearing.Unlock()
	p := n.promised()
	if p.Pledge != m.Pledge || p.Heard != m.Pledge.Promotions {
		return peers.None{}, fmt.Errorf("server %s knows another promotion with the number %d", n.Process.Name, p.Heard.Number())
	}
	if p.Group != p.Heard { // otherwise the group has given it a replica meanwhile
		// A copy that is half made would outlive a promoter that gives up.
		if err := n.beginEpoch(context.WithoutCancel(ctx), &m.Start); err != nil {
			return peers.None{}, err
		}
	}
	n.vouch()
	return peers.None{}, n.enter(v)
}

// ownGroup records that this server's replica of the realm group is of the history of the promotions that it has heard.
// hearing is held.
func (n *Node) ownGroup() error {
	return n.promise(func(p *datadir.Promised) { p.Group = p.Heard })
}

// dropSuperseded deletes this server's replica of the realm group if a promotion has ended that group.
func (n *Node) dropSuperseded() error {
	n.epochs.Lock()
	defer n.epochs.Unlock()
	if n.promised().Group == promotionsOf(n.View()) || n.halted() {
		return nil
	}
	return n.dropReplica()
}

// Colleague returns an error unless the call of ctx comes from a server that this realm knows.
func (n *Node) Colleague(ctx context.Context) error {
	from, remote := peers.Caller(ctx)
	if realm := n.ID(); remote && (!from.Known || from.Realm != realm || realm == [16]byte{}) {
		return fmt.Errorf("server %s does not know a server %.64q in its realm", n.Process.Name, from.Name)
	}
	return nil
}
