package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// ledger has a book for each store.
type ledger struct {
	sync.Mutex // also guards the books
	books      map[string]*book
}

// book has what the one publisher and the one subscriber of a store saw. The body of a message is its number, from 0.
type book struct {
	published int
	confirmed []sight // by number
	delivered []sight
	reports   []client.Event // of lost messages
	risks     []*risk
}

// sight is a message under an id. The id of a confirmation is 0 if the store had forgotten it.
type sight struct {
	number int
	id     message.ID
	at     time.Time
}

// risk is a time in which the documents allow a store to lose the messages that it confirms.
type risk struct{ from, to time.Time }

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
			l.with(store.Name, func(b *book) { b.risks = append(b.risks, r) })
		}
	}
	return func() {
		l.Lock()
		defer l.Unlock()
		r.to = time.Now()
	}
}

// judge compares a book with the messages of its store. It returns how many confirmed ones were lost with an excuse.
func (b *book) judge(stored []sight) (lost int, _ error) {
	numbers := map[message.ID]int{}
	for _, m := range slices.Concat(stored, b.confirmed, b.delivered) {
		if m.number < 0 || m.number >= b.published {
			return 0, fmt.Errorf("message %v is invented", m.id)
		}
		if other, ok := numbers[m.id]; ok && other != m.number && m.id != 0 {
			return 0, fmt.Errorf("the id %v names two messages, %d and %d", m.id, other, m.number)
		}
		numbers[m.id] = m.number
	}
	ids := map[int]message.ID{}
	for i, m := range stored {
		if first, ok := ids[m.number]; ok {
			return 0, fmt.Errorf("message %d is stored twice, as %v and %v", m.number, first, m.id)
		}
		if ids[m.number] = m.id; i > 0 && (m.number < stored[i-1].number || m.id < stored[i-1].id) {
			return 0, fmt.Errorf("message %d (%v) is stored out of order, after %d (%v)", m.number, m.id, stored[i-1].number, stored[i-1].id)
		}
	}
	for _, m := range b.confirmed {
		reported := slices.ContainsFunc(b.reports, func(e client.Event) bool { return e.FirstLost <= m.id && m.id <= e.LastLost })
		id, kept := ids[m.number]
		switch {
		case kept && id == m.id && reported:
			return 0, fmt.Errorf("message %d (%v) is stored, and reported as lost: %+v", m.number, m.id, b.reports)
		case kept && (id == m.id || m.id == 0):
		case !slices.ContainsFunc(b.risks, func(r *risk) bool { return !m.at.Before(r.from) && !m.at.After(r.to) }):
			return 0, fmt.Errorf("message %d (%v) is lost, and no fault allows that; its id is now %v", m.number, m.id, id)
		case kept: // a cluster that is formed again gives new ids to messages whose outcome it does not know
		case m.id == 0:
			lost++
		case slices.ContainsFunc(stored, func(later sight) bool { return later.id > m.id && later.id.Epoch() == m.id.Epoch() }):
			return 0, fmt.Errorf("message %d (%v) is lost, but later ones of its epoch are not", m.number, m.id)
		case !reported:
			return 0, fmt.Errorf("message %d (%v) is lost, and its publisher has not heard of that: %+v", m.number, m.id, b.reports)
		default:
			lost++
		}
	}
	return lost, b.judgeDeliveries(stored)
}

// judgeDeliveries checks that the subscriber got all stored messages, and that first deliveries came in order.
func (b *book) judgeDeliveries(stored []sight) error {
	got, newest := map[message.ID]bool{}, message.ID(0)
	for _, m := range b.delivered {
		if !got[m.id] && m.id < newest {
			return fmt.Errorf("message %d (%v) is delivered out of order, after %v", m.number, m.id, newest)
		}
		got[m.id], newest = true, max(newest, m.id)
	}
	if i := slices.IndexFunc(stored, func(m sight) bool { return !got[m.id] }); i >= 0 {
		return fmt.Errorf("message %d (%v) is never delivered", stored[i].number, stored[i].id)
	}
	return nil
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

// The judge refuses each broken promise, and accepts the loss that the documents allow.
func TestJudge(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	a, b, c := sight{0, 1, at(1)}, sight{1, 2, at(2)}, sight{2, 3, at(3)}
	report := func(first, last message.ID) []client.Event { return []client.Event{{FirstLost: first, LastLost: last}} }
	risks := []*risk{{at(2), at(9)}}
	for _, tc := range []struct {
		want   string
		stored []sight
		book   book
	}{
		{"", []sight{a, b, c}, book{}},
		{"", []sight{a}, book{risks: risks, reports: report(2, 3)}},
		{"no fault allows that", []sight{a, b}, book{reports: report(3, 3)}},
		{"no fault allows that", nil, book{risks: risks, reports: report(1, 3)}},
		{"no fault allows that", []sight{a, b, {number: 2, id: 4}}, book{}},
		{"later ones of its epoch", []sight{a, c}, book{risks: risks, reports: report(2, 2)}},
		{"has not heard", []sight{a}, book{risks: risks, reports: report(3, 3)}},
		{"reported as lost", []sight{a, b}, book{risks: risks, reports: report(2, 3)}},
		{"invented", []sight{a, b, c, {number: 3, id: 4}}, book{}},
		{"stored twice", []sight{a, b, c, {number: 2, id: 4}}, book{}},
		{"names two messages", []sight{a, {number: 2, id: 2}}, book{}},
		{"stored out of order", []sight{a, c, {number: 1, id: 4}}, book{}},
		{"delivered out of order", []sight{a, b, c}, book{delivered: []sight{a, c, b}}},
		{"never delivered", []sight{a, b, c}, book{delivered: []sight{a, a, c}}},
	} {
		tc.book.published, tc.book.confirmed = 3, []sight{a, b, c}
		if tc.book.delivered == nil {
			tc.book.delivered = tc.book.confirmed
		}
		if _, err := tc.book.judge(tc.stored); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("stored %v: %v, want %q", tc.stored, err, tc.want)
		}
	}
}
