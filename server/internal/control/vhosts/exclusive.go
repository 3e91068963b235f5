package vhosts

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// An exclusive queue belongs to its connection, and often has the replies to that program. Only the AMQP gateway knows connections.
// But a permission on a virtual host also counts over HTTP and in the Go client, where it would reach every message of the store.
//
// The invariant: outside of AMQP, a user reads or changes only queues that are not exclusive, unless it administers the cluster.
// For example, shop may receive from the queue orders over HTTP. It may not browse the whole store, or create a durable that gets all messages.
// Nor may it read waiting dead letters and delayed messages, which may be on their way to an exclusive queue.

// lookUpFunc describes the durable with a name, or returns nil.
type lookUpFunc func(ctx context.Context, name string) (*durableInfo, error)

// permitUse returns why the client may not read, change or create a durable. An empty name stands for the whole store.
func (c queueCall) permitUse(ctx context.Context, name string, lookUp lookUpFunc) error {
	if guard.CallerOf(ctx).JudgedIn == c.name || c.finder.Realm.View().Realm.Security == nil {
		return nil
	}
	var d *durableInfo
	var err error
	if name != "" {
		d, err = lookUp(ctx, name)
	}
	isQueue := d != nil && d.listed()
	if isQueue && d.queue.Owner == (topology.Owner{}) {
		return nil
	}
	denied := guard.RequireAdministrator(ctx, c.messages)
	switch {
	case denied == nil || fault.Of(denied).Reason != perdurepb.Reason_REASON_PERMISSION_DENIED:
		return denied
	case err != nil:
		return err
	case isQueue:
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
			"queue %q of virtual host %s is exclusive, so only its connection and those who administer the cluster use it", d.queue.Name, c.name)
	case d == nil && name != "":
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE,
			"virtual host %s has no queue %q; declare it over AMQP, because a durable of your own needs the permission administer there", c.name, name)
	}
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
		"store %s also has the messages of exclusive queues, so this needs the permission administer on its cluster; or name one queue", c.messages)
}

// permitOpening is permitUse for a request that creates its durable if that is missing.
func (c queueCall) permitOpening(ctx context.Context, m *perdurepb.SubscribeOpen) error {
	return c.permitUse(ctx, m.GetDurable(), func(ctx context.Context, name string) (*durableInfo, error) {
		d, err := c.lookUp(ctx, name)
		if d != nil && d.durable != name { // with a matcher, the plain name of a queue stands for a new durable
			return &durableInfo{}, err
		}
		m.MustExist = m.GetMustExist() || d != nil && d.listed() // the queue may be deleted before the handler looks
		return d, err
	})
}
