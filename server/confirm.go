package server

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A server may lead a group, or know a realm, only in its own opinion: it was frozen, or a link is
// broken. So it asks a majority before it reports what a log has, and before it refuses for good.

// confirm waits until a majority has confirmed that the target's service has everything that its
// cluster had confirmed before the call.
func (t *target) confirm(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, confirmPatience)
	defer cancel()
	err := t.hosted.group.ConfirmTogether(waiting)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s leads cluster %s, but hears no majority of its services; try again", t.server.config.Name, t.cluster.Name)
	}
	return err
}

// confirm waits until this server's view has everything that the realm had confirmed before the call.
// It returns an error if no majority of the core servers confirms that.
func (n *realmNode) confirm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, confirmPatience)
	defer cancel()
	if g := n.group(); g != nil && g.Leads() && g.ConfirmTogether(ctx) == nil {
		return nil
	}
	// The link to the leader may be the broken one, so all core servers are asked.
	places := n.places()
	answers := make(chan error, len(places)+1)
	n.server.spawn(func() { answers <- n.confirmHere(ctx) })
	for _, c := range places {
		n.server.spawn(func() { answers <- n.confirmAt(ctx, c) })
	}
	earlier := false // a core server runs a release that does not know the question
	for range len(places) + 1 {
		err := <-answers
		if err == nil {
			return nil
		}
		earlier = earlier || isRefusal(err)
	}
	if earlier {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s reaches no majority of the core servers, so it cannot tell whether it knows the newest definition; see perdure status", n.server.config.Name)
}

// confirmHere is confirm by this server's own replica of the realm group.
func (n *realmNode) confirmHere(ctx context.Context) error {
	g := n.group()
	if g == nil {
		return errNoRealmLeader
	}
	return g.ConfirmTogether(ctx)
}

// confirmAt is confirm by the replica of another server.
func (n *realmNode) confirmAt(ctx context.Context, c CoreServer) error {
	var have []byte
	if v := n.view(); v != nil {
		have = viewSum(v.Encode())
	}
	body, err := confirmCall.askAt(ctx, n.server, c.Addr, have)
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
func (n *realmNode) onConfirm(ctx context.Context, have []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, confirmPatience)
	defer cancel()
	if n.confirmHere(ctx) != nil || n.view() == nil {
		return nil, nil
	}
	if encoded := n.view().Encode(); string(viewSum(encoded)) != string(have) {
		return encoded, nil
	}
	return have, nil
}

// viewFor returns the view with which a call begins. For the calls of byView it is confirmed first. Clusters
// work while the realm has no majority, so these calls then begin with the newest view that there is.
func (s *Server) viewFor(ctx context.Context, method string) *catalog.View {
	if is(method, byView) && s.forming() == nil {
		if err := s.realm.confirm(ctx); err != nil {
			s.logger.Debug("a call begins with a view that is not confirmed", "method", method, "err", err)
		}
	}
	return s.realm.view()
}

// unlessOutdated returns the error of a request that began with the view v. An error that says that
// the realm lacks something is final, so it stands only if v has the newest definition. Otherwise the
// client gets an error after which it tries again.
func (s *Server) unlessOutdated(ctx context.Context, v *catalog.View, err error) error {
	f := (*fault.Fault)(nil)
	if v == nil || !errors.As(err, &f) {
		return err
	}
	switch f.Reason {
	case perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, perdurepb.Reason_REASON_NO_SUCH_STORE, perdurepb.Reason_REASON_NO_SUCH_CLUSTER:
	default:
		return err
	}
	if why := s.realm.confirm(ctx); why != nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s; but %s", f.Text, fault.Of(why).Text)
	}
	if now := s.realm.view(); now.Revision > v.Revision {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s has just heard of revision %d of the realm; try again", s.config.Name, now.Revision)
	}
	return err
}

// knowsParts returns an error if the log of the part that t leads has heard of a later revision of the
// realm than this server. The cluster may have other parts in it, and a store may be on its way.
func (t *target) knowsParts(ctx context.Context) error {
	var heard uint64
	err := t.do(ctx, func(svc *service.Service) {
		heard = svc.Revision()
		svc.Stores(func(st store.Store) bool {
			heard = max(heard, st.Sealed())
			return true
		})
	})
	if err != nil || t.server.realm.view().Revision >= heard {
		return err
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has heard of revision %d of the realm, and its leader, server %s, has not; check its connections to the core servers", t.cluster.Name, heard, t.server.config.Name)
}
