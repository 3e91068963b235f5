package disaster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/queuename"
)

// Brokers are Machines whose servers speak AMQP. Their drills also check that a recovery only adds.
type Brokers interface {
	// Declare declares a durable queue, and binds it to amq.fanout if fanned is set. With limit 0, the queue has no limit.
	Declare(server, queue string, limit int, fanned bool) error
	// Publish waits for the confirmation. An empty queue stands for amq.fanout.
	Publish(ctx context.Context, server, queue, body string, ttl time.Duration) error
}

// The queues are in the cluster main. Both all and latest get each event, and latest drops its head. Messages in brief expire soon.
const (
	queueStore                        = "amqp"
	queueAll, queueLatest, queueBrief = "all", "latest", "brief"
	latestLimit, briefTTL             = 3, 8 * time.Second
)

// queues is the ledger of the queues in one disaster.
type queues struct {
	Brokers          // nil: the drill has no queues
	events  []string // confirmed; fewer than latestLimit
	taken   []string // the events that have left latest
	newer   []string // they fill latest after the promotion
	briefs  uint64   // how many messages brief had ever got before the recovery
}

// declareQueues also waits until the door works.
func (d *drill) declareQueues() (server string) {
	server = d.active.services[0]
	for _, queue := range []string{queueAll, queueLatest, queueBrief} {
		d.await("queue "+queue+" is declared", d.running(), func(context.Context, *client.Client) error {
			return d.queues.Declare(server, queue, map[string]int{queueLatest: latestLimit}[queue], queue != queueBrief)
		})
	}
	return server
}

func (d *drill) enqueue(server, queue, body string, ttl time.Duration) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), patience)
	defer cancel()
	if err := d.queues.Publish(ctx, server, queue, body, ttl); err != nil {
		d.t.Fatalf("publish %s with AMQP: %v", body, err)
	}
}

func (d *drill) publishToQueues() {
	if q := &d.queues; q.Brokers != nil {
		server, event := d.declareQueues(), fmt.Sprint("event-", len(d.confirmed[orders])+1000)
		d.enqueue(server, "", event, time.Hour)
		d.enqueue(server, queueBrief, "old", briefTTL)
		q.events = append(q.events, event)
	}
}

// onQueue repeats try with the durable of a queue, until it succeeds.
func (d *drill) onQueue(queue, what string, try func(context.Context, *client.Client, client.DurableInfo) error) {
	d.t.Helper()
	d.await("queue "+queue+" "+what, d.running(), func(ctx context.Context, c *client.Client) error {
		for info, err := range c.Admin().Durables(ctx, queueStore, queuename.Durable(queue, "")) {
			if err != nil {
				return err
			}
			return try(ctx, c, info)
		}
		return client.ErrNoSuchDurable
	})
}

// take empties a queue, and returns its messages.
func (d *drill) take(queue string) (bodies []string) {
	d.onQueue(queue, "is read", func(ctx context.Context, c *client.Client, info client.DurableInfo) error {
		bodies = nil
		for m, err := range c.Browse(ctx, queueStore, client.OfDurable(info.Name)) {
			if err != nil {
				return err
			}
			bodies = append(bodies, string(m.Body()))
		}
		return nil
	})
	d.onQueue(queue, "is purged", func(ctx context.Context, c *client.Client, info client.DurableInfo) error {
		return failure(admin.New(c).PurgeDurable(ctx, queueStore, info.Name, 0))
	})
	return bodies
}

// fillQueues fills latest in the promoted site. It also gives brief a message that outlives all lost ones.
func (d *drill) fillQueues() {
	q := &d.queues
	if q.Brokers == nil {
		return
	}
	server := d.declareQueues()
	d.enqueue(server, queueBrief, "new", briefTTL)
	q.taken = d.take(queueLatest)
	for i := range latestLimit {
		q.newer = append(q.newer, fmt.Sprint("newer-", i))
		d.enqueue(server, queueLatest, q.newer[i], time.Hour)
	}
}

// recoverQueues takes the way back twice: while latest is full, and when it has room. lost says that the old site has set main aside.
func (d *drill) recoverQueues(lost bool) {
	q := &d.queues
	if q.Brokers == nil {
		return
	}
	d.onQueue(queueBrief, "is empty", func(_ context.Context, _ *client.Client, info client.DurableInfo) error {
		q.briefs = info.Matched
		if info.Pending > 0 {
			return fmt.Errorf("it has %d messages", info.Pending)
		}
		return nil
	})
	wayBack := func(full bool) {
		d.await("the way back of the queues has ended", d.running(), func(ctx context.Context, c *client.Client) (err error) {
			if lost {
				err = d.machines.WayBack(ctx, admin.New(c), "main", []string{queueStore})
			}
			if err != nil && full && strings.Contains(err.Error(), "has refused") {
				return nil
			}
			return err
		})
	}
	want := func(what string, got, want []string) {
		if !slices.Equal(got, want) {
			d.t.Errorf("%s has got %q, want %q", what, got, want)
		}
	}
	wayBack(true)
	want("the full queue", d.take(queueLatest), q.newer)
	want("the queue beside the full one", d.take(queueAll), q.events)
	wayBack(false)
	want("the queue that has room again", append(q.taken, d.take(queueLatest)...), q.events)
	want("in the second run, the other queue", d.take(queueAll), nil)
	d.onQueue(queueBrief, "is counted", func(_ context.Context, _ *client.Client, info client.DurableInfo) error {
		if info.Matched != q.briefs {
			d.t.Errorf("the way back has revived %d expired messages", info.Matched-q.briefs)
		}
		return nil
	})
	*q = queues{Brokers: q.Brokers}
}
