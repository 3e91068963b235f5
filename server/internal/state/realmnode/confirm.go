package realmnode

import (
	"context"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
)

// Confirm waits until this server's view has everything that the realm had confirmed before the call.
// It returns an error if no majority of the core servers confirms that.
func (n *Node) Confirm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, submit.ConfirmTimeout)
	defer cancel()
	began := &confirmation{time.Now().UnixNano(), promotionsOf(n.View())}
	if g := n.Group(); g != nil && g.Leads() && g.ConfirmTogether(ctx) == nil {
		n.confirmed.Store(began)
		return nil
	}
	// The link to the leader may be the broken one, so all core servers are asked.
	places := n.places()
	answers := make(chan error, len(places)+1)
	n.Process.Spawn(func() { answers <- n.confirmHere(ctx) })
	for _, c := range places {
		n.Process.Spawn(func() { answers <- n.confirmAt(ctx, c) })
	}
	for range len(places) + 1 {
		if <-answers == nil {
			n.confirmed.Store(began)
			return nil
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s reaches no majority of the core servers, so it cannot tell whether it knows the newest definition; see perdure status", n.Process.Name)
}

// confirmation is the beginning of a Confirm that has succeeded.
type confirmation struct {
	at         int64
	promotions catalog.Promotions // of the view
}

// Informed returns a time, in ns since 1970, up to which the view has all changes of the realm. It returns 0 if the
// realm has not confirmed the view since this server started, or since the last promotion.
func (n *Node) Informed() int64 {
	if c := n.confirmed.Load(); c != nil && c.promotions == promotionsOf(n.View()) {
		return c.at
	}
	return 0
}

// stayInformed keeps Informed recent while a cluster has standby: sync. A promotion must know of each release.
func (n *Node) stayInformed(ctx context.Context) {
	for ctx.Err() == nil {
		v, changed := n.Watch()
		var again <-chan time.Time
		if v != nil && v.SiteOf(n.Process.Name) != nil &&
			slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool { return c.Standby == realm.StandbySync }) {
			_ = n.Confirm(ctx) // after a failure, Informed keeps its earlier time
			again = time.After(lookEvery)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// confirmHere is confirm by this server's own replica of the realm group.
func (n *Node) confirmHere(ctx context.Context) error {
	g := n.Group()
	if g == nil {
		return errNoRealmLeader
	}
	return g.ConfirmTogether(ctx)
}

// confirmAt is confirm by the replica of another server.
func (n *Node) confirmAt(ctx context.Context, c CoreServer) error {
	var have []byte
	if v := n.View(); v != nil {
		have = v.Sum()
	}
	body, err := confirmCall.AskAt(ctx, n.Peers, c.Addr, have)
	switch {
	case err != nil:
		return err
	case len(body) == 0:
		return errNoRealmLeader
	case string(body) == string(have):
		return nil
	}
	v, err := catalog.DecodeView(body)
	if err == nil {
		n.advance(v) // if it refuses, this server has a newer view already
	}
	return err
}

// onConfirm answers confirmAt: with nothing if no majority confirms the view, with the checksum if
// the caller has the view, and otherwise with the view.
func (n *Node) onConfirm(ctx context.Context, have []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, submit.ConfirmTimeout)
	defer cancel()
	if n.confirmHere(ctx) != nil || n.View() == nil {
		return nil, nil
	}
	if v := n.View(); string(v.Sum()) != string(have) {
		return v.Encode(), nil
	}
	return have, nil
}
