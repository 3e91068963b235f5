package vhosts

import (
	"cmp"
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Decide returns why a client may not make a request, or nil. For a stream, that is the first one. Decide replaces the plain name of a queue
// in the request with the name of its durable. It may wait for the cluster, and then has the errors of a handler.
func (hs *Hosts) Decide(ctx context.Context, who access.Principal, request any) error {
	if who.Method == access.Keeper {
		return hs.refuseOutdated(ctx, request)
	}
	switch m := request.(type) {
	case *perdurepb.JoinRequest:
		return hs.join(m)
	case *perdurepb.RedriveDeadLettersRequest:
		if h := hs.hostOf(m.GetEndpoint()); h != nil && m.GetEndpoint() != h.messages {
			return h.innerRefusal(m.GetEndpoint())
		}
	}
	name := storeOf(request)
	switch h := hs.hostOf(name); {
	case h == nil:
		return nil
	case name == h.topology:
		return h.onTopology(request)
	case name == h.letters:
		return h.onLetters(request)
	default:
		return queueCall{h, hs.finder}.decide(ctx, request)
	}
}

func byKeeper(ctx context.Context) bool { return guard.CallerOf(ctx).Method == access.Keeper }

// storeOf returns the store or the endpoint on which a request acts, or "".
func storeOf(request any) string {
	switch m := request.(type) {
	case *perdurepb.SubscribeRequest:
		return m.GetOpen().GetEndpoint()
	case *perdurepb.UnsubscribeRequest: // its store is only a check
		return m.GetEndpoint()
	case interface{ GetStore() string }:
		return m.GetStore()
	case interface{ GetEndpoint() string }:
		return m.GetEndpoint()
	}
	return ""
}

// join keeps other programs out of the group of gateways. As its active member, such a program would move no dead letter.
func (hs *Hosts) join(m *perdurepb.JoinRequest) error {
	h := hs.hostOf(m.GetName())
	if h == nil || m.GetName() != h.topology || m.GetLock() || m.GetObserver() || queuename.IsGatewayID(m.GetAbout()) {
		return nil
	}
	if endpoints := hs.finder.Realm.View().Endpoints; endpoints[m.GetEndpoint()].ClusterID != endpoints[h.topology].ClusterID {
		return nil
	}
	return refusal("group %s chooses the server that moves the dead letters of virtual host %s; use another name, or see its members with perdure group ls",
		h.topology, h.name)
}

// onTopology lets clients only read the topology. Transaction has the exception.
func (h *host) onTopology(request any) error {
	switch m := request.(type) {
	case *perdurepb.PurgeRequest, *perdurepb.PurgeMessagesRequest, *perdurepb.RecoverMessagesRequest:
		return h.innerRefusal(h.topology)
	case *perdurepb.RewindDurableRequest:
		return withReason(perdurepb.Reason_REASON_KIND_MISMATCH, h.innerRefusal(h.topology))
	case *perdurepb.PauseDurableRequest:
		if m.GetPaused() {
			return withReason(perdurepb.Reason_REASON_KIND_MISMATCH, h.innerRefusal(h.topology))
		}
	}
	return h.onInner(h.topology, realm.TopologyDurable, request)
}

// onLetters lets clients read the letters, purge them, and recover those that a promotion has lost.
func (h *host) onLetters(request any) error {
	switch m := request.(type) {
	case *perdurepb.SubscribeRequest, *perdurepb.TakeRequest, *perdurepb.RewindDurableRequest:
		return h.innerRefusal(h.letters)
	case *perdurepb.PauseDurableRequest:
		if m.GetPaused() {
			return refusal("a pause of store %s would stop all retries and delays of virtual host %s; pause one queue with %s",
				h.letters, h.name, command("durable pause", h.messages, "QUEUE"))
		}
	}
	return h.onInner(h.letters, realm.LettersDurable, request)
}

// onInner decides what is the same for both inner stores. durable is the only one of the store.
func (h *host) onInner(store, durable string, request any) error {
	switch m := request.(type) {
	case *perdurepb.DeleteDurableRequest, *perdurepb.DeleteIdleDurableRequest, *perdurepb.UnsubscribeRequest, *perdurepb.UnsubscribeOnceRequest,
		*perdurepb.MoveMessagesRequest, *perdurepb.ChangeDurableRequest, *perdurepb.RedriveDeadLettersRequest, *perdurepb.PurgeDeadLettersRequest:
		return h.innerRefusal(store)
	case *perdurepb.SubscribeOpen:
		if m.GetDurable() != durable && !m.GetMustExist() {
			return withReason(perdurepb.Reason_REASON_NO_TEMPLATE, h.innerRefusal(store))
		}
	}
	return nil
}

// queueCall is a call on the store of messages. That has the durables of queues, the dead-letter buffers, and the durables that other programs have created.
type queueCall struct {
	*host
	finder *route.Finder
}

func (c queueCall) decide(ctx context.Context, request any) error {
	switch m := request.(type) {
	case *perdurepb.ListDurablesRequest:
		return c.resolve(ctx, &m.Name)
	case *perdurepb.BrowseRequest:
		return c.browse(ctx, m)
	case *perdurepb.PurgeRequest:
		return c.resolve(ctx, &m.Durable)
	case *perdurepb.PurgeMessagesRequest:
		return c.resolve(ctx, &m.Durable)
	case *perdurepb.PauseDurableRequest:
		return c.use(ctx, &m.Durable)
	case *perdurepb.MoveMessagesRequest:
		return cmp.Or(c.refuseBuffer(m.GetTo()), c.refuseDelayed(m.GetDurable()), c.resolve(ctx, &m.Durable))
	case *perdurepb.TakeRequest:
		if err := c.use(ctx, &m.Durable); err != nil {
			return err
		}
		return c.permitUse(ctx, m.GetDurable(), c.lookUp)
	case *perdurepb.SubscribeRequest:
		return c.open(ctx, m.GetOpen())
	case *perdurepb.SubscribeOpen:
		return c.ensure(ctx, m)
	case *perdurepb.ChangeDurableRequest:
		if err := c.change(ctx, m); err != nil {
			return err
		}
		return c.permitUse(ctx, m.GetDurable(), c.lookUp)
	case *perdurepb.DeleteDurableRequest:
		return c.delete(ctx, m.GetDurable(), 0)
	case *perdurepb.DeleteIdleDurableRequest:
		return c.delete(ctx, m.GetDurable(), m.GetMatched()+1)
	case *perdurepb.UnsubscribeOnceRequest:
		return c.delete(ctx, m.GetDurable(), 0)
	case *perdurepb.UnsubscribeRequest:
		return c.unsubscribe(ctx, m)
	case *perdurepb.RewindDurableRequest:
		return fault.Newf(perdurepb.Reason_REASON_NO_RETENTION,
			"virtual host %s keeps no acknowledged messages, so a queue cannot be rewound; retry dead letters with %s", c.name, c.command("move", "QUEUE"))
	case *perdurepb.DeadLettersRequest, *perdurepb.RedriveDeadLettersRequest, *perdurepb.PurgeDeadLettersRequest:
		return refusal("store %s belongs to virtual host %s, whose dead letters go to queues; %s", c.messages, c.name, c.aboutLetters())
	}
	return nil
}

// mayBeQueueName reports whether a name may be that of a queue. The calls of gateways have the names of durables, and so cost nothing.
func mayBeQueueName(name string) bool {
	return name != "" && queuename.IDOf(name) == ""
}

// lookUp is host.find at the leader.
func (c queueCall) lookUp(ctx context.Context, name string) (*durableInfo, error) {
	t, err := c.finder.StoreTarget(ctx, "", c.messages)
	if err != nil {
		return nil, fault.Of(err)
	}
	return c.find(ctx, t, name)
}

// resolve replaces the plain name of a queue with that of its durable.
func (c queueCall) resolve(ctx context.Context, name *string) error {
	if !mayBeQueueName(*name) {
		return nil
	}
	d, err := c.lookUp(ctx, *name)
	if d != nil {
		*name = d.durable
	}
	return err
}

// browse is resolve at any service.
func (c queueCall) browse(ctx context.Context, m *perdurepb.BrowseRequest) error {
	lookUp := func(ctx context.Context, name string) (*durableInfo, error) {
		t, err := c.finder.ReadTarget(c.messages)
		if err == nil {
			err = c.finder.AwaitFresh(ctx, t, time.Duration(min(m.GetStaleMs(), route.MaxStaleMs))*time.Millisecond)
		}
		if err != nil {
			return nil, fault.Of(err)
		}
		return c.find(ctx, t, name)
	}
	if mayBeQueueName(m.GetDurable()) {
		d, err := lookUp(ctx, m.GetDurable())
		if err != nil {
			return err
		}
		if d != nil {
			m.Durable = d.durable
		}
	}
	return c.permitUse(ctx, m.GetDurable(), lookUp)
}

// use is resolve for a call that no dead-letter buffer accepts.
func (c queueCall) use(ctx context.Context, name *string) error {
	if err := c.refuseBuffer(*name); err != nil {
		return err
	}
	return c.resolve(ctx, name)
}

func (h *host) refuseDelayed(durable string) error {
	if b, ok := deadletter.Parse(durable); ok && b.HasDelayed() {
		return refusal("durable %s has delayed messages of virtual host %s, and the servers move them; read them with %s, or delete them with %s",
			durable, h.name, h.command("delayed browse"), h.command("delayed purge", "EXCHANGE"))
	}
	return nil
}

func (h *host) refuseBuffer(durable string) error {
	if err := h.refuseDelayed(durable); err != nil {
		return err
	}
	if b, ok := deadletter.Parse(durable); ok {
		return refusal("durable %s has the waiting dead letters of queue %q in virtual host %s, and the servers move them; read them with %s, or delete them with %s",
			durable, b.From, h.name, command("durable browse", h.messages, durable), command("durable purge", h.messages, durable))
	}
	return nil
}

// ensure is open without a subscriber. An import of waiting letters may create their dead-letter buffer as a gateway does.
func (c queueCall) ensure(ctx context.Context, m *perdurepb.SubscribeOpen) error {
	b, isBuffer := deadletter.Parse(m.GetDurable())
	if !isBuffer || m.GetMatcher() != b.Matcher() || m.GetRules() != "" || b.HasDelayed() && m.GetKind() != perdurepb.Kind_KIND_SHARED {
		return c.open(ctx, m)
	}
	return nil
}

// open decides a request that creates its durable if that is missing.
func (c queueCall) open(ctx context.Context, m *perdurepb.SubscribeOpen) error {
	if m.GetMatcher() != "" { // the client describes a durable of its own, or an import that of a new queue
		if err := c.refuseBuffer(m.GetDurable()); err != nil {
			return err
		}
		return c.permitOpening(ctx, m)
	}
	if err := c.use(ctx, &m.Durable); err != nil {
		return err
	}
	if m.GetDurable() != "" && !mayBeQueueName(m.GetDurable()) {
		m.MustExist = true // a new one would get the messages of all queues
	}
	return c.permitOpening(ctx, m)
}

// delete refuses to delete the durable of a queue. An import may finish a deletion with if-empty, and then unless is what the entry has.
func (c queueCall) delete(ctx context.Context, name string, unless uint64) error {
	d, err := c.lookUp(ctx, name)
	switch {
	case d == nil || !d.listed() && !d.awaited:
		return cmp.Or(err, c.refuseBuffer(name))
	case unless > 0 && unless == uint64(d.queue.Unless):
		return nil
	case d.queue.Gone && !d.queue.DeadLetters:
		return nil
	case d.queue.Gone:
		return refusal("queue %q of virtual host %s is deleted; a server with --listen-amqp deletes its durable when that has handed over its dead letters",
			d.queue.Name, c.name)
	}
	return refusal("durable %s is only a part of queue %q in virtual host %s; delete the queue with %s, or only its messages with %s",
		d.durable, d.queue.Name, c.name, c.command("delete", d.queue.Name), c.command("purge", d.queue.Name))
}

// unsubscribe is delete for a request that may have only the id of its durable. If it has a name, the handler deletes no durable of another one.
func (c queueCall) unsubscribe(ctx context.Context, m *perdurepb.UnsubscribeRequest) error {
	if m.GetDurable() != "" {
		return c.delete(ctx, m.GetDurable(), 0)
	}
	t, err := c.finder.StoreTarget(ctx, "", c.messages)
	if err != nil {
		return fault.Of(err)
	}
	found, err := c.describe(ctx, t, func(svc *service.Core) []store.Durable {
		if d, ok := svc.Durable(m.GetDurableId()); ok && d.Store() == t.Store.ID {
			return []store.Durable{d}
		}
		return nil
	})
	if len(found) == 0 {
		return err
	}
	return c.delete(ctx, found[0].durable, 0)
}
