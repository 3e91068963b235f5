package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/harness"
)

// doorPatience is the least time that an actor waits for a door before it takes another one. The door may still do what it has begun.
const doorPatience = 6 * time.Second

// visit is a connection to the AMQP door of one server, with one channel.
type visit struct {
	*amqp.Channel
	conn     *amqp.Connection
	server   *harness.Node
	closed   chan *amqp.Error
	ctx      context.Context
	hangUp   context.CancelFunc // closes the socket, which ends all calls
	watchdog *time.Timer
	patience time.Duration
}

// visit connects to a door. The visit ends with ctx, or when it has not been renewed for its patience.
func (r *run) visit(ctx context.Context, n *harness.Node, patience time.Duration, dial func(context.Context, string) (net.Conn, error)) (*visit, error) {
	lost := r.hazards.shunned.Load()
	if lost != nil && slices.Contains(lost.servers, n) {
		return nil, fmt.Errorf("connect to the door of %s: %w", n.Name, net.ErrClosed)
	}
	v := &visit{server: n, patience: patience, closed: make(chan *amqp.Error, 1)}
	v.ctx, v.hangUp = context.WithCancel(ctx)
	v.watchdog = time.AfterFunc(patience, v.hangUp)
	url, config := n.AMQPURL(), amqp.Config{Dial: func(_, address string) (net.Conn, error) {
		c, err := dial(v.ctx, address)
		if err == nil {
			context.AfterFunc(v.ctx, func() { _ = c.Close() }) // it may be closed already
		}
		return c, err
	}}
	if r.secure {
		secret := r.doorSecret(n.Name)
		if user, other := ctx.Value(doorUser{}).(string); other {
			secret = r.security.tokenOf(user, time.Hour)
		}
		url, config.TLSClientConfig = fmt.Sprintf("amqps://app:%s@%s/", secret, n.AMQP), r.security.config.Clone()
	}
	var err error
	if v.conn, err = amqp.DialConfig(url, config); err == nil {
		v.Channel, err = v.conn.Channel()
	}
	if err != nil {
		v.hangUp()
		return nil, fmt.Errorf("connect to the door of %s: %w", n.Name, err)
	}
	v.NotifyClose(v.closed)
	v.renew()
	return v, nil
}

// undisturbed lets a client that no fault disturbs work at a door.
func (r *run) undisturbed(ctx context.Context, n *harness.Node, work func(*visit) error) error {
	v, err := r.visit(ctx, n, r.patience, func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	if err != nil {
		return err
	}
	return v.leave(work(v))
}

func (v *visit) renew() { v.watchdog.Reset(v.patience) }

// leave closes the connection in order. It adds to err why the door has closed the channel, if it has.
func (v *visit) leave(err error) error {
	defer v.hangUp()
	if err == nil {
		_ = v.conn.Close() // the ledgers know the outcomes
		return nil
	}
	select {
	case why := <-v.closed:
		if why != nil && !errors.Is(err, why) {
			err = errors.Join(why, err)
		}
	default:
	}
	return fmt.Errorf("at the door of %s: %w", v.server.Name, err)
}

// atDoors returns an actor whose lives go from door to door. Each second or third door is in the other site.
func atDoors(act func(*life, *visit) error) func(*life) error { return atDoorsAs("", act) }

// doorUser is the key under which the context of a visit names a user other than app.
type doorUser struct{}

// atDoorsAs is atDoors for a user of a secured realm. The empty name stands for app.
func atDoorsAs(user string, act func(*life, *visit) error) func(*life) error {
	at := -1
	return func(l *life) error {
		ctx := l.ctx
		if user != "" {
			ctx = context.WithValue(ctx, doorUser{}, user)
		}
		if at < 0 {
			at = l.rng.IntN(len(l.fleet.Nodes))
		}
		at = (at + 3) % len(l.fleet.Nodes)
		v, err := l.visit(ctx, l.fleet.Nodes[at], l.stretch(doorPatience+time.Duration(l.rng.Int64N(int64(doorPatience)))), l.wire.dial)
		if err == nil {
			err = v.leave(act(l, v))
		}
		if err == nil || unexcused(err) {
			return err
		}
		if l.ctx.Err() == nil {
			l.note("%s gets: %s", l.name, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		return nil
	}
}

// unexcused reports whether no fault explains an error. No fault makes a lasting queue vanish, or a door break the protocol.
func unexcused(err error) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Server && (strings.Contains(e.Reason, "delivery tag") || e.Code == amqp.NotFound && !strings.Contains(e.Reason, temporaryName) ||
		slices.Contains([]int{amqp.ResourceLocked, amqp.FrameError, amqp.SyntaxError, amqp.CommandInvalid, amqp.UnexpectedFrame, amqp.NotImplemented}, e.Code))
}

// post is a message for an exchange.
type post struct{ exchange, key, body string }

func (v *visit) send(p post) (*amqp.DeferredConfirmation, error) {
	return v.PublishWithDeferredConfirm(p.exchange, p.key, false, false, amqp.Publishing{Body: []byte(p.body), DeliveryMode: amqp.Persistent})
}

// confirm publishes messages on a channel with confirms, and calls confirmed for each basic.ack. After a basic.nack the outcome is unknown.
func (v *visit) confirm(confirmed func(post), posts ...post) (err error) {
	var answers []*amqp.DeferredConfirmation
	for _, p := range posts {
		var answer *amqp.DeferredConfirmation
		if answer, err = v.send(p); err != nil {
			break
		}
		answers = append(answers, answer)
	}
	for i, answer := range answers {
		if stored, _ := answer.WaitContext(v.ctx); stored {
			confirmed(posts[i])
			v.renew()
		} else if err == nil {
			err = fmt.Errorf("%q is not confirmed", posts[i].body)
		}
	}
	return err
}

// consume handles up to n deliveries of a queue.
func (v *visit) consume(queue string, prefetch, n int, handle func(amqp.Delivery) error) error {
	if err := v.Qos(prefetch, 0, false); err != nil {
		return err
	}
	deliveries, err := v.Consume(queue, "", false, false, false, false, nil)
	for ; err == nil && n > 0; n-- {
		d, ok := <-deliveries
		if !ok {
			return fmt.Errorf("the consumer of %s has ended", queue)
		}
		v.renew()
		err = handle(d)
	}
	return err
}
