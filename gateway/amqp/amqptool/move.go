package amqptool

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// A move browses its queue, so it takes nothing from consumers and counts no delivery. It collects the chosen messages by their targets,
// and hands them to the leader in steps. Each step is one transaction, and the mover keeps no state: it may die at any moment.
//
// Each chosen message is counted once, as moved or with the reason why not. If 5 letters have died in a, which has room for 3,
// and 2 in the deleted queue b, the result is: 3 moved to a, 2 left because a is full, and 2 because b does not exist.

const (
	// collectedMessages and collectedBytes bound the copies that wait for their steps.
	collectedMessages = 2048
	collectedBytes    = 2 << 20
	// maxReasons bounds Moved.Left. Each message may name another missing queue.
	maxReasons = 100
)

// Moving says what a move takes, and where to. A message must meet all conditions.
type Moving struct {
	From    string // a queue, or the durable that a lost queue has left
	To      string // empty: the queue in which each message has died last
	IDs     []message.ID
	Search  string // see amqpview.Contains; in upper or lower case
	DiedIn  string
	Count   uint64     // the most messages to take; 0 is no limit
	Until   message.ID // the last id to take; 0 is the last one at the start
	Lineage uint64     // in which IDs and Until were seen; 0 is any
	DryRun  bool
	// Progress, if set, learns how many messages have moved. It must not block.
	Progress func(moved uint64)
}

// Moved is the result of a move. That of a dry run counts held messages and those without room as moved, and warns of them.
type Moved struct {
	VHost    string     `json:"vhost"`
	Queue    string     `json:"queue"`
	Messages uint64     `json:"messages"`
	Targets  []Arrival  `json:"targets"`
	Left     []Leftover `json:"left"`
	Warnings []string   `json:"warnings"`
	DryRun   bool       `json:"dry_run,omitempty"`

	Until   message.ID `json:"until_id,omitempty"` // the last chosen message
	Lineage uint64     `json:"-"`
}

// Arrival counts the messages that a queue has got.
type Arrival struct {
	Queue    string `json:"queue"`
	Messages uint64 `json:"messages"`
}

// Leftover counts chosen messages that have not moved.
type Leftover struct {
	Messages uint64 `json:"messages"`
	Why      string `json:"why"`
}

// mover carries out one move. One goroutine owns it.
type mover struct {
	Moving
	c       *client.Client
	host    *vhost.Host
	durable string
	result  *Moved

	targets          []*target
	named            map[string]*target
	taken            uint64 // messages that have got a target
	collected, bytes int    // of the copies that wait in the targets
}

// Move moves messages from a queue to others, each exactly once. It needs administer and browse. Its result is valid also with an error.
func Move(ctx context.Context, c *client.Client, v realm.VirtualHost, what Moving) (*Moved, error) {
	result := &Moved{VHost: v.Name, Queue: what.From, Targets: []Arrival{}, Left: []Leftover{}, Warnings: []string{}, DryRun: what.DryRun}
	h, err := openAsUser(ctx, c, v)
	if err != nil {
		return result, err
	}
	defer h.Close()
	m := &mover{Moving: what, c: c, host: h, result: result, named: map[string]*target{}}
	m.IDs = slices.Compact(slices.Sorted(slices.Values(m.IDs)))
	if err := h.Read(m.findQueues); err != nil {
		return result, err
	}
	if err := m.warnOfWaiting(ctx); err != nil {
		return result, err
	}
	err = m.run(ctx)
	if errors.Is(err, client.ErrNoSuchDurable) && !errors.Is(err, client.ErrOutcomeUnknown) && m.taken == 0 {
		err = noQueue(v.Name, m.From)
	}
	slices.SortFunc(m.targets, func(a, b *target) int { return cmp.Compare(a.Name, b.Name) })
	for _, t := range m.targets {
		if t.moved > 0 {
			result.Targets, result.Warnings = append(result.Targets, Arrival{t.Name, t.moved}), append(result.Warnings, t.dangers()...)
		}
	}
	if err == nil && m.DryRun && result.Messages > 0 {
		err = m.forecast(ctx)
	}
	return result, err
}

func (m *mover) findQueues(t *topology.Topology) error {
	switch from := t.Queue(m.From); {
	case from != nil:
		m.durable = from.DurableName()
	case IsDurableOfQueue(m.From):
		m.durable = m.From
	default:
		return noQueue(m.host.Name, m.From)
	}
	switch to := t.Queue(m.To); {
	case m.To == "":
	case to == nil:
		return noQueue(m.host.Name, m.To)
	case to.DurableName() == m.durable:
		return invalidf("the messages are in queue %q already; name another one", m.To)
	}
	return nil
}

// warnOfWaiting names the dead letters that will fill the queue again.
func (m *mover) warnOfWaiting(ctx context.Context) error {
	waiting, err := m.host.WaitingLetters(ctx)
	id := queuename.IDOf(m.durable)
	if n := waiting[id].For; n > 0 {
		m.result.Warnings = append(m.result.Warnings, fmt.Sprintf("further dead letters (%d) wait for room in queue %q; repeat the move for them", n, m.From))
	}
	if n := waiting[id].From; n > 0 {
		m.result.Warnings = append(m.result.Warnings, fmt.Sprintf("dead letters of queue %q (%d) wait for room or a route, and do not move", m.From, n))
	}
	return err
}

// run reads the queue up to the last message that it had at the start. So a message that dies again does not circle.
func (m *mover) run(ctx context.Context) error {
	options, last := []client.BrowseOption{client.OfDurable(m.durable)}, cmp.Or(m.Until, ^message.ID(0))
	if len(m.IDs) > 0 {
		options, last = append(options, client.FromID(max(m.IDs[0], 1))), min(last, m.IDs[len(m.IDs)-1])
	} else if m.Count > 0 { // consumers hold the oldest messages, which would use up the count
		options = append(options, client.Free())
	}
	search, missing := bytes.ToLower([]byte(m.Search)), len(m.IDs)
	for stored, err := range m.c.Browse(ctx, m.host.Messages, options...) {
		if err != nil {
			return err
		}
		m.result.Lineage = stored.Version().Lineage
		if m.Lineage != 0 && m.Lineage != m.result.Lineage {
			return refusef("EPOCH_CHANGED", "the ids may name other messages now: a saved state was loaded, or they are from another store; browse again")
		}
		if stored.ID() > last {
			break
		}
		if _, named := slices.BinarySearch(m.IDs, stored.ID()); !named && len(m.IDs) > 0 {
			continue
		}
		s, err := stored.Message()
		if err != nil {
			return fmt.Errorf("message %v: %w", stored.ID(), err)
		}
		if amqpview.Contains(&s, search) && m.collect(stored.ID(), &s) {
			m.result.Until = stored.ID()
			missing--
		}
		if m.Count > 0 && m.taken == m.Count {
			return m.flush(ctx)
		}
		if m.collected >= collectedMessages || m.bytes >= collectedBytes {
			if err := m.flush(ctx); err != nil {
				return err
			}
		}
	}
	m.leave(uint64(max(missing, 0)), "the queue has no such message with that id; perdure amqp browse lists the ids")
	return m.flush(ctx)
}

// collect gives a message to its target, or counts why it stays. It reports false if the message has not died where the caller asks.
func (m *mover) collect(id message.ID, s *message.Message) bool {
	letter := vhost.Load(s, m.host.Messages, false)
	invalid := letter.Parse()
	deaths, diedIn := amqpview.Deaths(letter.Headers), ""
	if len(deaths) > 0 {
		diedIn = deaths[0].Queue
	}
	if m.DiedIn != "" && m.DiedIn != diedIn {
		return false
	}
	name := cmp.Or(m.To, diedIn)
	switch t := m.target(name); {
	case invalid != nil:
		m.leave(1, "the properties are not valid: "+invalid.Error())
	case name == "":
		m.leave(1, "the header x-death names no queue; name the target yourself")
	case t == nil:
		m.leave(1, fmt.Sprintf("queue %.255q does not exist; declare it, or name another target", name))
	case t.DurableName() == m.durable:
		m.leave(1, "the header x-death names this same queue; name the target yourself")
	case letter.ExpiresAtOnce(t.Queue):
		m.leave(1, fmt.Sprintf("queue %q would keep nothing, because of a limit of 0 or a time to live below 100 ms; name another target", name))
	case m.DryRun:
		m.taken++
		m.count(t, 1)
		t.expiring = t.expiring || letter.Has(wire.HasExpiration)
	default:
		t.expiring = t.expiring || letter.Has(wire.HasExpiration)
		readdress(&letter, deaths, name)
		moved := letter.MovedTo(t.Queue)
		moved.Body = bytes.Clone(moved.Body) // it would keep its whole batch in memory
		t.ids, t.copies = append(t.ids, id), append(t.copies, moved)
		m.taken, m.collected, m.bytes = m.taken+1, m.collected+1, m.bytes+len(letter.Body)+len(letter.Encoded)
	}
	return true
}

// readdress gives a letter the exchange and the routing key that it had in a queue, if it has died there.
// Consumers choose their handler by them, and Celery sends its retries there.
func readdress(letter *vhost.Message, deaths []amqpview.Death, queue string) {
	for _, d := range deaths {
		if d.Queue == queue && len(d.RoutingKeys) > 0 && max(len(d.Exchange), len(d.RoutingKeys[0])) <= wire.MaxShort {
			letter.Exchange, letter.Key = d.Exchange, d.RoutingKeys[0]
			return
		}
	}
}

// target returns the queue with a name, or nil.
func (m *mover) target(name string) *target {
	if m.named[name] == nil {
		m.host.View(func(t *topology.Topology) {
			if q := t.Queue(name); q != nil {
				m.named[name] = &target{Queue: q}
				m.targets = append(m.targets, m.named[name])
			}
		})
	}
	return m.named[name]
}

func (m *mover) count(t *target, moved uint64) {
	t.moved += moved
	m.result.Messages += moved
	if m.Progress != nil {
		m.Progress(m.result.Messages)
	}
}

// leave counts messages that do not move.
func (m *mover) leave(messages uint64, why string) {
	left := m.result.Left
	switch at := slices.IndexFunc(left, func(l Leftover) bool { return l.Why == why }); {
	case messages == 0:
	case at >= 0:
		left[at].Messages += messages
	case len(left) == maxReasons:
		left[maxReasons-1] = Leftover{left[maxReasons-1].Messages + messages, "further reasons; choose fewer messages to see them"}
	default:
		m.result.Left = append(left, Leftover{messages, why})
	}
}
