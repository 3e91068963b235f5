package amqp

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/channel"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// lane carries out the methods of one channel, in their order. Its worker is the goroutine of work.
type lane struct {
	c      *connection
	host   *vhost.Host
	number uint16
	done   chan struct{} // closed when end has finished

	// Only the connection's reader uses these.
	assembler channel.Assembler
	incoming  *publish

	// Only the worker uses these.
	lastQueue string // an empty name stands for it
	reply     *consumer
	pool      *client.Pool
	postponed postponed
	parted    bool           // it has ended, but still stores publishes; see parting.go
	unstored  sync.WaitGroup // publishes without an outcome

	mu struct {
		sync.Mutex
		core     channel.Channel[held, *publish]
		inbox    []command // the admission bounds it
		before   int       // how many unfinished commands precede settlements
		changing int       // how many unfinished methods precede basic.nack and basic.reject
		working  bool
		ended    bool
		prefetch int // of each new consumer; 0 for no limit
		limit    int // of all consumers together; 0 for none

		storing    []*publish    // with confirms, in their order
		outbox     outbox        // without confirms
		confirming chan struct{} // while a goroutine waits for the outcomes of either; it closes the channel
		lost       error         // why a message without a confirmation was not stored

		consumers map[string]*consumer // by tag
		getters   map[string]*source   // by the id of their queue, or by the name that stands for a durable
		sources   map[*source]struct{} // all that are open
		unflushed []*source
		settled   bool // basic.get must wait for a settlement; see noteSettled
		acked     bool // only get-empty must wait for one
		timed     bool // a delivery had a deadline
	}
}

// command is one of a method, a publish, or work that the door itself has for the lane.
type command struct {
	method  *wire.Method
	cost    int64 // of the method, in the admission
	publish *publish
	do      func() error
}

// precedes reports whether a later settlement must wait for the command. It passes the others, because they may wait for the room that it makes.
func (cmd command) precedes() bool {
	if cmd.method == nil {
		return cmd.publish != nil
	}
	switch cmd.method.ID {
	case wire.BasicAck, wire.BasicNack, wire.BasicReject, wire.BasicRecover, wire.BasicRecoverAsync,
		wire.TxSelect, wire.TxCommit, wire.TxRollback, wire.ChannelClose, wire.ChannelCloseOK:
		return true
	}
	return false
}

// changes reports whether a later basic.nack or basic.reject must wait for the command. It may purge a queue, or bind one for dead letters.
func (cmd command) changes() bool { return cmd.method != nil && cmd.method.ID != wire.BasicQos }

func newLane(c *connection, number uint16) *lane {
	l := &lane{c: c, host: c.vhost.host, number: number, done: make(chan struct{})}
	l.mu.consumers, l.mu.getters, l.mu.sources = map[string]*consumer{}, map[string]*source{}, map[*source]struct{}{}
	return l
}

func (l *lane) send(m *wire.Method) { l.c.out.send(l.number, m) }

// post adds a command. It never waits.
func (l *lane) post(cmd command) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.ended && cmd.do != nil { // so nothing begins after the connection has waited for its lanes
		return
	}
	if cmd.precedes() {
		l.mu.before++
	}
	if cmd.changes() {
		l.mu.changing++
	}
	l.mu.inbox = append(l.mu.inbox, cmd)
	if !l.mu.working {
		l.mu.working = true
		l.c.working.Go(l.work)
	}
}

func (l *lane) work() {
	var done []command
	for {
		clear(done)
		l.mu.Lock()
		commands := l.mu.inbox
		l.mu.inbox, l.mu.working = done[:0], len(commands) > 0
		if cap(done) > 16 {
			l.mu.inbox = nil
		}
		l.mu.Unlock()
		if len(commands) == 0 {
			return
		}
		for done = commands; len(commands) > 0; {
			precedes, changes := commands[0].precedes(), commands[0].changes()
			n := l.run(commands)
			commands = commands[n:]
			l.mu.Lock()
			if precedes {
				l.mu.before -= n
			}
			if changes {
				l.mu.changing--
			}
			l.mu.Unlock()
		}
	}
}

// run carries out the first command, or all publishes at the beginning. It returns their number.
func (l *lane) run(commands []command) int {
	l.resumeBefore(commands[0])
	cmd, ended := commands[0], l.mu.ended // only the worker changes it
	switch {
	case cmd.publish != nil:
		var run []*publish
		for len(run) < len(commands) && commands[len(run)].publish != nil {
			run = append(run, commands[len(run)].publish)
		}
		clear(commands[:len(run)]) // so a long run does not keep the copies of its finished messages
		if ended && (!l.parted || l.loss() != nil) {
			l.discard(run, errChannelEnded)
		} else {
			l.fail(l.publish(run), wire.BasicPublish)
		}
		return len(run)
	case cmd.method != nil:
		if !ended {
			l.fail(l.handle(cmd.method), cmd.method.ID)
		}
		if cmd.method.ID == wire.TxSelect { // a parted lane commits nothing
			l.parted = false
		}
		if cmd.method.ID == wire.ChannelClose && !l.parted && (l.loss() == nil || l.c.ctx.Err() == nil) { // else the connection's end is the answer
			l.send(&wire.Method{ID: wire.ChannelCloseOK})
		}
		l.c.admission.release(cmd.cost)
	case !ended:
		l.fail(cmd.do(), 0)
	}
	return 1
}

// fail closes the channel or the connection if there is an error. The client learns it when its messages have gone back.
func (l *lane) fail(err error, cause wire.ID) {
	if err == nil {
		return
	}
	l.c.noteFailure(err)
	e := because(err, cause)
	if !e.Code.Soft() {
		l.c.fail(e)
	}
	_ = l.end() // the first error counts
	l.parted = false
	if e.Code.Soft() {
		l.c.door.counts.channelErrors.Add(1)
		l.c.logRefusal(e.Cause, e.Error())
		l.send(e.Close(wire.ChannelClose))
	}
}

// handle carries out a method. All but settlements first wait until the channel's earlier publishes and settlements have taken effect.
func (l *lane) handle(m *wire.Method) error {
	switch m.ID {
	case wire.BasicAck, wire.BasicNack, wire.BasicReject:
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.settle(m)
	case wire.ChannelClose:
		return l.end()
	}
	do, ok := methods[m.ID]
	if !ok {
		return wire.Errorf(wire.CommandInvalid, "unimplemented method: a client cannot send %v here", m.ID)
	}
	if (m.ID == wire.BasicCancel || m.ID == wire.BasicQos) && l.stalls() { // a consumer that ends must reach its close
		l.flush()
	} else if err := l.catchUp(m.ID != wire.BasicGet); err != nil {
		return err
	}
	if err := context.Cause(l.c.wanted); err != nil {
		return err
	}
	answer, err := l.outwaitWindow(m, do)
	if err == nil && answer != nil && !m.NoWait {
		l.send(answer)
	}
	return err
}

// stalls waits a while for the outcomes of the channel's publishes, and reports whether some still lack one.
func (l *lane) stalls() bool {
	l.mu.Lock()
	confirming := l.mu.confirming
	l.mu.Unlock()
	if confirming == nil {
		return false
	}
	select {
	case <-confirming:
		return false
	case <-time.After(blockedTicks * tickEvery):
		return true
	}
}

// methods has those that return their answer, or nil if they have sent it or have none.
var methods map[wire.ID]func(*lane, *wire.Method) (*wire.Method, error)

func init() {
	methods = map[wire.ID]func(*lane, *wire.Method) (*wire.Method, error){
		wire.ExchangeDeclare: (*lane).declareExchange, wire.ExchangeDelete: (*lane).deleteExchange,
		wire.ExchangeBind: (*lane).bind, wire.ExchangeUnbind: (*lane).bind,
		wire.QueueDeclare: (*lane).declareQueue, wire.QueueDelete: (*lane).deleteQueue, wire.QueuePurge: (*lane).purge,
		wire.QueueBind: (*lane).bind, wire.QueueUnbind: (*lane).bind,
		wire.BasicQos: (*lane).qos, wire.BasicConsume: (*lane).consume, wire.BasicCancel: (*lane).cancel, wire.BasicGet: (*lane).get,
		wire.BasicRecover: (*lane).recover, wire.BasicRecoverAsync: (*lane).recover,
		wire.ConfirmSelect: (*lane).selectMode, wire.TxSelect: (*lane).selectMode, wire.TxCommit: (*lane).commitPostponed, wire.TxRollback: (*lane).rollback,
		wire.ChannelFlow:   (*lane).flow,
		wire.AccessRequest: func(*lane, *wire.Method) (*wire.Method, error) { return &wire.Method{ID: wire.AccessRequestOK}, nil },
	}
}

func (l *lane) flow(m *wire.Method) (*wire.Method, error) {
	if !m.Active {
		return nil, wire.Errorf(wire.NotImplemented, "active=false")
	}
	return &wire.Method{ID: wire.ChannelFlowOK, Active: true}, nil
}

// sync waits until the channel's publishes and settlements have taken effect. It returns why a message was lost, if the client cannot know that.
func (l *lane) sync() error { return l.catchUp(true) }

// catchUp is sync. Without all, it need not wait for most acknowledgements: see noteSettled. So basic.get waits for no write.
func (l *lane) catchUp(all bool) error {
	l.unstored.Wait()
	l.mu.Lock()
	settled := l.mu.settled
	l.mu.settled = false
	l.mu.Unlock()
	var err error
	if all {
		l.flush()
	} else if settled {
		err = l.flushOrFail()
	}
	return cmp.Or(l.loss(), err)
}

// loss returns why a message was lost, if the client cannot know that from a confirmation.
func (l *lane) loss() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.lost
}

// end stores what the channel has published and settled, and gives back the messages that it holds. Calling it again is harmless.
func (l *lane) end() error {
	if l.mu.ended {
		return nil
	}
	defer close(l.done)
	l.c.ending.Add(1)
	consumers := l.stopConsumers()
	l.c.ending.Add(-1)
	l.endOutbox(consumers)
	l.flush()
	l.mu.Lock()
	l.mu.ended = true
	deliveries, uncommitted := l.mu.core.Close()
	l.mu.Unlock()
	l.dropKept(uncommitted)
	l.release(l.takePostponed().run)
	l.closeSources(deliveries) // first, because the publishes may wait for the room that these messages take
	l.forget(consumers...)
	return l.sync()
}

// tick looks for deliveries beyond x-consumer-timeout, and for subscriptions of basic.get that are no longer used.
func (l *lane) tick() {
	l.mu.Lock()
	due := (l.mu.timed || len(l.mu.getters) > 0) && len(l.mu.inbox) == 0
	l.mu.Unlock()
	if !due {
		return
	}
	l.post(command{do: func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for name, s := range l.mu.getters {
			if time.Since(s.used) > getterIdle && s.users == 1 {
				delete(l.mu.getters, name)
				l.leave(s)
			}
		}
		if tag := l.mu.core.Overdue(l.now()); tag != 0 {
			return wire.Errorf(wire.PreconditionFailed, "delivery acknowledgement on channel %d timed out: the delivery %d has passed its x-consumer-timeout",
				l.number, tag)
		}
		return nil
	}})
}

// overdue reports whether a delivery has passed its x-consumer-timeout.
func (l *lane) overdue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.timed && l.mu.core.Overdue(l.now()) != 0
}

// now returns the time for deadlines.
func (l *lane) now() int64 { return int64(time.Since(l.c.since)) }
