package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

// A client is known to a server by the streams that it has open there. Each server lists and ends
// those of its own.

const (
	// clientsAtOnce bounds the clients in an answer of ListClients, and streamsAtOnce the streams of
	// each.
	clientsAtOnce = 5000
	streamsAtOnce = 100
	// longestBar bounds for how long a client is kept out.
	longestBar = 24 * time.Hour
)

// mostBarred bounds how many clients are kept out at a time.
const mostBarred = 1000

// clientSelf is what a client says of itself. Clients of earlier versions do not always say the process.
type clientSelf struct {
	name    string
	process uint64
}

// selfOf returns the clientSelf in the first request of a stream. It is empty for calls that are
// not about messages.
func selfOf(request any) clientSelf {
	switch m := request.(type) {
	case *perdurepb.PublishRequest:
		return clientSelf{m.GetOpen().GetName(), m.GetOpen().GetProcess()}
	case *perdurepb.SubscribeRequest:
		return clientSelf{m.GetOpen().GetName(), m.GetOpen().GetProcess()}
	case *perdurepb.JoinRequest:
		return clientSelf{m.GetClient(), m.GetProcess()}
	case *perdurepb.BrowseRequest:
		return clientSelf{m.GetName(), m.GetProcess()}
	}
	return clientSelf{}
}

// keys are what an operator can call the client.
func (i clientSelf) keys() (keys []string) {
	if i.name != "" {
		keys = append(keys, i.name)
	}
	if i.process != 0 {
		keys = append(keys, fmt.Sprintf("%016x", i.process))
	}
	return keys
}

// barred are the clients that may not return yet. The zero value has none.
type barred struct {
	mu    sync.Mutex
	until map[string]time.Time // by name or process, as the operator gave it
}

// add keeps a client out for some time; 0 lets it return.
func (b *barred) add(client string, d time.Duration) *fault.Fault {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	for c, until := range b.until {
		if c == client || !now.Before(until) {
			delete(b.until, c)
		}
	}
	switch {
	case d == 0:
		return nil
	case len(b.until) >= mostBarred:
		return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "%d clients are kept out already, and no server remembers more", len(b.until))
	case b.until == nil:
		b.until = map[string]time.Time{}
	}
	b.until[client] = now.Add(d)
	return nil
}

// refuses returns the error for a client that may not return yet, or nil.
func (b *barred) refuses(i clientSelf) *fault.Fault {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.until) == 0 {
		return nil
	}
	for _, client := range i.keys() {
		if until := b.until[client]; time.Now().Before(until) {
			return fault.Newf(perdurepb.Reason_REASON_DISCONNECTED, "an operator has disconnected client %q until %s", client, until.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// DisconnectClient implements perdurepb.AdminServer.
func (s *Server) DisconnectClient(ctx context.Context, m *perdurepb.DisconnectClientRequest) (*perdurepb.DisconnectClientResponse, error) {
	out := time.Duration(min(m.GetRefuseMs(), uint64(2*longestBar/time.Millisecond))) * time.Millisecond
	switch {
	case m.GetClient() == "":
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "name a client")
	case out > longestBar:
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a client can be kept out for %v at most; take its permissions away instead", longestBar)
	}
	n, f := s.disconnect(m.GetClient(), out)
	if f != nil {
		return nil, f
	}
	s.logger.Info("an operator disconnects a client", "client", m.GetClient(), "streams", n, "refuse", out)
	if n > 0 {
		s.events.Add(eventlog.ClientEnded, "", "an operator disconnected client %s%s", m.GetClient(), s.by(ctx))
	}
	return &perdurepb.DisconnectClientResponse{Streams: n}, nil
}

// disconnect ends the streams of a client, and keeps it out for some time. It returns the number of streams.
func (s *Server) disconnect(client string, out time.Duration) (streams uint64, _ *fault.Fault) {
	if f := s.barred.add(client, out); f != nil {
		return 0, f
	}
	why := fault.Newf(perdurepb.Reason_REASON_DISCONNECTED, "an operator has disconnected client %q", client)
	s.guarded.endEach(func(c *caller) *fault.Fault {
		if !slices.Contains(selfOf(c.stream.first.Load()).keys(), client) {
			return nil
		}
		streams++
		c.mu.Lock()
		defer c.mu.Unlock()
		c.denied = why
		return why
	})
	return streams, nil
}

// clientStream is a stream that a client has open on this server.
type clientStream struct {
	who    access.Principal
	self   clientSelf
	since  time.Time
	first  any // request; nil if none has arrived
	detail any // see describeStream
}

// openStreams returns the open streams, the oldest first.
func (s *Server) openStreams() (list []clientStream) {
	s.guarded.mu.Lock()
	calls := slices.Collect(maps.Keys(s.guarded.calls))
	s.guarded.mu.Unlock()
	for _, c := range calls {
		first := c.stream.first.Load()
		list = append(list, clientStream{c.principal(), selfOf(first), c.since, first, c.detail.Load()})
	}
	slices.SortFunc(list, func(a, b clientStream) int { return a.since.Compare(b.since) })
	return list
}

// describeStream keeps what a handler says of its stream, for openStreams.
func describeStream(ctx context.Context, detail any) {
	if c := callerIn(ctx); c != nil {
		c.detail.Store(detail)
	}
}

// clientKey tells clients apart.
type clientKey struct {
	clientSelf
	user, address string // the address only if the process is not known
}

// ListClients implements perdurepb.AdminServer.
func (s *Server) ListClients(ctx context.Context, _ *perdurepb.ListClientsRequest) (*perdurepb.ListClientsResponse, error) {
	r := &perdurepb.ListClientsResponse{Server: s.config.Name}
	streams := s.openStreams()
	unacked := unackedBy(ctx, streams)
	clients := map[clientKey]*perdurepb.ClientInfo{}
	for i, c := range streams {
		what := s.streamOf(c)
		if what == nil {
			continue // it has not opened, or is not about messages
		}
		who := c.who
		key := clientKey{clientSelf: c.self, user: who.Name}
		if key.process == 0 {
			key.address = who.Address
		}
		p := clients[key]
		if p == nil {
			p = &perdurepb.ClientInfo{Process: key.process, Name: key.name, User: key.user, Address: who.Address, Since: c.since.UTC().Format(time.RFC3339)}
			clients[key] = p
			if len(r.Clients) == clientsAtOnce {
				r.More++
				continue
			}
			r.Clients = append(r.Clients, p)
		}
		what.Unacked = unacked[i]
		p.Streams = addStream(p.Streams, what)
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
func (s *Server) streamOf(c clientStream) *perdurepb.ClientStream {
	out := &perdurepb.ClientStream{}
	switch m := c.first.(type) {
	case *perdurepb.PublishRequest:
		out.What, out.Endpoint = "publish", m.GetOpen().GetEndpoint()
	case *perdurepb.SubscribeRequest:
		p, open := c.detail.(subscriber)
		if !open {
			return nil
		}
		out.What, out.Endpoint, out.Durable = "subscribe", m.GetOpen().GetEndpoint(), p.durable
	case *perdurepb.JoinRequest:
		if out.What, out.Endpoint = "group", m.GetEndpoint(); m.GetLock() {
			out.What = "lock"
		}
	case *perdurepb.BrowseRequest:
		out.What, out.Endpoint, out.Durable = "browse", m.GetEndpoint(), m.GetDurable()
	default:
		return nil
	}
	if v := s.realm.view(); v != nil {
		out.Store = v.Endpoints[out.Endpoint].Store
	}
	return out
}

// unackedBy returns how many messages each stream holds. It takes one turn of each group.
func unackedBy(ctx context.Context, streams []clientStream) []uint64 {
	byGroup := map[*hosted][]int{}
	for i, c := range streams {
		if p, open := c.detail.(subscriber); open {
			byGroup[p.service] = append(byGroup[p.service], i)
		}
	}
	held := make([]uint64, len(streams))
	for h, list := range byGroup {
		found := make([]uint64, len(list))
		if h.group.Do(ctx, func(cluster.Now) {
			for i, at := range list {
				found[i] = h.service.Held(streams[at].detail.(subscriber).id)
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
