package vhost

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
)

const (
	// waitingAtOnce bounds the letters that leave a stack in one transaction. It is above lettersAtOnce, so a stack catches up with new letters.
	waitingAtOnce = 2 * lettersAtOnce
	// traysAtOnce bounds the trays of one read, and stacksAtOnce the reads of one round. New letters wait meanwhile.
	traysAtOnce, stacksAtOnce = 16, 8
	// The pause between two looks at a full queue doubles from firstLook to lastLook.
	firstLook, lastLook = 2 * time.Millisecond, 1024 * time.Millisecond
	// restFactor is how much longer a stack rests than it was searched in vain, up to longestRest.
	restFactor, longestRest = 50, 3 * time.Minute
	// longestRead is the most that one read counts for that. A longer one has waited for the cluster.
	longestRead = 20 * time.Millisecond
)

// stackKey has the id of the queue that a stack waits for. If its letters have no route, it has the id of their own queue instead.
type stackKey struct{ to, from string }

// stack has the trays whose letters wait for the same thing. Its letters leave in the order of their ids.
type stack struct {
	trays  []*openTray
	target *topology.Queue // nil without a route
	due    time.Time
	pause  time.Duration
	last   string // error

	refused filling // of the target, when the first letter has not fitted
	most    int     // letters in the next try; 0 is no limit
	search
}

// search is the state of a stack without a route. Its letters may have different keys, so a change of the topology makes the mover read them all.
// That happens at once if the oldest one has a route, and otherwise after a rest. While it lasts, new letters of the same queue join the stack.
type search struct {
	searching bool
	searched  uint64        // the arrangement at the beginning of the last search
	oldest    *letter       // that has stayed in that search; without its body
	wasted    time.Duration // by that search
	rests     time.Time     // until then
}

// filling changes whenever a queue may have got room for a letter. A purge of that letter changes first.
type filling struct {
	left            uint64
	messages, bytes int64
	first           message.ID
}

// hasWork reports whether the stack may have letters that new ones must not pass. k may be nil.
func (k *stack) hasWork() bool {
	if k == nil {
		return false
	}
	return k.searching || k.target != nil && k.unread()
}

func (k *stack) unread() bool {
	return slices.ContainsFunc(k.trays, func(x *openTray) bool { return x.unread })
}

func (k *stack) beginSearch(arrangement uint64) {
	k.search = search{searching: true, searched: arrangement}
	for _, x := range k.trays {
		x.rewind()
	}
}

// postpone doubles the pause. Stacks with the same pause are due together, so they share one question to the leader.
func (k *stack) postpone() {
	k.pause = min(max(2*k.pause, firstLook), lastLook)
	now := time.Now()
	k.due = now.Add(k.pause - now.Sub(now.Truncate(k.pause)))
}

func (k *stack) fillingOf(d *client.DurableInfo) filling {
	f := filling{left: d.Matched - d.Pending + d.Leaving, messages: d.Rules.MessageLimit, bytes: d.Rules.ByteLimit, first: ^message.ID(0)}
	for _, x := range k.trays {
		if x.unread {
			f.first = min(f.first, x.next)
		}
	}
	return f
}

// room returns how many letters the target may take. d is its durable, or nil.
func (k *stack) room(d *client.DurableInfo) int {
	if d == nil || k.target.Refuses && k.target.Roomless() || k.refused == k.fillingOf(d) {
		return 0
	}
	room := int64(cmp.Or(k.most, waitingAtOnce))
	if d.Rules.Discard == client.DiscardRefuse && d.Rules.MessageLimit > 0 {
		room = min(room, d.Rules.MessageLimit-int64(d.Pending-min(d.Pending, d.Leaving)))
	}
	return int(max(room, 0))
}

// moveWaiting serves the stacks that are due, the most overdue ones first. The failure of one holds up no other.
func (m *mover) moveWaiting() error {
	m.View(m.arrange)
	var due []*stack
	var targets []*topology.Queue
	position := map[*stack]int{} // in targets
	for _, k := range m.stacks {
		if k.hasWork() && !time.Now().Before(k.due) {
			due = append(due, k)
			if k.target != nil {
				position[k], targets = len(targets), append(targets, k.target)
			}
		}
	}
	durables := make([]*client.DurableInfo, len(targets))
	if len(targets) > 0 {
		if err := m.Describe(m.ctx, targets, func(i int, d *client.DurableInfo) { durables[i] = d }); err != nil {
			return err
		}
	}
	slices.SortFunc(due, func(a, b *stack) int { return a.due.Compare(b.due) })
	served := 0
	for _, k := range due {
		var err error
		switch {
		case k.target != nil && k.room(durables[position[k]]) == 0:
			k.postpone()
			continue
		case served == stacksAtOnce:
			continue
		case k.target != nil:
			err = m.refill(k, durables[position[k]])
		default:
			err = m.searchOn(k)
		}
		served++
		switch {
		case err == nil:
			k.due, k.pause = time.Now(), 0
		case errors.Is(err, client.ErrOutcomeUnknown):
			return err
		default:
			m.warn("move waiting dead letters", err, &k.last)
			k.postpone()
		}
	}
	return nil
}

// refill moves the first letters of a stack into its queue, whose durable is d.
func (m *mover) refill(k *stack, d *client.DurableInfo) error {
	letters, err := m.readStack(k, k.room(d))
	if err != nil || len(letters) == 0 {
		return err
	}
	var plans []placement
	m.View(func(t *topology.Topology) {
		if q := t.QueueByID(k.target.ID); q == nil || q.Gone || q.Refuses && q.Roomless() { // a deletion makes room too
			return
		}
		for _, l := range letters {
			copies, _ := l.Copies(t, []string{k.target.ID})
			plans = append(plans, placement{letter: l, copies: copies})
		}
	})
	if len(plans) == 0 {
		return nil
	}
	switch err := m.carryOut(plans); {
	case err == nil:
		k.most = min(2*k.most, waitingAtOnce)
		passOver(letters)
	case m.concernsAll(err):
		return err
	case len(letters) > 1:
		k.most = len(letters) / 2
	case RefusingQueue(err) != "":
		k.refused = k.fillingOf(d)
	default:
		return fmt.Errorf("dead letter %v of durable %s: %w", letters[0].stored.ID(), letters[0].in.name, err)
	}
	return nil
}

// searchOn continues the search of a stack for letters that have a route.
func (m *mover) searchOn(k *stack) error {
	began := time.Now()
	letters, err := m.readStack(k, waitingAtOnce)
	if err == nil {
		err = m.place(letters)
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(letters, func(l *letter) bool { return l.pass != l.in.pass }) {
		return nil // the search has begun again
	}
	passOver(letters)
	if at := slices.IndexFunc(letters, func(l *letter) bool { return !l.done }); at >= 0 {
		k.wasted += min(time.Since(began), longestRead)
		if k.oldest == nil && !letters[at].shared {
			k.oldest = letters[at]
			k.oldest.Body, k.oldest.stored = nil, client.Stored{}
		}
	}
	if !k.unread() {
		k.searching, k.rests = false, time.Now().Add(min(restFactor*k.wasted, longestRest))
	}
	return nil
}

// passOver makes the next read begin after these letters.
func passOver(letters []*letter) {
	for _, l := range letters {
		l.in.next, l.in.unread = l.stored.ID()+1, !l.last
	}
}

// readStack returns the oldest unread letters of a stack, at most n. It may return none, and has then learnt where some trays begin.
// Afterwards the copy of the topology is current.
func (m *mover) readStack(k *stack, n int) (letters []*letter, _ error) {
	trays := slices.DeleteFunc(slices.Clone(k.trays), func(x *openTray) bool { return !x.unread })
	slices.SortFunc(trays, func(a, b *openTray) int { return cmp.Compare(a.next, b.next) })
	size, until := 0, ^message.ID(0) // no letter before until is missing
	for i, x := range trays {
		if i == traysAtOnce || size > letterBytes || x.next > until {
			until = min(until, x.next)
			break
		}
		some, bytes, err := m.readTray(x, n, letterBytes/min(len(trays), traysAtOnce))
		if err != nil {
			return nil, err
		}
		if len(some) > 0 && !some[len(some)-1].last {
			until = min(until, some[len(some)-1].stored.ID())
		}
		letters, size = append(letters, some...), size+bytes
	}
	letters = slices.DeleteFunc(letters, func(l *letter) bool { return l.stored.ID() > until })
	slices.SortFunc(letters, func(a, b *letter) int { return cmp.Compare(a.stored.ID(), b.stored.ID()) })
	return letters[:min(n, len(letters))], m.Await(m.Ticket())
}

// readTray returns the next letters of a tray, and their size. It stops at n letters, or after so many bytes.
func (m *mover) readTray(x *openTray, n, bytes int) (letters []*letter, size int, _ error) {
	for s, err := range m.c.Browse(m.ctx, m.Messages, client.OfDurable(x.name), client.FromID(max(x.next, 1)), client.Limit(n)) {
		if errors.Is(err, client.ErrNoSuchDurable) {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		l, err := m.letterOf(x, s)
		if err != nil {
			return nil, 0, fmt.Errorf("dead letter %v of durable %s: %w", s.ID(), x.name, err)
		}
		letters, size = append(letters, l), size+len(l.Body)+len(l.Encoded)
		if size > bytes {
			break
		}
	}
	if len(letters) == 0 {
		x.unread = false
		return nil, 0, nil
	}
	x.next = letters[0].stored.ID()
	letters[len(letters)-1].last = len(letters) < n && size <= bytes
	return letters, size, nil
}
