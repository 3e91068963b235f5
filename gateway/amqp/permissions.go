package amqp

import (
	"cmp"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
)

// A user has permissions on a whole virtual host, or patterns for the names of its queues and exchanges. The servers below the gateway know no such names.
//
// So connection.judge decides before each method, with the newest definition. The invariant: a method runs only if the user has its permission on the whole
// virtual host, or if patterns cover each name that it uses. For example, queue.bind needs create-durables, or write on the queue and read on the exchange.
// The servers accept the calls of a user with patterns only from the clients that a connection has dialled: see connection.judged.

// use is a right that a method needs on a queue or an exchange.
type use struct {
	right realm.Right
	name  string
}

func configuring(name string) use { return use{realm.ToConfigure, name} }
func writing(name string) use     { return use{realm.ToWrite, name} }
func reading(name string) use     { return use{realm.ToRead, name} }

// judge returns why the user may not carry out a method, or nil. It records nothing.
func (c *connection) judge(whole realm.Permission, uses ...use) error {
	who, security := c.user(), c.gateway.server.Definition().Security
	if !security.HasPatterns(who.Subject, c.vhost.Name) {
		return c.gateway.server.Permit(who, whole, c.vhost.Messages)
	}
	for _, u := range uses {
		name := cmp.Or(u.name, amqpview.DefaultExchange)
		if !security.AllowsName(who.Subject, c.vhost.Name, u.right, name) && c.gateway.server.Permit(who, whole, c.vhost.Messages) != nil {
			return c.gateway.server.Deniedf("the %v pattern of user %q does not match %q", u.right, who.Name, name)
		}
	}
	return nil
}

// permit is judge for a method of the client. It also checks the login, and records a refusal.
func (c *connection) permit(whole realm.Permission, method wire.ID, object string, uses ...use) error {
	return c.deny(method, object, c.judge(whole, uses...))
}

// permitOn is permit for the endpoint for which a name stands. No pattern counts there.
func (c *connection) permitOn(endpoint string, p realm.Permission, method wire.ID, object string) error {
	return c.deny(method, object, c.gateway.server.Permit(c.user(), p, endpoint))
}

// deny returns the answer to a method that the user may not carry out. denied may be nil. It does not wait for tick to notice an expired token.
func (c *connection) deny(method wire.ID, object string, denied error) error {
	if err := c.gateway.server.Still(c.user()); err != nil {
		return c.revokeAccess(err)
	}
	if denied == nil {
		return nil
	}
	c.record(method, object, denied)
	return wire.Errorf(wire.AccessRefused, "access to '%s' in vhost '%s' refused: %v", object, c.vhost.Name, denied)
}

// judgeExchanges returns how many of the first publishes the user may send to their exchanges, and why not the next one.
func (c *connection) judgeExchanges(run []*publish) (int, error) {
	for i, p := range run {
		if p.native || i > 0 && p.Exchange == run[i-1].Exchange {
			continue
		}
		if err := c.judge(realm.MayPublish, writing(p.Exchange)); err != nil {
			return i, err
		}
	}
	return len(run), nil
}

// judgeForwarding returns why the user may not create a queue or an exchange whose argument names the exchange to which its messages go on, or nil.
func (c *connection) judgeForwarding(whole realm.Permission, name string, to wire.Value) error {
	if to.Kind == 0 {
		return nil
	}
	exchange, _ := to.Text()
	return cmp.Or(c.judge(realm.MayCreateDurables, reading(name)), c.judge(whole, writing(exchange)))
}

// judged returns the user for the clients that the connection dials.
func (c *connection) judged(address string) access.Principal {
	who := c.user().Shared(address)
	who.JudgedIn = c.vhost.Name
	return who
}

// mayUse returns why the user has no permission at all on the virtual host, or nil.
func (c *connection) mayUse() (err error) {
	for _, p := range [...]realm.Permission{realm.MayCreateDurables, realm.MaySubscribe, realm.MayPublish} {
		err = c.judge(p)
		if err == nil {
			break
		}
	}
	return err
}

// permitted returns why the user may no longer use the virtual host, or the queue of one of its consumers, or nil.
func (c *connection) permitted() error {
	err := cmp.Or(c.gateway.server.Still(c.user()), c.mayUse())
	if err == nil && c.gateway.server.Definition().Security.HasPatterns(c.user().Subject, c.vhost.Name) { // otherwise the leader ends the subscriptions
		err = c.judge(realm.MaySubscribe, c.consumed()...)
	}
	if err == nil {
		return nil
	}
	return c.revokeAccess(err)
}

// consumed returns the uses of the running consumers.
func (c *connection) consumed() (uses []use) {
	for _, ch := range c.allChannels() {
		ch.mu.Lock()
		for _, k := range ch.mu.consumers {
			if !strings.HasPrefix(k.queue, topology.NativePrefix) && !strings.HasPrefix(k.queue, replyTo+".") {
				uses = append(uses, reading(k.queue))
			}
		}
		ch.mu.Unlock()
	}
	return uses
}

func (c *connection) revokeAccess(err error) error {
	c.gateway.server.Record(c.user(), wire.ConnectionClose.String(), c.vhost.Messages, err)
	ended := wire.Errorf(wire.ConnectionForced, "access to vhost '%s' has ended: %v", c.vhost.Name, err)
	c.logRefusal(0, ended.Error())
	return ended
}
