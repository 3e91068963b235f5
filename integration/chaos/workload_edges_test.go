package chaos

import (
	"errors"
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
)

const (
	edgeStore = "edge"
	onlyPaid  = `{"paid": true}`
)

// edges asks for what is just within a limit. A durable begins at the oldest message of a short retention, a queue is filled to its
// last byte, and a restored backup gives its first id.
var edges = workload{
	name:   "edges",
	level:  catalog.LevelSafe,
	stores: []store{{name: edgeStore, keys: "retention: {messages: 10}"}},
	start: func(r *run) checks {
		g := r.ledger(edgeStore)
		r.sources("edge-publisher", 1, g.publisher(70*time.Millisecond, func(l *life) *message.Message {
			kind := pick(l.rng, []string{"paid", "paid", "open"})
			return g.begin(l, kind).SetBool("paid", kind == "paid")
		}))
		r.sources("edge-replayer", 1, repeat(500*time.Millisecond, replayFromOldest))
		if r.hasDoors() {
			r.sources("edge-filler", 1, atDoors(fillToLastByte))
		}
		return checks{audit: auditNewEpoch}
	},
}

// replayFromOldest begins a durable at the oldest paid message. Either that is refused, or the message comes first.
func replayFromOldest(l *life) error {
	paid, err := browse(l.ctx, l.c, edgeStore, client.Matching(onlyPaid))
	if err != nil || len(paid) == 0 {
		return except(err, client.ErrEpochChanged, client.ErrSuspended)
	}
	for _, m := range paid {
		if keyOf(m.body) != "paid" {
			l.violate(matcherHolds, "the matcher %s finds %q", onlyPaid, m.body)
		}
	}
	l.writes++
	name := fmt.Sprintf("%s.%d", l.name, l.writes)
	s, err := l.c.Subscribe(l.ctx, edgeStore, client.Durable(name), client.Match(onlyPaid), client.FromID(paid[0].id))
	if errors.Is(err, client.ErrCompacted) {
		l.count("edges: starts that were gone")
		l.step()
		return nil
	}
	if err != nil {
		return err
	}
	d, err := s.Receive(l.ctx)
	if err != nil {
		return err
	}
	if d.ID() != paid[0].id {
		l.violate(noGaps, "durable %s begins at %v, and first gets %v", name, paid[0].id, d.ID())
	}
	l.count("edges: replays")
	l.step()
	return s.Unsubscribe(l.ctx)
}

// fillToLastByte publishes as many bodies as x-max-length-bytes allows. The queue must keep all of them.
func fillToLastByte(l *life, v *visit) error {
	const messages, size = 5, 80
	name := temporaryName + "-" + l.name + "-"
	args := amqp.Table{"x-max-length-bytes": messages * size}
	if err := errors.Join(v.Confirm(false), failure(v.QueueDeclare(name, false, false, true, false, args))); err != nil {
		return err
	}
	var posts []post
	for i := range messages {
		posts = append(posts, post{"", name, strings.Repeat(fmt.Sprint(i), size)})
	}
	if err := v.confirm(func(post) {}, posts...); err != nil {
		return err
	}
	deliveries, err := v.Consume(name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	d, ok := <-deliveries
	if !ok {
		return fmt.Errorf("the consumer of queue %s has ended", name)
	}
	if string(d.Body) != posts[0].body {
		l.violate(noSilentLoss, "queue %s has room for all its bodies, and begins with %.8q", name, d.Body)
	}
	l.step()
	l.every(2 * time.Second)
	return nil
}

// auditNewEpoch checks that a restored store gives no id that may follow those of its backup.
func auditNewEpoch(a *audit) {
	if !a.restored {
		return
	}
	list := a.browse(edgeStore)
	if len(list) == 0 {
		return
	}
	receipt, err := a.c.Publish(a.ctx, edgeStore, &message.Message{Body: []byte("after the restore")})
	if err != nil {
		a.err = errors.Join(a.err, err)
		return
	}
	if last := list[len(list)-1].id; receipt.ID.Epoch() <= last.Epoch() {
		a.violate(uniqueIDs, "the backup ends at %v, and the next message gets %v", last, receipt.ID)
	}
}
