package guard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

// mostBarred bounds how many clients are kept out at a time.
const mostBarred = 1000

// Client is what a client says of itself. Process is 0 if it does not say that.
type Client struct {
	Name    string
	Process uint64
}

// selfOf returns the Client in the first request of a stream. It is empty for calls that are
// not about messages.
func selfOf(request any) Client {
	switch m := request.(type) {
	case *perdurepb.PublishRequest:
		return Client{m.GetOpen().GetName(), m.GetOpen().GetProcess()}
	case *perdurepb.SubscribeRequest:
		return Client{m.GetOpen().GetName(), m.GetOpen().GetProcess()}
	case *perdurepb.TakeRequest:
		return Client{m.GetName(), m.GetProcess()}
	case *perdurepb.JoinRequest:
		return Client{m.GetClient(), m.GetProcess()}
	case *perdurepb.BrowseRequest:
		return Client{m.GetName(), m.GetProcess()}
	}
	return Client{}
}

// keys are what an operator can call the client.
func (i Client) keys() (keys []string) {
	if i.Name != "" {
		keys = append(keys, i.Name)
	}
	if i.Process != 0 {
		keys = append(keys, fmt.Sprintf("%016x", i.Process))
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
func (b *barred) refuses(i Client) *fault.Fault {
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

// attached are the connections of gateways that an operator can disconnect. The zero value has none.
type attached struct {
	mu    sync.Mutex
	names map[*func(why string)]string
}

// Attach makes Disconnect call end for the name of a gateway's connection, until the gateway calls detach. end must not block.
// Attach fails while that name is kept out.
func (gd *Guard) Attach(name string, end func(why string)) (detach func(), _ error) {
	a := &gd.attached
	a.mu.Lock()
	if a.names == nil {
		a.names = map[*func(string)]string{}
	}
	a.names[&end] = name
	a.mu.Unlock()
	detach = func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.names, &end)
	}
	if f := gd.barred.refuses(Client{Name: name}); f != nil { // Disconnect has the opposite order, so one of the two sees the other
		detach()
		return nil, f
	}
	return detach, nil
}

// named returns the functions that end the connections with a name.
func (a *attached) named(name string) (ends []func(why string)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for end, has := range a.names {
		if has == name {
			ends = append(ends, *end)
		}
	}
	return ends
}

// tellGateway tells a gateway that an operator has ended one of its streams, if err says so. The error may come from
// another server. The gateway's client would only open the stream again.
func tellGateway(ctx context.Context, err error) {
	if o := operatorOf(ctx); err != nil && o != nil && o.disconnected != nil {
		for _, detail := range status.Convert(err).Details() {
			if e, ok := detail.(*perdurepb.Error); ok && e.GetReason() == perdurepb.Reason_REASON_DISCONNECTED {
				o.disconnected(e.GetMessage())
			}
		}
	}
}

// Disconnect ends the streams of a client, and keeps it out for some time. It returns the number of streams.
// An attached connection counts as one.
func (gd *Guard) Disconnect(client string, out time.Duration) (streams uint64, _ *fault.Fault) {
	if f := gd.barred.add(client, out); f != nil {
		return 0, f
	}
	why := fault.Newf(perdurepb.Reason_REASON_DISCONNECTED, "an operator has disconnected client %q", client)
	for _, end := range gd.attached.named(client) {
		streams++
		end(why.Text)
	}
	for _, s := range gd.Streams() {
		if slices.Contains(s.Self.keys(), client) {
			streams++
			s.End(why)
		}
	}
	return streams, nil
}

// Stream is a stream that a client has open on this server.
type Stream struct {
	Method  string
	Who     access.Principal
	Self    Client
	Since   time.Time
	First   any  // request; nil if none has arrived
	Granted bool // the guard has permitted that request
	Detail  any  // see DescribeStream

	caller *caller
	end    context.CancelCauseFunc
}

// End ends the stream, and tells the client why.
func (s Stream) End(why *fault.Fault) {
	s.caller.mu.Lock()
	s.caller.denied = why
	s.caller.mu.Unlock()
	s.end(why)
}

// Revoked returns why the guard has ended the stream, or nil.
func (s Stream) Revoked() error { return s.caller.revoked() }

// Streams returns the open streams, the oldest first.
func (gd *Guard) Streams() (list []Stream) {
	gd.streams.mu.Lock()
	calls := maps.Clone(gd.streams.calls)
	gd.streams.mu.Unlock()
	for c, end := range calls {
		first := c.stream.first.Load()
		c.mu.Lock()
		list = append(list, Stream{c.method, c.who, selfOf(first), c.since, first, len(c.needs) > 0, c.detail.Load(), c, end})
		c.mu.Unlock()
	}
	slices.SortFunc(list, func(a, b Stream) int { return a.Since.Compare(b.Since) })
	return list
}

// DescribeStream keeps what a handler says of its stream, for Streams.
func DescribeStream(ctx context.Context, detail any) {
	if c := callerIn(ctx); c != nil {
		c.detail.Store(detail)
	}
}
