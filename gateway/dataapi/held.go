package dataapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server/meter"
)

// This file tells the server's meter what a request does, and what it holds.

// unknownStore stands for the store of a request that names none that the server knows. No store has this name.
const unknownStore = "_"

// kind returns the places among which a request of the route begins. A receive needs a waiting place only if it waits.
func (r *route) kind() meter.Kind {
	switch r.name {
	case "receive", "settle":
		return meter.Settles
	case "request", "requestTo":
		return meter.Asks
	case "watchKeys":
		return meter.Watches
	}
	return meter.Works
}

// enter gives the request a place, in the shares of its user and its store.
func (c *call) enter(k meter.Kind) error {
	err := c.held.Enter(c.r.Context(), k, meter.Party{User: c.who.Name, Store: c.store}, c.end)
	if err == nil {
		c.kind = k
	}
	return err
}

// findStore sets the store of an endpoint.
func (c *call) findStore(endpoint string) {
	c.goal = endpoint
	if c.store = unknownStore; endpoint != "" {
		if s := c.api.host.Store(endpoint); s != nil {
			c.store = s.Name
		}
	}
}

// enterFirst gives the request its first place.
func (c *call) enterFirst() error {
	if subject := c.name("subject"); subject != "" {
		c.findStore(c.api.host.EndpointOf(subject))
	} else {
		c.findStore(c.endpoint)
	}
	if c.route.kind() == meter.Asks && c.r.Header["Idempotency-Key"] != nil { // it has a stream of its own, like a watch
		return c.enter(meter.Watches)
	}
	err := c.enter(c.route.kind())
	if err != nil && c.route.name == "receive" && c.enter(meter.Polls) == nil { // many workers may begin at the same moment
		return nil
	}
	return err
}

// enterAgain moves the request to the place that its parameters call for, and gives it a client.
func (c *call) enterAgain() (err error) {
	if posts := httpjson.Value[[]post](c.Params, "publish"); len(posts) > 0 {
		c.findStore(posts[0].endpoint)
		if err := c.enter(c.kind); err != nil {
			return err
		}
	}
	if c.route.name == "receive" && httpjson.ValueOr(c.Params, "wait", defaultWait) > 0 {
		if c.noWait = c.enter(meter.Polls); c.noWait == nil {
			if c.noWait = c.connect(meter.Polls); c.noWait == nil {
				return nil
			}
		}
		if err := c.enter(meter.Settles); err != nil {
			return err
		}
	}
	return c.connect(c.kind)
}

// connect gives the request a shared client.
func (c *call) connect(k meter.Kind) (err error) {
	c.usage = usage{k, c.store, k == meter.Watches || c.route.name == "browse"}
	c.client, err = c.api.clients.get(*c.who, c.timeout(), c.usage)
	return err
}

// errNoRoom says that data which a handler has fetched does not fit. The handler drops it, and runs again when c.wanted has room.
var errNoRoom = errors.New("the answer has no room")

// hold counts n more bytes until the end of the request.
func (c *call) hold(n int64) error {
	if c.needs += max(n, 0); !c.fetching {
		return c.held.Hold(c.r.Context(), c.needs)
	}
	if !c.fits(0) {
		return errNoRoom
	}
	return nil
}

// fits reports whether the request has room for n more bytes, or gets it at once.
func (c *call) fits(n int64) bool {
	c.wanted = c.needs + n
	return c.wanted <= c.held.Held() || c.held.Fits(c.wanted+holdAhead) || c.held.Fits(c.wanted)
}

// fetch serves a request that only reads. It takes room before it fetches a page. If the answer needs more and must wait
// for that, fetch drops it meanwhile.
func (c *call) fetch(ctx context.Context) (any, error) {
	base := c.needs
	if c.fetching, c.wanted = true, base; c.route.name != "getKey" {
		c.wanted += httpjson.MaxPage
	}
	for {
		if err := c.held.Hold(ctx, c.wanted); err != nil {
			return nil, err
		}
		answer, err := c.route.serve(ctx, c)
		if err == nil {
			err = c.hold(sizeOf(answer))
		}
		if c.needs = base; !errors.Is(err, errNoRoom) {
			return answer, err
		}
	}
}

// get reads the key of the path. The store leaves out a large value until the request has room for it.
func (c *call) get(ctx context.Context, m *client.Map) (client.Entry, error) {
	for most := max(smallValue, int(c.wanted-c.needs)/3); ; {
		e, err := m.Get(ctx, c.name("key"), append(c.readOptions(), client.OmitAbove(most))...)
		if err != nil || e.Omitted() == 0 {
			return e, err
		}
		most = e.Omitted() + e.Omitted()/8 // it may grow a little meanwhile
		if err := c.held.Hold(ctx, c.needs+3*int64(most)); err != nil {
			return e, err
		}
	}
}

// sizeOf returns about how much memory an answer takes while it is encoded.
func sizeOf(answer any) (n int64) {
	switch a := answer.(type) {
	case entry:
		return sizeOfMessage(&a.Message)
	case entries:
		for i := range a.Entries {
			n += sizeOfMessage(&a.Entries[i].Message)
		}
	case *httpjson.Browsed:
		for _, m := range a.Messages {
			n += 3 * int64(len(m))
		}
	}
	return n
}

// sizeOfMessage counts the message, the encoder's buffer and the answer.
func sizeOfMessage(m *httpjson.Message) int64 {
	n := len(m.Key) + len(m.Fields) + len(m.Headers) + len(m.BodyBase64)/3*4
	if m.Body != nil {
		n += httpjson.EncodedSize(*m.Body)
	}
	return 3 * int64(n)
}

// publishesAnywhere reports whether the route publishes at endpoints that its path does not name.
func (c *call) publishesAnywhere() bool { return c.route.needs == nil && c.r.Method == http.MethodPost }
