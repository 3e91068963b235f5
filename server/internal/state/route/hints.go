package route

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// Leader returns the address at which the leader of a cluster accepts clients. It
// returns nil if no replica on this server knows the leader.
func (fd *Finder) Leader(c *catalog.ClusterView) *perdurepb.Leader {
	v := fd.Realm.View()
	for _, h := range fd.Services.Of(c.ID) {
		if !h.Running() || fd.Process.Fitness.Hangs(c.ID) {
			continue
		}
		if id, _ := h.Group.Leader(); id != 0 {
			if srv, ok := v.ServerByID(id); ok && srv.Client != "" {
				return &perdurepb.Leader{Server: srv.Name, Address: srv.Client, Region: srv.Region}
			}
		}
	}
	return nil
}

// NotLeader returns the error that names the leader of the cluster, if this server knows it. A server
// without a service of the cluster names a server that has one, because the client may know no other.
func (t *Target) NotLeader() *fault.Fault {
	leader := t.finder.Leader(t.Cluster)
	if leader == nil {
		if why := t.finder.Realm.Held(t.finder.Realm.View(), t.Cluster); why != "" {
			return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s takes no part in cluster %s: %s", t.finder.Process.Name, t.Cluster.Name, why)
		}
		for _, h := range t.finder.Services.Of(t.Cluster.ID) {
			if errors.Is(h.Err, cluster.ErrMayHaveForgotten) {
				return fault.Newf(perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN, "service %s of cluster %s takes no part, and server %s knows no leader; it %s; ask another server",
					h.Name, t.Cluster.Name, t.finder.Process.Name, hosted.Unready(h))
			}
		}
		if other := t.finder.elsewhere(t.Cluster); other != nil {
			f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s hosts no service of cluster %s", t.finder.Process.Name, t.Cluster.Name)
			f.Leader = other
			return f
		}
		if v := t.finder.Process.Fitness.Of(t.Cluster.ID); v != nil {
			return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has no leader that server %s knows of; try again, or another server: %s",
				t.Cluster.Name, t.finder.Process.Name, v.Why)
		}
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has no leader that server %s knows of; try again, or another server", t.Cluster.Name, t.finder.Process.Name)
	}
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s does not lead cluster %s; %s does", t.finder.Process.Name, t.Cluster.Name, leader.Server)
	f.Leader = leader
	return f
}

// elsewhere returns another server with a service of a cluster, which therefore knows the leader. It returns nil if this
// server has a service itself. It draws one of the servers that are up, because the service of one may be lost or cut off.
func (fd *Finder) elsewhere(c *catalog.ClusterView) *perdurepb.Leader {
	if len(fd.Services.Of(c.ID)) > 0 {
		return nil
	}
	return fd.anotherServer(c)
}

// anotherServer is elsewhere, also for a server that has a service.
func (fd *Finder) anotherServer(c *catalog.ClusterView) *perdurepb.Leader {
	up := map[uint64]bool{}
	for _, p := range fd.Peers.Transport.Peers() {
		up[p.Server] = p.Up
	}
	var all, answering []*perdurepb.Leader
	v := fd.Realm.View()
	for _, svc := range c.Services {
		if srv, ok := v.ServerByID(svc.ServerID); ok && srv.Client != "" && srv.Name != fd.Process.Name {
			other := &perdurepb.Leader{Server: srv.Name, Address: srv.Client, Region: srv.Region}
			if all = append(all, other); up[svc.ServerID] {
				answering = append(answering, other)
			}
		}
	}
	if len(answering) > 0 {
		all = answering
	}
	if len(all) == 0 {
		return nil
	}
	return all[rand.N(len(all))]
}

// When a stream ends because this server does not lead, the server waits this long for
// the next leader and names it: otherwise the client would have to ask every server.
// After a handover there certainly is a next leader.
const (
	hintTimeout     = 250 * time.Millisecond
	handOverTimeout = time.Second
)

// Fault gives an error its reason. It adds a leader hint if the client should go to the leader.
func (t *Target) Fault(err error) *fault.Fault {
	f := fault.Of(t.NameLost(err))
	switch f.Reason {
	case perdurepb.Reason_REASON_NOT_LEADER, perdurepb.Reason_REASON_OUTCOME_UNKNOWN, perdurepb.Reason_REASON_STOPPING:
		if f.Leader == nil {
			copied := *f
			copied.Leader = t.finder.NextLeader(t.Cluster)
			return &copied
		}
	}
	return f
}

// NameLost is [hosted.Member.NameLost] for the store of t, or for all stores if it has none.
func (t *Target) NameLost(err error) error {
	if t.Store == nil {
		return t.Service.NameLost(err, 0)
	}
	return t.Service.NameLost(err, t.Store.ID)
}

// StreamFault is fault for the error of a stream. It logs an error that is the server's.
func (t *Target) StreamFault(err error) error {
	f := t.Fault(err)
	switch f.Reason {
	case perdurepb.Reason_REASON_INTERNAL, perdurepb.Reason_REASON_CORRUPT:
		t.finder.Process.Logger.Error("stream failed", "cluster", t.Cluster.Name, "store", t.Store.Name, "err", err)
	}
	return f
}

// StreamEnd returns what a stream that ended with err returns to gRPC. ctx is gRPC's.
func (t *Target) StreamEnd(ctx context.Context, err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	if gone := fault.ClientGone(ctx, err); gone != nil {
		return gone
	}
	return t.StreamFault(err)
}

// CallEnd returns what a call about a state returns to gRPC if it ended with err. ctx
// is gRPC's.
func (t *Target) CallEnd(ctx context.Context, err error, what string) error {
	if err == nil {
		return nil
	}
	if gone := fault.ClientGone(ctx, err); gone != nil {
		return gone
	}
	f := fault.Of(err)
	if f.Reason == perdurepb.Reason_REASON_INTERNAL || f.Reason == perdurepb.Reason_REASON_CORRUPT {
		t.finder.Process.Logger.Error(what+" failed", "cluster", t.Cluster.Name, "err", err)
	}
	return t.Fault(f)
}

// pollsAtOnce bounds the polls of all callers of NextLeader in one interval. An election may end thousands of streams, and needs the processor itself.
const pollsAtOnce = 128

// NextLeader returns the leader of a cluster if another replica leads it, or soon will. While
// the durability changes, that replica may be on this server, too.
// The replica on this server learns of the new leader within a round trip of the
// election. It sends no notification, so NextLeader polls it every few milliseconds.
func (fd *Finder) NextLeader(c *catalog.ClusterView) *perdurepb.Leader {
	if len(c.Services) < 2 && !c.HasSites() {
		return nil
	}
	patience := hintTimeout
	if fd.Process.Stopping() {
		patience = handOverTimeout
	}
	fd.polling.Add(1)
	defer fd.polling.Add(-1)
	for end := time.Now().Add(patience); ; {
		switch l := fd.Leader(c); {
		case l == nil:
		case l.Server != fd.Process.Name:
			return l
		case fd.Services.LeaderHere(c.ID) == nil:
		case fd.Process.Stopping():
			return nil // no other server has taken over, and this one is of no use to the client
		default:
			return l
		}
		if fd.Process.Hasty() || !time.Now().Before(end) {
			return nil
		}
		time.Sleep(min(submit.PollEvery*time.Duration(1+fd.polling.Load()/pollsAtOnce), hintTimeout))
	}
}
