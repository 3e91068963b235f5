//go:build clients && linux

package clients

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// forever is a lease in ms that outlasts the suite.
const forever = 3600_000

// stage is one scenario at one door. It has durables of its own, and one goroutine plays it.
type stage struct {
	*rig
	cell
	durables []string // most scenarios use only the first
	act      *act
	common   *puppet       // the driver that the door's scenarios share in this act
	ready    func()        // lets the fault of the act strike
	channel  *amqp.Channel // set while the scenario uses one of AMQP's own queues instead of a durable

	ctx       context.Context // ends with the failure of a consumer, or by the watchdog
	cancel    context.CancelCauseFunc
	watchdog  *time.Timer // bounds each wait
	began     time.Time
	published time.Time // no lease of the last messages has begun before
	own       []*puppet
	changed   chan struct{} // an event has come
	verdict   string        // empty if the door has kept its promise

	mu struct {
		sync.Mutex
		ledger []entry
		calls  []call // that the scenario has not looked at
		answer string // to the last call, once it has come
	}
}

// entry is an event of a driver, or an order to a handler. An order enters the ledger before the driver can know of it.
type entry struct {
	verb, body, detail string
	at                 time.Time
}

// call is a handler that has begun.
type call struct {
	event
	by *puppet
}

// broken ends a scenario.
type broken string

func (s *stage) play() {
	s.began, s.watchdog = time.Now(), time.AfterFunc(patience, func() { s.cancel(fmt.Errorf("a wait has taken %v", patience)) })
	defer func() {
		switch why := recover().(type) {
		case nil:
		case broken:
			s.verdict = fmt.Sprintf("%s\nthe ledger:%s", why, s.history())
		default:
			panic(why)
		}
		s.ready()
		s.watchdog.Stop()
		s.cancel(nil)
		for _, p := range s.own {
			p.signal(syscall.SIGKILL)
		}
	}()
	var err error
	s.common, err = s.act.common[s.door.name]()
	s.must(err)
	s.scenario(s)
}

func (s *stage) fail(format string, args ...any) { panic(broken(fmt.Sprintf(format, args...))) }

func (s *stage) must(err error) {
	if err != nil {
		s.fail("%v", cmp.Or(context.Cause(s.ctx), err))
	}
}

// The ledger

// hear takes an event of a driver.
func (s *stage) hear(c call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry{verb: c.Event, body: c.Text, at: time.Now()}
	switch c.Event {
	case "begin":
		e.detail, s.mu.calls = fmt.Sprint("/", c.Failed), append(s.mu.calls, c)
	case "answer":
		s.mu.answer = c.Text
	case "ended":
		s.cancel(fmt.Errorf("the consumer has ended: %s", c.Text))
	}
	s.mu.ledger = append(s.mu.ledger, e)
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// ledger returns the entries of the bodies with a prefix. "begin a1/2" says that two deliveries of a1 had failed before.
func (s *stage) ledger(prefix string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lines []string
	for _, e := range s.mu.ledger {
		if strings.HasPrefix(e.body, prefix) && e.verb != "answer" {
			lines = append(lines, e.verb+" "+e.body+e.detail)
		}
	}
	return strings.Join(lines, ", ")
}

func (s *stage) history() (text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.mu.ledger[:min(len(s.mu.ledger), 40)] {
		text += fmt.Sprintf("\n%7.2f s  %s %s%s", e.at.Sub(s.began).Seconds(), e.verb, e.body, e.detail)
	}
	return text
}

func (s *stage) expect(prefix, want string) {
	if got := s.ledger(prefix); got != want {
		s.fail("got  %s\nwant %s", got, want)
	}
}

func (s *stage) expectOnce(bodies ...string) {
	for _, body := range bodies {
		s.expect(body, handled(body))
	}
}

// notBefore checks that a duration has not ended early. Load cannot cause that. The tenth is for the grain of the cluster's time.
func (s *stage) notBefore(from time.Time, d time.Duration) {
	if passed := time.Since(from); passed < d-d/10 {
		s.fail("a wait of %v has ended after %v", d, passed)
	}
}

// Waiting

// wait has no bound, because the rig bounds its faults.
func (s *stage) wait(c <-chan struct{}) {
	s.watchdog.Stop()
	defer s.watchdog.Reset(patience)
	select {
	case <-c:
	case <-s.ctx.Done():
		s.must(s.ctx.Err())
	}
}

// pause lets time pass in which a door could do wrong.
func (s *stage) pause(d time.Duration) {
	over := make(chan struct{})
	time.AfterFunc(d, func() { close(over) })
	s.wait(over)
}

// await asks after each event, and now and then.
func (s *stage) await(what string, done func() bool) {
	s.watchdog.Reset(patience)
	for pause := 50 * time.Millisecond; !done(); pause = min(2*pause, time.Second) {
		select {
		case <-s.changed:
			pause = 25 * time.Millisecond
		case <-time.After(pause):
		case <-s.ctx.Done():
			s.fail("waiting for %s: %v", what, context.Cause(s.ctx))
		}
	}
}

// Drivers

// start starts a driver that only this scenario uses.
func (s *stage) start(tokenFile string) *puppet {
	s.watchdog.Stop()
	defer s.watchdog.Reset(patience)
	p, err := s.startDriver(s.door, tokenFile)
	s.must(err)
	s.own = append(s.own, p)
	return p
}

func (s *stage) send(p *puppet, signal syscall.Signal) { s.must(p.cmd.Process.Signal(signal)) }

func (s *stage) consume(by *puppet, o order) {
	if o.Wait = cmp.Or(o.Wait, 20_000); o.Consume == nil {
		o.Consume = s.durables[:1]
	}
	o.Queue = s.channel != nil
	s.must(by.tell(o))
}

// order lets the common driver make a call for the first durable.
func (s *stage) order(o order) {
	s.mu.Lock()
	s.mu.answer, o.Durable, o.Queue = "", s.durables[0], s.channel != nil
	s.mu.Unlock()
	s.must(s.common.tell(o))
}

// answer is empty until the call has ended.
func (s *stage) answer() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.answer
}

// ask makes a call, and returns its answer.
func (s *stage) ask(o order) string {
	s.order(o)
	s.await("the answer to "+o.Call, func() bool { return s.answer() != "" })
	return s.answer()
}

// call makes a call whose answer must have these texts.
func (s *stage) call(o order, texts ...string) {
	answer := s.ask(o)
	for _, text := range texts {
		if !strings.Contains(answer, text) {
			s.fail("%s has the answer %q, want %q", o.Call, answer, text)
		}
	}
}

// rival starts a consumer that gets each message that the others lose.
func (s *stage) rival() { s.consume(s.common, order{Workers: 1, Lease: forever}) }

func (s *stage) do(c call, verb string) {
	s.mu.Lock()
	s.mu.ledger = append(s.mu.ledger, entry{verb: verb, body: c.Text, at: time.Now()})
	s.mu.Unlock()
	s.must(c.by.tell(order{Ticket: c.Ticket, Do: verb}))
}

func (s *stage) pop() (c call, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ok = len(s.mu.calls) > 0; ok {
		c, s.mu.calls = s.mu.calls[0], s.mu.calls[1:]
	}
	return c, ok
}

// each passes the handlers that have begun to f.
func (s *stage) each(f func(call)) {
	for c, ok := s.pop(); ok; c, ok = s.pop() {
		f(c)
	}
}

// next waits for a handler to begin.
func (s *stage) next() (c call) {
	s.await("a delivery", func() (ok bool) {
		c, ok = s.pop()
		return ok
	})
	return c
}

// take waits for the handlers of these messages, which may begin in any order.
func (s *stage) take(bodies ...string) []call {
	calls := make([]call, len(bodies))
	for range bodies {
		c := s.next()
		at := slices.Index(bodies, c.Text)
		if at < 0 || calls[at].by != nil {
			s.fail("%s has begun; want each of %v", c.Text, bodies)
		}
		calls[at] = c
	}
	return calls
}

// finish is serve with handlers that return.
func (s *stage) finish(dead ...string) []message.Message {
	return s.serve(func(c call) { s.do(c, doReturn) }, dead...)
}

// serve passes each new handler to f, until the durables are empty. It returns their dead letters, which must have these bodies, which are sorted.
func (s *stage) serve(f func(call), dead ...string) (letters []message.Message) {
	for _, durable := range s.durables {
		s.await("an empty durable", func() bool {
			s.each(f)
			return s.describe(durable).Pending == 0
		})
	}
	var bodies []string
	for stored, err := range s.client.Browse(s.ctx, "failed") {
		s.must(err)
		m, err := stored.Message()
		s.must(err)
		if from, _ := m.Header("_perdure-durable"); slices.Contains(s.durables, from) {
			letters, bodies = append(letters, m), append(bodies, string(m.Body))
		}
	}
	if slices.Sort(bodies); !slices.Equal(bodies, dead) {
		s.fail("the dead letters are %v, want %v", bodies, dead)
	}
	return letters
}

// The cluster

func (s *stage) publish(bodies ...string) { s.publishTo(s.durables[0], bodies...) }

func (s *stage) publishTo(durable string, bodies ...string) {
	if s.channel != nil {
		s.publishToQueue(durable, bodies)
		return
	}
	tx := s.client.Tx()
	s.published = time.Now()
	for _, body := range bodies {
		m := &message.Message{Key: body[:1], Body: []byte(body)}
		if m.Key == "t" {
			m.TTL = s.lease
		}
		tx.Publish(jobsEndpoint, m.SetString("to", durable).SetString("priority", body[1:2]).SetSubject(durable+"."+m.Key))
	}
	_, err := tx.Commit(s.ctx)
	s.must(err)
}

func (s *stage) describe(durable string) *client.DurableInfo {
	if s.channel != nil {
		return cmp.Or(s.describeQueue(durable), new(client.DurableInfo))
	}
	info, err := s.client.Admin().Durable(s.ctx, jobsEndpoint, durable)
	s.must(err)
	return info
}

func (s *stage) header(letter message.Message, name, want string) {
	if got, _ := letter.Header("_perdure-" + name); !strings.HasSuffix(got, want) || want == "" && got != "" { // a language adds the class of its error
		s.fail("the dead letter has the %s %q, want %q", name, got, want)
	}
}
