package guard

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

// expireEvery is how often the server looks for streams whose token, certificate or old password has expired.
const expireEvery = time.Second / 2

// require returns why the client may not have what it needs. If it may, that is checked again
// as long as the stream is open.
func (c *caller) require(v *catalog.View, n need) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := cmp.Or(c.mustWait(v, n), permit(v, c.who, n)); f != nil {
		return f
	}
	c.needs = append(c.needs, n)
	// A review of a newer view may have passed before needs was complete.
	if f := c.lost(c.guard.Realm.View(), n); f != nil {
		return f
	}
	if c.relayed {
		return nil
	}
	// A client may open a stream, and send its first request only after its password was changed.
	return c.guard.Access.Still(c.who)
}

// review checks everything again that was granted. It returns what the client lost.
func (c *caller) review(v *catalog.View) *fault.Fault {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.needs) == 0 {
		return nil
	}
	if !c.relayed {
		if err := c.guard.Access.Still(c.who); err != nil {
			c.denied = fault.Of(err)
		}
	}
	for _, n := range c.needs {
		if f := c.lost(v, n); f != nil {
			c.denied = f
		}
	}
	return c.denied
}

// lost returns why the client cannot keep something that an earlier view has granted, or nil. The
// caller holds the lock.
//
// A stream stays with the store and the durable with which it began. If its endpoint stands for
// others now, the client gets the answer that a new call would get, or is told to connect again.
// Names decide, because a store that moves is the same store.
func (c *caller) lost(v *catalog.View, n need) *fault.Fault {
	again := perdurepb.Reason_REASON_NOT_LEADER
	if c.method == perdurepb.Messages_Publish_FullMethodName {
		again = perdurepb.Reason_REASON_OUTCOME_UNKNOWN // of the batches that are on their way
	}
	if c.mustWait(v, n) != nil {
		return fault.Newf(again, "%s", waitsText)
	}
	if v == nil || v.Realm == nil || n.on.Endpoint == "" {
		return permit(v, c.who, n)
	}
	was := n.on
	n.on = v.EndpointObject(was.Endpoint)
	if n.on != was && n.durable != "" && was.Store != "" {
		if _, st := v.StoreNamed(was.Store); st == nil {
			n.on = was // the stream ends by itself, and tells the client that its durable is deleted
			return granted(v.Realm.Security, c.who, n)
		}
	}
	if f := granted(v.Realm.Security, c.who, n); f != nil {
		return f
	}
	switch f := reached(v, n); {
	case n.on != was && n.on.Store == "":
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, "no endpoint %q in realm %s revision %v any more",
			was.Endpoint, v.Realm.Name, usertext.Revision(v.Revision))
	case n.on != was:
		return fault.Newf(again, "endpoint %q leads to another store now; connect again", was.Endpoint)
	case f != nil && n.chosen:
		return fault.Newf(again, "endpoint %q leads to another durable now; connect again", was.Endpoint)
	default:
		return f
	}
}

// expired returns an error if the token or certificate of the client has expired. For a relayed
// stream, the relaying server does that.
func (c *caller) expired() *fault.Fault {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.needs) > 0 && !c.relayed && !c.who.Expires.IsZero() && c.denied == nil {
		if err := c.guard.Access.Still(c.who); err != nil {
			c.denied = fault.Of(err)
		}
	}
	return c.denied
}

func (c *caller) revoked() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.denied == nil {
		return nil
	}
	return c.denied
}

// MayOn returns why the client of a call may not use an endpoint now, besides what the call itself requires.
// The endpoint must also reach the durable, unless that is empty. The guard does not check this again later.
func MayOn(ctx context.Context, p realm.Permission, endpoint, durable string) error {
	return may(ctx, func(v *catalog.View) need {
		n := needOn(v, endpoint, p)
		n.durable = durable
		return n
	})
}

// MayCreate is MayOn for a new durable.
func MayCreate(ctx context.Context, endpoint string) error {
	if c := callerIn(ctx); c != nil && c.method == perdurepb.Admin_EnsureDurable_FullMethodName {
		return may(ctx, func(v *catalog.View) need { return toDeclare(v, &perdurepb.ResolveRequest{Endpoint: endpoint}) })
	}
	return MayOn(ctx, realm.MayCreateDurables, endpoint, "")
}

// MayCoordinate is MayOn for the groups and locks of an endpoint's cluster.
func MayCoordinate(ctx context.Context, endpoint string) error {
	return may(ctx, func(v *catalog.View) need {
		return onClusterOfEndpoint(realm.MayCoordinate)(v, &perdurepb.ResolveRequest{Endpoint: endpoint})
	})
}

// MayRead reports whether the client of a call may read the messages of a durable, through some endpoint or by saving the cluster.
func MayRead(ctx context.Context, store, durable string) bool {
	c := callerIn(ctx)
	if c == nil {
		return false
	}
	v, who := c.guard.Realm.View(), c.principal()
	if permit(v, who, onStore(v, &perdurepb.PurgeRequest{Store: store})) == nil {
		return true
	}
	return slices.ContainsFunc(v.Realm.Endpoints, func(e realm.Endpoint) bool {
		if e.Store != store {
			return false
		}
		n := needOn(v, e.Name, realm.MayBrowse, realm.MaySubscribe)
		n.durable = durable
		return permit(v, who, n) == nil
	})
}

// RequireAdministrator returns why the client of a call does not administer the cluster of a store. A stream ends when its client loses that permission.
func RequireAdministrator(ctx context.Context, store string) error {
	c := callerIn(ctx)
	if c == nil {
		return errUnguarded
	}
	v := c.guard.Realm.View()
	return c.require(v, onStore(v, &perdurepb.PurgeRequest{Store: store}))
}

// may returns why the client of a call lacks something now, or nil.
func may(ctx context.Context, needs func(*catalog.View) need) error {
	c := callerIn(ctx)
	if c == nil {
		return errUnguarded
	}
	return c.guard.permits(c.principal(), needs)
}

// StillMay returns what the client of a call has lost while the call waited, or nil.
func StillMay(ctx context.Context) error {
	if c := callerIn(ctx); c != nil {
		return c.again(ctx)
	}
	return nil
}

// again checks a call against the newest view.
func (c *caller) again(ctx context.Context) error {
	f := c.review(c.guard.Realm.View())
	if who := c.principal().Method; f != nil && c.stream == nil && (who == access.Anonymous || who == access.Certificate) {
		// If the realm was open when the call began, the server has not looked at its password or token.
		if err := c.identify(ctx); err != nil {
			return err
		}
		c.mu.Lock()
		c.denied = nil
		c.mu.Unlock()
		f = c.review(c.guard.Realm.View())
	}
	if f != nil {
		return f
	}
	return nil
}

// Streams are the open streams, whose rights are checked again when the realm changes.
type openStreams struct {
	mu    sync.Mutex
	calls map[*caller]context.CancelCauseFunc
}

func (g *openStreams) add(c *caller, end context.CancelCauseFunc) (release func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.calls == nil {
		g.calls = map[*caller]context.CancelCauseFunc{}
	}
	g.calls[c] = end
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.calls, c)
	}
}

// Review ends the streams whose clients have lost their rights in a view.
func (gd *Guard) Review(v *catalog.View) {
	gd.streams.endEach(func(c *caller) *fault.Fault { return c.review(v) })
}

// endEach ends the streams for which why returns a fault.
func (g *openStreams) endEach(why func(*caller) *fault.Fault) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c, end := range g.calls {
		if f := why(c); f != nil {
			end(f)
		}
	}
}

// reviewRights checks the rights of open streams whenever they can have changed.
func (gd *Guard) reviewRights(ctx context.Context) {
	every := time.NewTicker(expireEvery)
	defer every.Stop()
	var last *realm.Realm
	var changes uint64
	ticked := gd.Now()
	for {
		v, changed := gd.Realm.Watch()
		if v != nil && (v.Realm != last || v.Changes != changes) {
			last, changes = v.Realm, v.Changes
			gd.Review(v)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-every.C:
			gd.streams.endEach((*caller).expired)
			before := ticked
			ticked = gd.Now()
			if gd.accessState().OldPasswordEnded(before, ticked) {
				gd.Review(gd.Realm.View())
			}
		}
	}
}

// LostRights reports whether the certificate of a stream's client has expired. revoked says why the guard has
// ended the stream, or is nil.
func LostRights(ctx context.Context) (expired bool, revoked error) {
	if c := callerIn(ctx); c != nil {
		return c.certificateExpired(), c.revoked()
	}
	return false, nil
}
