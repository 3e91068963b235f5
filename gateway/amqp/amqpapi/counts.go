package amqpapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// traffic has the messages of a queue, or the sum of several.
type traffic struct {
	reading
	perSecond [figures]float64
}

// queue is a queue with its messages.
type queue struct {
	*topology.Queue
	traffic
	host      *vhost.Host
	consumers int
	counted   bool // by the last reading; otherwise it was deleted meanwhile
	rated     bool
}

// listed reports whether lists have a queue. In RabbitMQ, direct reply-to has none.
func listed(q *topology.Queue) bool { return !strings.HasPrefix(q.Name, "amq.rabbitmq.reply-to.") }

// queuesOf returns the queue of the path, or else all of some virtual hosts, by name. They have no counts yet.
func (c *call) queuesOf(hosts []*vhost.Host) (all []*queue, _ error) {
	if !c.has("queue") {
		if err := c.hold(sizesOf(hosts...).queues * itemBytes); err != nil {
			return nil, err
		}
	}
	for _, h := range hosts {
		first := len(all)
		h.View(func(t *topology.Topology) { // publishes wait behind a long view
			some := t.AllQueues()
			if c.has("queue") {
				some = slices.Values([]*topology.Queue{t.Queue(c.names["queue"])})
			}
			for q := range some {
				if q != nil && listed(q) {
					all = append(all, &queue{Queue: q, host: h, consumers: t.Consumers(q.ID)})
				}
			}
		})
		slices.SortFunc(all[first:], func(a, b *queue) int { return cmp.Compare(a.Name, b.Name) })
	}
	return all, nil
}

// count gives queues their figures, and drops those that were deleted meanwhile. It fails unless it knows each figure of the others:
// a scaler takes a missing one for 0, and would remove the workers.
func (c *call) count(all []*queue) ([]*queue, error) {
	for open := slices.Clone(all); len(open) > 0; {
		began := time.Now()
		for h, some := range byHost(open) {
			if err := c.readCounts(h, some); err != nil {
				return nil, unavailable(h.Name, err)
			}
		}
		open = slices.DeleteFunc(open, func(q *queue) bool { return q.rated || !q.counted })
		if len(open) == 0 || !c.query.needsRates() {
			break
		}
		select {
		case <-time.After(max(firstSpan-time.Since(began), shortestSpan)):
		case <-c.ctx.Done():
			return nil, unavailable(open[0].host.Name, c.ctx.Err())
		}
	}
	return slices.DeleteFunc(all, func(q *queue) bool { return !q.counted }), nil
}

func byHost(all []*queue) map[*vhost.Host][]*queue {
	groups := map[*vhost.Host][]*queue{}
	for _, q := range all {
		groups[q.host] = append(groups[q.host], q)
	}
	return groups
}

// readCounts asks the leader about some queues of one virtual host.
func (c *call) readCounts(h *vhost.Host, some []*queue) error {
	entries := make([]*topology.Queue, len(some))
	for i, q := range some {
		entries[i], q.counted = q.Queue, false
	}
	const pageRows, rowBytes = 1000, 2 << 10 // of the leader's answers
	if err := c.held.Hold(c.ctx, c.bytes+int64(min(len(some), pageRows))*rowBytes); err != nil {
		return err
	}
	err := h.Describe(c.ctx, entries, func(i int, d *client.DurableInfo) {
		q, waiting := some[i], vhost.Ready(d)
		q.at, q.counted = time.Now(), true
		q.counts = [figures]uint64{
			ready: waiting, unacked: d.Unacked, total: waiting + d.Unacked, arrived: d.Matched, acked: d.Acked, settled: d.Acked + d.Dropped.Failed,
		}
		q.perSecond, q.rated = c.rates.note(queueKey{h.Name, q.ID}, q.reading)
	})
	if err != nil || !slices.ContainsFunc(some, func(q *queue) bool { return !q.counted }) {
		return err
	}
	if err := h.Sync(c.ctx); err != nil {
		return err
	}
	h.View(func(t *topology.Topology) {
		for _, q := range some {
			if !q.counted && t.Alive(q.ID) && t.QueueByID(q.ID).Unless == 0 { // if-empty deletes the durable first
				err = fmt.Errorf("the durable of queue %q was deleted, and the server creates it again", q.Name)
			}
		}
	})
	if err != nil {
		h.RecheckDurables()
	}
	return err
}

// countAll returns all queues of some virtual hosts, with their figures.
func (c *call) countAll(hosts []*vhost.Host) ([]*queue, error) {
	all, err := c.queuesOf(hosts)
	if err != nil {
		return nil, err
	}
	return c.count(all)
}

func sumOf(all []*queue) *traffic {
	sum := &traffic{reading: reading{at: time.Now()}}
	for _, q := range all {
		for i := range figures {
			sum.counts[i] += q.counts[i]
			sum.perSecond[i] += q.perSecond[i]
		}
	}
	return sum
}

// lengths returns the members with the numbers of messages.
func (t *traffic) lengths(q *query) object {
	return object{
		{"messages", t.counts[total]}, {"messages_details", t.details(q, total)},
		{"messages_ready", t.counts[ready]}, {"messages_ready_details", t.details(q, ready)},
		{"messages_unacknowledged", t.counts[unacked]}, {"messages_unacknowledged_details", t.details(q, unacked)},
	}
}

// stats returns the value of message_stats.
func (t *traffic) stats(q *query) any {
	if !q.needsRates() {
		return nil
	}
	return object{
		{"publish", t.counts[arrived]}, {"publish_details", t.details(q, arrived)},
		{"deliver_get", t.counts[settled]}, {"deliver_get_details", t.details(q, settled)},
		{"ack", t.counts[acked]}, {"ack_details", t.details(q, acked)},
	}
}

// atRest is the value of most details in a long list.
var atRest any = object{{"rate", 0.0}}

func (t *traffic) details(q *query, figure int) any {
	if !q.needsRates() {
		return nil
	}
	if t.perSecond[figure] == 0 && !q.samples {
		return atRest
	}
	details := object{{"rate", t.perSecond[figure]}}
	if q.samples {
		details = append(details, member{"samples", []object{{{"sample", t.counts[figure]}, {"timestamp", t.at.UnixMilli()}}}})
	}
	return details
}
