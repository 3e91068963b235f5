//go:build integration

package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// ledger has a book for each store.
type ledger struct {
	sync.Mutex // also guards the books
	books      map[string]*book
}

func newLedger() *ledger {
	l := &ledger{books: map[string]*book{timers: {}}}
	for _, store := range stores {
		l.books[store] = &book{}
	}
	return l
}

func (l *ledger) with(store string, f func(*book)) {
	l.Lock()
	defer l.Unlock()
	f(l.books[store])
}

// mayLose allows the stores of clusters to lose what they confirm from a time on, until end is called.
func (l *ledger) mayLose(from time.Time, clusters ...*client.ClusterStatus) (end func()) {
	r := &risk{from: from}
	for _, c := range clusters {
		for _, store := range c.Stores {
			if !realm.IsBuiltinLetters(store.Name) { // no client of a storm uses it
				l.with(store.Name, func(b *book) { b.risks = append(b.risks, r) })
			}
		}
	}
	return func() {
		l.Lock()
		defer l.Unlock()
		r.to = time.Now()
	}
}

// sightOf reads a message. A body that no publisher sends has the number -1.
func sightOf(store string, id message.ID, body []byte) sight {
	text, ok := strings.CutPrefix(string(body), store+" ")
	number, err := strconv.Atoi(text)
	if !ok || err != nil {
		number = -1
	}
	return sight{number, id, time.Now()}
}

// startClients gives each store a publisher and a subscriber. finish lets the publishers send once more, and audits the stores.
func (s *storm) startClients(rng *rand.Rand) (finish func()) {
	var publishers, subscribers sync.WaitGroup
	var clients []*client.Client
	last := make(chan struct{})
	for _, store := range stores {
		c := s.connect("client-"+store, client.OnEvent(func(e client.Event) {
			if e.Name == client.EventDataLoss {
				s.step("store %s: %s", store, e.Message)
				s.ledger.with(store, func(b *book) { b.reports = append(b.reports, e) })
			}
		}))
		if c == nil {
			break
		}
		clients = append(clients, c)
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		publishers.Go(func() { s.ended("the publisher of "+store, s.publish(c, store, own, last)) })
		subscribers.Go(func() { s.ended("the subscriber of "+store, s.subscribe(c, store)) })
	}
	if c := s.connect("client-" + timers); c != nil {
		clients = append(clients, c)
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		publishers.Go(func() { s.ended("the client of "+timers, s.watchTimers(c, own, last)) })
	}
	return func() {
		close(last)
		late := time.AfterFunc(patience, func() { s.failf("a publisher has no confirmation %v after the realm became healthy", patience) })
		publishers.Wait()
		late.Stop()
		for _, store := range stores {
			s.audit(store)
		}
		s.rests()
		s.cancel()
		subscribers.Wait()
		for _, c := range clients {
			_ = c.Close(s.ctx) // the ledger has all outcomes
		}
	}
}

// confirms waits until each store has confirmed a message that was published after the call.
func (s *storm) confirms() bool {
	for _, store := range stores {
		var published, confirmed int
		s.ledger.with(store, func(b *book) { published = b.published })
		s.await("store "+store+" confirms a new message", func(context.Context) error {
			if s.ledger.with(store, func(b *book) { confirmed = len(b.confirmed) }); confirmed <= published {
				return fmt.Errorf("message %d has no confirmation", confirmed)
			}
			return nil
		})
	}
	return s.ctx.Err() == nil
}

// ended fails the storm if a client has given up. Clients retry for ever, so no fault may do that to them.
func (s *storm) ended(who string, err error) {
	if err != nil && s.ctx.Err() == nil {
		s.failf("%s fails: %v", who, err)
	}
}

// publish sends short bursts, with several batches in flight. It ends with the first burst that begins after last is closed.
func (s *storm) publish(c *client.Client, store string, rng *rand.Rand, last <-chan struct{}) error {
	p, err := c.Publisher(s.ctx, store, client.WithBatchTarget(1))
	for done := false; err == nil && !done; {
		select {
		case <-last:
			done = true
		case <-time.After(time.Duration(rng.Int64N(int64(time.Second / 2)))):
		}
		futures, first := make([]client.Future, 1+rng.IntN(3)), 0
		s.ledger.with(store, func(b *book) { first, b.published = b.published, b.published+len(futures) })
		for i := range futures {
			futures[i] = p.PublishAsync(s.ctx, &message.Message{Body: fmt.Appendf(nil, "%s %d", store, first+i)})
		}
		for i, f := range futures {
			r, err := f.Wait(s.ctx)
			if err != nil {
				return fmt.Errorf("message %d: %w", first+i, err)
			}
			s.ledger.with(store, func(b *book) { b.confirmed = append(b.confirmed, sight{first + i, r.ID, time.Now()}) })
		}
	}
	return err
}

func (s *storm) subscribe(c *client.Client, store string) error {
	sub, err := c.Subscribe(s.ctx, store, client.Durable("work"))
	for err == nil {
		var d client.Delivery
		if d, err = sub.Receive(s.ctx); err == nil {
			s.ledger.with(store, func(b *book) { b.delivered = append(b.delivered, sightOf(store, d.ID(), d.Body())) })
			err = d.Ack()
		}
	}
	return err
}

// audit waits until the subscriber of a store has done its work, reads the store, and judges it.
func (s *storm) audit(store string) {
	var stored []sight
	if !s.await("store "+store+" is drained and read", func(ctx context.Context) error {
		if d, err := s.admin.Durable(ctx, store, "work"); err != nil || d.Pending > 0 {
			return errors.Join(fmt.Errorf("the durable is %+v", d), err)
		}
		stored = nil
		for m, err := range s.operator.Browse(ctx, store) {
			if err != nil {
				return err
			}
			stored = append(stored, sightOf(store, m.ID(), m.Body()))
		}
		return nil
	}) {
		return
	}
	s.ledger.with(store, func(b *book) {
		lost, err := b.judge(stored)
		if err != nil {
			s.failf("store %s: %v", store, err)
		}
		s.step("store %s has %d of %d confirmed messages; %d deliveries", store, len(stored), len(b.confirmed), len(b.delivered))
		if lost > 0 {
			s.count("an allowed loss")
		}
	})
}
