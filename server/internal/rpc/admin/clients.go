package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// A client is known to a server by the streams that it has open there. Each server lists and ends
// those of its own. One stream for takes may serve many programs, so the leader lists its workers instead.

const (
	// clientsAtOnce bounds the clients in an answer of ListClients, and streamsAtOnce the streams of
	// each.
	clientsAtOnce = 5000
	streamsAtOnce = 100
	// longestBar bounds for how long a client is kept out.
	longestBar = 24 * time.Hour
)

// DisconnectClient implements perdurepb.AdminServer.
func (adm *Admin) DisconnectClient(ctx context.Context, m *perdurepb.DisconnectClientRequest) (*perdurepb.DisconnectClientResponse, error) {
	out := time.Duration(min(m.GetRefuseMs(), uint64(2*longestBar/time.Millisecond))) * time.Millisecond
	switch {
	case m.GetClient() == "":
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "name a client")
	case out > longestBar:
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a client can be kept out for %v at most; take its permissions away instead", longestBar)
	}
	n, f := adm.Guard.Disconnect(m.GetClient(), out)
	if f != nil {
		return nil, f
	}
	adm.Process.Logger.Info("an operator disconnects a client", "client", m.GetClient(), "streams", n, "refuse", out)
	if n > 0 {
		adm.Process.Events.Add(eventlog.ClientEnded, "", "an operator disconnected client %s%s", m.GetClient(), guard.By(ctx))
	}
	return &perdurepb.DisconnectClientResponse{Streams: n}, nil
}

// clientKey tells clients apart.
type clientKey struct {
	guard.Client
	user, address string // the address only if the process is not known
}

// ListClients implements perdurepb.AdminServer.
func (adm *Admin) ListClients(ctx context.Context, _ *perdurepb.ListClientsRequest) (*perdurepb.ListClientsResponse, error) {
	r := &perdurepb.ListClientsResponse{Server: adm.Process.Name}
	streams := adm.Guard.Streams()
	unacked := unackedBy(ctx, streams)
	clients := map[clientKey]*perdurepb.ClientInfo{}
	add := func(c *perdurepb.ClientInfo, what *perdurepb.ClientStream) {
		key := clientKey{Client: guard.Client{Name: c.Name, Process: c.Process}, user: c.User}
		if key.Process == 0 {
			key.address = c.Address
		}
		if known := clients[key]; known != nil {
			c, known.Since = known, min(known.Since, c.Since)
		} else if clients[key] = c; len(r.Clients) < clientsAtOnce {
			r.Clients = append(r.Clients, c)
		} else {
			r.More++
		}
		c.Streams = addStream(c.Streams, what)
	}
	for i, c := range streams {
		if what := adm.streamOf(c); what != nil { // otherwise it has not opened, or is not about messages
			what.Unacked = unacked[i]
			since := wallText(c.Since.UnixNano())
			add(&perdurepb.ClientInfo{Process: c.Self.Process, Name: c.Self.Name, User: c.Who.Name, Address: c.Who.Address, Since: since}, what)
		}
	}
	workers, more := adm.workers(ctx)
	r.More += more
	for _, w := range workers {
		add(&perdurepb.ClientInfo{Process: w.ID, Name: w.Name, User: w.User, Address: w.Address, Since: wallText(w.Since), Gateway: w.Gateway},
			&perdurepb.ClientStream{
				What: "take", Endpoint: w.Endpoint, Store: w.store, Durable: w.durable, Unacked: w.Held,
				State: w.State, LastCall: wallText(w.Called), Leases: w.Leases,
			})
	}
	slices.SortStableFunc(r.Clients, func(a, b *perdurepb.ClientInfo) int { return cmp.Compare(a.Name, b.Name) })
	return r, nil
}

// addStream adds a stream to a list, which has equal ones only once.
func addStream(list []*perdurepb.ClientStream, one *perdurepb.ClientStream) []*perdurepb.ClientStream {
	i := slices.IndexFunc(list, func(o *perdurepb.ClientStream) bool {
		return o.What == one.What && o.Endpoint == one.Endpoint && o.Durable == one.Durable
	})
	switch {
	case i >= 0:
		list[i].Count, list[i].Unacked = list[i].Count+1, list[i].Unacked+one.Unacked
		return list
	case len(list) == streamsAtOnce:
		return list
	}
	one.Count = 1
	return append(list, one)
}

// streamOf describes a stream, or returns nil.
func (adm *Admin) streamOf(c guard.Stream) *perdurepb.ClientStream {
	out := &perdurepb.ClientStream{}
	switch m := c.First.(type) {
	case *perdurepb.PublishRequest:
		out.What, out.Endpoint = "publish", m.GetOpen().GetEndpoint()
	case *perdurepb.SubscribeRequest:
		p, open := c.Detail.(hosted.Subscriber)
		if !open {
			return nil
		}
		out.What, out.Endpoint, out.Durable = "subscribe", m.GetOpen().GetEndpoint(), p.Durable
	case *perdurepb.JoinRequest:
		if out.What, out.Endpoint = "group", m.GetEndpoint(); m.GetLock() {
			out.What = "lock"
		}
	case *perdurepb.BrowseRequest:
		out.What, out.Endpoint, out.Durable = "browse", m.GetEndpoint(), m.GetDurable()
	default:
		return nil
	}
	if v := adm.Realm.View(); v != nil {
		out.Store = v.Endpoints[out.Endpoint].Store
	}
	return out
}

// unackedBy returns how many messages each stream holds. It takes one turn of each group.
func unackedBy(ctx context.Context, streams []guard.Stream) []uint64 {
	byGroup := map[*hosted.Member][]int{}
	for i, c := range streams {
		if p, open := c.Detail.(hosted.Subscriber); open {
			byGroup[p.Service] = append(byGroup[p.Service], i)
		}
	}
	held := make([]uint64, len(streams))
	for h, list := range byGroup {
		found := make([]uint64, len(list))
		if h.Group.Do(ctx, func(cluster.Now) {
			for i, at := range list {
				found[i] = h.Core.Held(streams[at].Detail.(hosted.Subscriber).ID)
			}
		}) != nil {
			continue // the group has stopped, or ctx has ended and found is still being written
		}
		for i, at := range list {
			held[at] = found[i]
		}
	}
	return held
}
