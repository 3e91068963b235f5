package amqp

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/channelstate"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// channel is an AMQP channel. It carries out its methods in their order. Its worker is the goroutine of work.
type channel struct {
	conn   *connection
	host   *vhost.Host
	number uint16
	done   chan struct{} // closed when end has finished

	// Only the connection's reader uses these.
	assembler channelstate.Assembler
	incoming  *publish
	repeats   bool // the client has selected confirms or transactions, so it learns the outcomes of its publishes

	// Only the worker uses these.
	lastQueue string // an empty name stands for it
	reply     *consumer
	pool      *client.Pool
	postponed postponed
	pipeline  *pipeline      // that has got all copies of the outbox, or nil
	after     uint64         // of its present command
	failure   error          // that has closed the channel
	draining  bool           // it has ended, but still stores publishes; see connection_shutdown.go
	unstored  sync.WaitGroup // publishes without an outcome

	mu struct {
		sync.Mutex
		state          channelstate.State[unacked, *publish]
		inbox          []command // the input memory bounds it
		before         int       // how many unfinished commands precede settlements
		changing       int       // how many unfinished methods precede basic.nack and basic.reject
		working        bool
		ended          bool
		prefetch       int // of each new consumer; 0 for no limit
		globalPrefetch int // of all consumers together; 0 for none

		outbox  outbox
		storing chan struct{} // while a goroutine empties the outbox; closed afterwards
		lost    error         // why a message without a confirmation was not stored

		waiting []waitingSettlement // in their order; the prefetch bounds them
		dropped []settlement        // those that have followed a lost publish
		invalid bool                // see lostPublish

		consumers     map[string]*consumer       // by tag
		getters       map[string]*subscription   // by the id of their queue, or by the name that stands for a durable
		subscriptions map[*subscription]struct{} // all that are open
		unflushed     []*subscription
		settled       bool // basic.get must wait for a settlement; see noteSettled
		acked         bool // only get-empty must wait for one
		timed         bool // a delivery had a deadline
	}
}

// command is one of a method, a publish, or work that the gateway itself has for the channel.
type command struct {
	method  *wire.Method
	cost    int64  // of the method, in the input memory
	after   uint64 // the number of the last publish before the method; see settle_order.go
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

func newChannel(c *connection, number uint16) *channel {
	ch := &channel{conn: c, host: c.vhost.host, number: number, done: make(chan struct{})}
	ch.mu.consumers, ch.mu.getters, ch.mu.subscriptions = map[string]*consumer{}, map[string]*subscription{}, map[*subscription]struct{}{}
	return ch
}

func (ch *channel) send(m *wire.Method) { ch.conn.out.send(ch.number, m) }

// submit adds a command. It never waits.
func (ch *channel) submit(cmd command) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.submitLocked(cmd)
}

func (ch *channel) submitLocked(cmd command) {
	if ch.mu.ended && cmd.do != nil { // so nothing begins after the connection has waited for its channels
		return
	}
	if cmd.precedes() {
		ch.mu.before++
	}
	if cmd.changes() {
		ch.mu.changing++
	}
	ch.mu.inbox = append(ch.mu.inbox, cmd)
	if !ch.mu.working {
		ch.mu.working = true
		ch.conn.working.Go(ch.work)
	}
}

func (ch *channel) work() {
	var done []command
	for {
		clear(done)
		ch.mu.Lock()
		commands := ch.mu.inbox
		ch.mu.inbox, ch.mu.working = done[:0], len(commands) > 0
		if cap(done) > 16 {
			ch.mu.inbox = nil
		}
		ch.mu.Unlock()
		if len(commands) == 0 {
			return
		}
		for done = commands; len(commands) > 0; {
			precedes, changes := commands[0].precedes(), commands[0].changes()
			n := ch.run(commands)
			commands = commands[n:]
			ch.mu.Lock()
			if precedes {
				ch.mu.before -= n
			}
			if changes {
				ch.mu.changing--
			}
			ch.mu.Unlock()
		}
	}
}

// run carries out the first command, or all publishes at the beginning. It returns their number.
func (ch *channel) run(commands []command) int {
	ch.resumeBefore(commands[0])
	cmd, ended := commands[0], ch.mu.ended // only the worker changes it
	switch {
	case cmd.publish != nil:
		var run []*publish
		for len(run) < len(commands) && commands[len(run)].publish != nil {
			run = append(run, commands[len(run)].publish)
		}
		clear(commands[:len(run)]) // so a long run does not keep the copies of its finished messages
		if ended && (!ch.draining || ch.loss() != nil) {
			ch.discard(run, cmp.Or[error](ch.failure, errChannelEnded))
		} else {
			ch.fail(ch.publish(run), wire.BasicPublish)
		}
		return len(run)
	case cmd.method != nil:
		ch.after = cmd.after
		if !ended {
			ch.fail(ch.handle(cmd.method), cmd.method.ID)
		}
		if cmd.method.ID == wire.TxSelect { // a draining channel commits nothing
			ch.draining = false
		}
		if cmd.method.ID == wire.ChannelClose && !ch.draining && (ch.loss() == nil || ch.conn.ctx.Err() == nil) { // else the connection's end is the answer
			ch.send(&wire.Method{ID: wire.ChannelCloseOK})
		}
		ch.conn.inputMemory.release(cmd.cost)
	case !ended:
		ch.fail(cmd.do(), 0)
	}
	return 1
}

// fail closes the channel or the connection if there is an error. The client learns it when its messages have gone back.
func (ch *channel) fail(err error, cause wire.ID) {
	if err == nil {
		return
	}
	ch.conn.noteFailure(err)
	ch.failure = cmp.Or(ch.failure, err)
	e := amqpError(err, cause)
	if !e.Code.Soft() {
		ch.conn.fail(e)
	}
	_ = ch.end() // the first error counts
	ch.draining = false
	if e.Code.Soft() {
		ch.conn.gateway.counts.channelErrors.Add(1)
		ch.conn.logRefusal(e.Cause, e.Error())
		ch.send(e.Close(wire.ChannelClose))
	}
}

// handle carries out a method. All but settlements first wait until the channel's earlier publishes and settlements have taken effect.
func (ch *channel) handle(m *wire.Method) error {
	switch m.ID {
	case wire.BasicAck, wire.BasicNack, wire.BasicReject:
		ch.mu.Lock()
		defer ch.mu.Unlock()
		return ch.settle(m, ch.after)
	case wire.ChannelClose:
		return ch.end()
	}
	do, ok := methods[m.ID]
	if !ok {
		return wire.Errorf(wire.CommandInvalid, "unimplemented method: a client cannot send %v here", m.ID)
	}
	if (m.ID == wire.BasicCancel || m.ID == wire.BasicQos) && ch.stalls() { // a consumer that ends must reach its close
		ch.flush()
	} else if err := ch.catchUp(m.ID != wire.BasicGet); err != nil {
		return err
	}
	if err := context.Cause(ch.conn.methodsCtx); err != nil {
		return err
	}
	answer, err := ch.retryWhileReadOnly(m, do)
	if err == nil && answer != nil && !m.NoWait {
		ch.send(answer)
	}
	return err
}

// stalls waits a while until the channel's publishes have their outcomes, and its settlements have followed. It reports whether some still wait.
func (ch *channel) stalls() bool {
	ch.mu.Lock()
	storing := ch.mu.storing
	ch.mu.Unlock()
	late := time.After(blockedTicks * tickEvery)
	if storing != nil {
		select {
		case <-storing:
		case <-late:
			return true
		}
	}
	return !ch.awaitSettlements(late)
}

// methods has those that return their answer, or nil if they have sent it or have none.
var methods map[wire.ID]func(*channel, *wire.Method) (*wire.Method, error)

func init() {
	methods = map[wire.ID]func(*channel, *wire.Method) (*wire.Method, error){
		wire.ExchangeDeclare: (*channel).declareExchange, wire.ExchangeDelete: (*channel).deleteExchange,
		wire.ExchangeBind: (*channel).bind, wire.ExchangeUnbind: (*channel).bind,
		wire.QueueDeclare: (*channel).declareQueue, wire.QueueDelete: (*channel).deleteQueue, wire.QueuePurge: (*channel).purge,
		wire.QueueBind: (*channel).bind, wire.QueueUnbind: (*channel).bind,
		wire.BasicQos: (*channel).qos, wire.BasicConsume: (*channel).consume, wire.BasicCancel: (*channel).cancel, wire.BasicGet: (*channel).get,
		wire.BasicRecover: (*channel).recover, wire.BasicRecoverAsync: (*channel).recover,
		wire.ConfirmSelect: (*channel).selectMode, wire.TxSelect: (*channel).selectMode,
		wire.TxCommit: (*channel).commitPostponed, wire.TxRollback: (*channel).rollback,
		wire.ChannelFlow:   (*channel).flow,
		wire.AccessRequest: func(*channel, *wire.Method) (*wire.Method, error) { return &wire.Method{ID: wire.AccessRequestOK}, nil },
	}
}

func (ch *channel) flow(m *wire.Method) (*wire.Method, error) {
	if !m.Active {
		return nil, wire.Errorf(wire.NotImplemented, "active=false")
	}
	return &wire.Method{ID: wire.ChannelFlowOK, Active: true}, nil
}

// sync waits until the channel's publishes and settlements have taken effect. It returns why a message was lost, if the client cannot know that.
func (ch *channel) sync() error { return ch.catchUp(true) }

// catchUp is sync. Without all, it need not wait for most acknowledgements: see noteSettled. So basic.get waits for no write.
func (ch *channel) catchUp(all bool) error {
	ch.unstored.Wait()
	ch.awaitSettlements(nil)
	ch.mu.Lock()
	settled := ch.mu.settled
	ch.mu.settled = false
	ch.mu.Unlock()
	var err error
	if all {
		ch.flush()
	} else if settled {
		err = ch.flushOrFail()
	}
	return cmp.Or(ch.loss(), err)
}

// loss returns why a message was lost, if the client cannot know that from a confirmation.
func (ch *channel) loss() error {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.mu.lost
}

// closeFor notes a loss, and lets the worker close the channel for it. The caller holds the lock.
func (ch *channel) closeFor(lost error) {
	if ch.mu.lost == nil {
		ch.mu.lost = lost
		ch.submitLocked(command{do: ch.sync})
	}
}

func (ch *channel) confirms() bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.mu.state.Confirming()
}

// end stores what the channel has published and settled, and gives back the messages that it holds. Calling it again is harmless.
func (ch *channel) end() error {
	if ch.mu.ended {
		return nil
	}
	defer close(ch.done)
	ch.conn.ending.Add(1)
	consumers := ch.stopConsumers()
	ch.conn.ending.Add(-1)
	ch.endSettlements(consumers)
	ch.flush()
	ch.mu.Lock()
	ch.mu.ended = true
	deliveries, uncommitted := ch.mu.state.Close()
	ch.mu.Unlock()
	ch.dropKept(uncommitted)
	ch.release(ch.takePostponed().run)
	ch.closeSubscriptions(deliveries) // first, because the publishes may wait for the room that these messages take
	ch.unregisterConsumers(consumers...)
	return ch.sync()
}

// tick looks for deliveries beyond x-consumer-timeout, and for subscriptions of basic.get that are no longer used.
func (ch *channel) tick() {
	ch.mu.Lock()
	due := (ch.mu.timed || len(ch.mu.getters) > 0) && len(ch.mu.inbox) == 0
	ch.mu.Unlock()
	if !due {
		return
	}
	ch.submit(command{do: func() error {
		ch.mu.Lock()
		defer ch.mu.Unlock()
		for name, s := range ch.mu.getters {
			if time.Since(s.used) > getterIdle && s.refs == 1 {
				delete(ch.mu.getters, name)
				ch.unref(s)
			}
		}
		if tag := ch.mu.state.Overdue(ch.now()); tag != 0 {
			return wire.Errorf(wire.PreconditionFailed, "delivery acknowledgement on channel %d timed out: the delivery %d has passed its x-consumer-timeout",
				ch.number, tag)
		}
		return nil
	}})
}

// overdue reports whether a delivery has passed its x-consumer-timeout.
func (ch *channel) overdue() bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.mu.timed && ch.mu.state.Overdue(ch.now()) != 0
}

// now returns the time for deadlines.
func (ch *channel) now() int64 { return int64(time.Since(ch.conn.since)) }

func (ch *channel) selectMode(m *wire.Method) (*wire.Method, error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if m.ID == wire.ConfirmSelect {
		return &wire.Method{ID: wire.ConfirmSelectOK}, ch.mu.state.SelectConfirms()
	}
	return &wire.Method{ID: wire.TxSelectOK}, ch.mu.state.SelectTransactions()
}
