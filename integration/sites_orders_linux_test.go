//go:build integration

package integration

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

const orderSize = 1024

// orderBody returns the body of an order. It begins with the number, and cannot be compressed.
func orderBody(number int) []byte {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(number))
	body := make([]byte, orderSize)
	_, _ = rand.NewChaCha8(seed).Read(body) // it never fails
	copy(body, seed[:8])
	return body
}

// order is a message to the store orders.
type order struct {
	by              *application
	sent, confirmed time.Time
	id              message.ID // of its receipt
	kept            bool       // account has found it in the store
}

// orders records what the applications of both sites have done. Unlike harness.History, it allows a loss.
type orders struct {
	sync.Mutex
	list      []order            // by number
	numbers   map[message.ID]int // of all ids that anything has shown
	delivered []message.ID
	acked     []message.ID
	problem   error // the first one
}

// saw records that an order has an id. The caller holds the lock.
func (o *orders) saw(id message.ID, number int) {
	if was, ok := o.numbers[id]; ok && was != number {
		o.fail(fmt.Errorf("the orders %d and %d have the id %v", was, number, id))
	}
	o.numbers[id] = number
}

// read is saw for a body. It returns the number of the order.
func (o *orders) read(id message.ID, body []byte) int {
	number := int(binary.LittleEndian.Uint64(body))
	if o.saw(id, number); number >= len(o.list) || !slices.Equal(body, orderBody(number)) {
		o.fail(fmt.Errorf("no application has published %v", id))
	}
	return number
}

func (o *orders) fail(err error) {
	if o.problem == nil {
		o.problem = err
	}
}

// application publishes orders, acknowledges orders out of their order, and writes a map under a lock.
type application struct {
	r     *twoSites
	c     *client.Client
	name  string
	pause harness.Gate // while it is shut, the application begins no call
	stop  func()       // waits for the outcomes of all its orders

	// The lock of the orders guards these.
	newest            int // the order that it has got the last confirmation for
	deliveries, saves int
	held              []uint64 // the tokens of its lock
	losses            []client.Event
}

// run starts an application, and waits until it works. Without options, it reaches both sites.
func (r *twoSites) run(opts ...client.Option) *application {
	r.t.Helper()
	a := &application{r: r, name: fmt.Sprint("app-", rand.Uint32())}
	a.c = r.Client(append(opts, client.WithRetry(client.RetryForever), client.OnEvent(func(e client.Event) {
		if e.Name == client.EventDataLoss && e.Store == "orders" {
			a.with(func(*orders) { a.losses = append(a.losses, e) })
		}
	}))...)
	p, err1 := a.c.Publisher(r.call(), "orders")
	s, err2 := a.c.Subscribe(r.call(), "orders", client.Durable("work"))
	m, err3 := a.c.Map(r.call(), "state", "progress")
	r.check(errors.Join(err1, err2, err3))
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	waiting := make(chan pendingOrder, 1<<14) // more than the window of a publisher holds
	for _, part := range []func() error{
		func() error { a.publish(ctx, p, waiting); return nil },
		func() error { return a.consume(ctx, s) },
		func() error { return a.save(ctx, m) },
	} {
		running.Go(func() {
			if err := part(); ctx.Err() == nil {
				a.with(func(o *orders) { o.fail(err) })
			}
		})
	}
	running.Go(func() { a.collect(waiting) })
	a.stop = func() {
		cancel()
		a.pause.Open()
		running.Wait()
	}
	r.t.Cleanup(a.stop)
	a.continues()
	return a
}

func (a *application) with(f func(*orders)) {
	a.r.orders.Lock()
	defer a.r.orders.Unlock()
	f(&a.r.orders)
}

type pendingOrder struct {
	number int
	future client.Future
}

func (a *application) publish(ctx context.Context, p *client.Publisher, waiting chan<- pendingOrder) {
	defer close(waiting)
	for due := time.Now(); ctx.Err() == nil; due = due.Add(time.Second / time.Duration(a.r.rate)) {
		harness.Pause(time.Until(due))
		if a.pause.Wait(); time.Since(due) > time.Second {
			due = time.Now()
		}
		var number int
		a.with(func(o *orders) { number, o.list = len(o.list), append(o.list, order{by: a, sent: time.Now()}) })
		waiting <- pendingOrder{number, p.PublishAsync(a.r.t.Context(), &message.Message{Body: orderBody(number)})}
	}
}

func (a *application) collect(waiting <-chan pendingOrder) {
	for w := range waiting {
		receipt, err := w.future.Wait(a.r.t.Context())
		a.with(func(o *orders) {
			if err != nil {
				o.fail(fmt.Errorf("order %d: %w", w.number, err))
				return
			}
			o.list[w.number].id, o.list[w.number].confirmed, a.newest = receipt.ID, time.Now(), w.number
			o.saw(receipt.ID, w.number)
		})
	}
}

// consume acknowledges its messages in a random order, and always keeps a few for later.
func (a *application) consume(ctx context.Context, s *client.Subscription) error {
	var holds []client.Delivery
	for {
		d, err := s.Receive(ctx)
		if err != nil {
			return err
		}
		a.with(func(o *orders) {
			o.read(d.ID(), d.Body())
			o.delivered, a.deliveries = append(o.delivered, d.ID()), a.deliveries+1
		})
		if holds = append(holds, d); len(holds) > 8 {
			i := rand.IntN(len(holds))
			if done := holds[i]; done.Ack() == nil { // otherwise the message comes again
				a.with(func(o *orders) { o.acked = append(o.acked, done.ID()) })
			}
			holds = slices.Delete(holds, i, i+1)
		}
	}
}

// save writes a counter into a map. If it has lost its lock, it takes that again.
func (a *application) save(ctx context.Context, m *client.Map) error {
	for n := 0; ; {
		lock, err := a.c.Lock(ctx, "state", a.name, client.Lease(time.Minute))
		if err != nil {
			return err
		}
		a.with(func(*orders) { a.held = append(a.held, lock.Token()) })
		for err == nil {
			harness.Pause(100 * time.Millisecond)
			a.pause.Wait()
			n++
			if _, err = m.Fenced(lock.Fence()).Put(ctx, a.name, []byte(strconv.Itoa(n))); err == nil {
				a.with(func(*orders) { a.saves++ })
			}
		}
		if !errors.Is(err, client.ErrFenced) && !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrEpochChanged) {
			return err
		}
		_ = lock.Return(ctx) // it may be lost
	}
}

// continues waits until the application has got a new order confirmed, and has made progress with its other work.
func (a *application) continues() {
	a.r.t.Helper()
	var sent, deliveries, saves int
	var problem error
	a.with(func(o *orders) { sent, deliveries, saves = len(o.list), a.deliveries, a.saves })
	harness.Await(a.r.t, 2*time.Minute, "an application to continue", func(context.Context) (err error) {
		a.with(func(o *orders) {
			if problem = o.problem; problem == nil && (a.newest < sent+10 || a.deliveries == deliveries || a.saves <= saves+1) {
				err = fmt.Errorf("since order %d, it has got to order %d, and has %d deliveries and %d writes of its map", sent, a.newest, a.deliveries-deliveries, a.saves-saves)
			}
		})
		return err
	})
	a.r.check(problem)
}

func (a *application) tokens() (list []uint64) {
	a.with(func(*orders) { list = slices.Clone(a.held) })
	return list
}

// confirmed returns the confirmed orders of the application.
func (a *application) confirmed() (list []order) {
	a.with(func(o *orders) {
		list = slices.DeleteFunc(slices.Clone(o.list), func(it order) bool { return it.by != a || it.id == 0 })
	})
	return list
}

// reportsLosses checks that the events of the application name exactly its lost orders. account has found these.
func (a *application) reportsLosses() {
	a.r.t.Helper()
	var events []client.Event
	a.with(func(*orders) { events = slices.Clone(a.losses) })
	lost, counted := 0, 0
	for _, e := range events {
		counted += e.Lost
	}
	for _, it := range a.confirmed() {
		if named := slices.ContainsFunc(events, func(e client.Event) bool { return e.FirstLost <= it.id && it.id <= e.LastLost }); named == it.kept {
			a.r.t.Fatalf("the store has %v: %v; the events are %+v", it.id, it.kept, events)
		} else if named {
			lost++
		}
	}
	if counted != lost {
		a.r.t.Errorf("%d orders are lost, and the events count %d: %+v", lost, counted, events)
	}
}

// tally says where the confirmed orders are.
type tally struct{ kept, exported, consumed int }

func (t tally) String() string {
	return fmt.Sprintf("%d confirmed = %d in the store + %d in site lost + %d only consumed", t.kept+t.exported+t.consumed, t.kept, t.exported, t.consumed)
}

// account checks that the store has the backlog, and each order at most once. Each confirmed order must be in the
// store, or, after a promotion, in site lost. A store that forgets may also lack acknowledged ones. No application may run.
func (r *twoSites) account(promoted bool) (sum tally) {
	r.t.Helper()
	r.AwaitPending("backlog", "archive", uint64(r.backlog()))
	var exported []*client.LostMessage
	if promoted {
		exported = r.siteLost()
	}
	o := &r.orders
	o.Lock()
	defer o.Unlock()
	places, stored := map[message.ID]*int{}, map[int]bool{}
	for i := 0; r.forgets && i < len(o.acked); i++ {
		places[o.acked[i]] = &sum.consumed
	}
	place := func(id message.ID, body []byte, count *int) (number int) {
		if was := places[id]; was != nil && was != &sum.consumed {
			r.t.Fatalf("site lost has %v twice, or although the store has it", id)
		}
		places[id] = count
		return o.read(id, body)
	}
	for s, err := range r.Client().Browse(r.call(), "orders") {
		r.check(err)
		if number := place(s.ID(), s.Body(), &sum.kept); stored[number] {
			r.t.Fatalf("the store has order %d twice", number)
		} else {
			stored[number] = true
		}
	}
	for _, s := range exported {
		place(s.ID, s.Message.Body, &sum.exported)
	}
	r.check(o.problem)
	for i := range o.list {
		it := &o.list[i]
		if places[it.id] == nil {
			r.t.Fatalf("order %d is missing, which was confirmed as %v at %s", i, it.id, it.confirmed.Format("15:04:05.000"))
		}
		*places[it.id]++
		it.kept = places[it.id] == &sum.kept
	}
	return sum
}

// siteLost waits until all servers of the old site have set their data aside, and returns its lost orders.
func (r *twoSites) siteLost() (list []*client.LostMessage) {
	r.t.Helper()
	harness.Await(r.t, sitePatience, "site lost", func(ctx context.Context) error {
		list = nil
		report, err := r.admin.LostMessages(ctx, admin.LostQuery{Cluster: "main", Store: "orders"}, func(l *client.LostMessage) error {
			list = append(list, l)
			return nil
		})
		if err == nil && len(report.Warnings) > 0 {
			err = fmt.Errorf("it warns: %q", report.Warnings)
		}
		return err
	})
	return list
}
