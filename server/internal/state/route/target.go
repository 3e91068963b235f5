package route

import (
	"context"
	"errors"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Target is where a client's request goes: the endpoint, and the service on this
// server that leads its store's cluster.
type Target struct {
	Endpoint *catalog.EndpointView
	Cluster  *catalog.ClusterView
	Store    *catalog.StoreView
	Service  *hosted.Member
	Source   string // the store from which a link brings messages, or empty
	finder   *Finder
	call     bool // see whileFit
}

// TargetOf returns the target for a service of a cluster. It has neither endpoint nor store.
func (fd *Finder) TargetOf(c *catalog.ClusterView, h *hosted.Member) *Target {
	return &Target{Cluster: c, Service: h, finder: fd}
}

// Do runs f on the loop of the service's group. It returns an error instead if the target's store is
// in another part now, or is not here yet.
func (t *Target) Do(ctx context.Context, f func(*service.Core)) error {
	return t.DoAt(ctx, func(svc *service.Core, _ cluster.Now) { f(svc) })
}

// DoAt is Do for a function that needs the time of the turn.
func (t *Target) DoAt(ctx context.Context, f func(*service.Core, cluster.Now)) error {
	ctx, stop := t.whileFit(ctx)
	defer stop()
	var absent *fault.Fault
	err := t.Service.Group.Do(ctx, func(now cluster.Now) {
		if absent = t.absent(t.Service.Core); absent == nil {
			f(t.Service.Core, now)
		}
	})
	if err == nil && absent != nil {
		return absent
	}
	return err
}

// absent compares what the view says of the target's store with what the log says, in a turn of the
// group. It returns nil if the store is here, and also if the definition has deleted it.
func (t *Target) absent(svc *service.Core) *fault.Fault {
	if t.Store == nil {
		return nil
	}
	st, ok := svc.Store(t.Store.ID)
	switch {
	case ok && st.Sealed() == 0:
		return nil
	case ok:
	case svc.Revision() < t.Store.CreatedRevision && svc.Suspended():
		return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "store %s does not exist yet: %s", t.Store.Name, fault.SuspendedText(t.Cluster.Name))
	case svc.Revision() < t.Store.CreatedRevision:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet; try again", t.Cluster.Name, t.Store.Name)
	case svc.Revision() > t.finder.Realm.View().Revision:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has revision %v of the realm, and this server has not heard of it; ask another server",
			t.Cluster.Name, usertext.Revision(svc.Revision()))
	default:
		if _, now := t.finder.Realm.View().StoreNamed(t.Store.Name); now == nil || now.MovedFrom == 0 {
			return nil
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s has moved away from %s; connect again", t.Store.Name, t.Cluster.Name)
}

// Propose replicates a rare command and returns its result. It returns an error if the
// result is not OK.
func (t *Target) Propose(ctx context.Context, command []byte) (store.Result, error) {
	if f := t.Held(); f != nil {
		return store.Result{}, f
	}
	r, err := submit.One[store.Result](ctx, t.Service.Group, command)
	if err != nil {
		return r, err
	}
	if r.Code != store.OK {
		return r, fault.OfResult(r)
	}
	return r, nil
}

// A server may lead a group, or know a realm, only in its own opinion: it was frozen, or a link is
// broken. So it asks a majority before it reports what a log has, and before it refuses for good.

// Confirm waits until a majority has confirmed that the target's service has everything that its
// cluster had confirmed before the call.
func (t *Target) Confirm(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, submit.ConfirmTimeout)
	defer cancel()
	err := t.Service.Group.ConfirmTogether(waiting)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		if f := t.Held(); f != nil {
			return f
		}
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s leads cluster %s, but hears no majority of its services; try again", t.finder.Process.Name, t.Cluster.Name)
	}
	return err
}

// stillLeadsTimeout bounds the wait for a majority before a heartbeat. The stream sends nothing else meanwhile.
const stillLeadsTimeout = time.Second

// StillLeads reports whether the target's service leads, and a majority has confirmed that within some time, or
// confirms it now.
func (t *Target) StillLeads(ctx context.Context, within time.Duration) bool {
	g := t.Service.Group
	if !g.Confirmed(within) {
		ctx, cancel := context.WithTimeout(ctx, stillLeadsTimeout)
		defer cancel()
		if g.ConfirmTogether(ctx) != nil {
			return false
		}
	}
	return g.Leads()
}

// AwaitQuiet waits until all deliveries are settled or taken back.
func (t *Target) AwaitQuiet(ctx context.Context) (recalled uint64, err error) {
	type outcome struct {
		recalled uint64
		err      error
	}
	done := make(chan outcome, 1)
	if err := t.Do(ctx, func(svc *service.Core) {
		svc.AwaitQuiet(func(recalled uint64, err error) { done <- outcome{recalled: recalled, err: err} })
	}); err != nil {
		return 0, err
	}
	select {
	case o := <-done:
		if errors.Is(o.err, service.ErrResumed) {
			return 0, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "cluster %s was resumed before all its deliveries were settled or taken back; it is not suspended", t.Cluster.Name)
		}
		return o.recalled, o.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	case <-t.Service.Group.Done():
		return 0, cluster.ErrStopped
	}
}

// ReachLevel raises the level of the cluster that t leads, unless it has the level. what names the
// thing that needs it. It fails if the realm does not have the level.
func (t *Target) ReachLevel(ctx context.Context, level store.Level, what string) error {
	if level <= cluster.MinimumLevel && t.Service.Risen() {
		return nil
	}
	var have store.Level
	if err := t.Service.Group.Do(ctx, func(cluster.Now) { have = t.Service.Core.Level() }); err != nil || have >= level {
		return err
	}
	if f := t.finder.Realm.RefusesLevel(ctx, uint32(level), what); f != nil {
		return f
	}
	s, err := t.Service.Group.Status(ctx)
	if err != nil {
		return err
	}
	command := store.AppendRaise(nil, level)
	if s.Ahead > cluster.MostTimeError {
		command = store.AppendRaiseAhead(nil, level)
	}
	r, err := t.Propose(ctx, command)
	if err == nil && r.Last < uint64(level) {
		t.finder.Process.NoteRaised(t.Cluster.Name, uint32(level), what)
	}
	return err
}

// HasSafeDefaults reports whether the durables that programs create in the store get the defaults of level 5. A queue of AMQP follows its protocol.
func (t *Target) HasSafeDefaults() bool {
	return !t.isVirtual() && t.finder.Realm.View().Level >= catalog.LevelSafe
}

// isVirtual reports whether the store belongs to a virtual host.
func (t *Target) isVirtual() bool {
	return storename.MayBeVirtual(t.Store.Name) && t.finder.Realm.View().Realm.VirtualStores()[t.Store.Name] != nil
}

// StoredMatcher returns the text that a durable of the store keeps for a program's matcher. present is the one that it replaces, or "".
func (t *Target) StoredMatcher(m *message.Matcher, present string) string {
	if t.HasSafeDefaults() {
		return m.Stored(present)
	}
	return m.String()
}

// Noconfirm reports whether publishers to the store get no confirmations.
func (t *Target) Noconfirm() bool { return t.Store.PublisherMode == realm.NoConfirm }

// Prefetch returns how many unacknowledged messages a subscriber of the durable may hold. A dynamic
// durable has what its template says now. The state keeps what the template said at first.
func (t *Target) Prefetch(d store.Durable) uint32 {
	if d.Dynamic() {
		defined := realm.Store{Templates: t.Store.Templates}
		if template, ok := defined.Template(d.Template()); ok {
			return uint32(template.Prefetch)
		}
	}
	return d.Prefetch()
}
