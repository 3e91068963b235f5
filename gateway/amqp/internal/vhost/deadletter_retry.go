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
	// waitingAtOnce bounds the letters that leave a retry set in one transaction. It is above lettersAtOnce, so a retry set catches up with new letters.
	waitingAtOnce = 2 * lettersAtOnce
	// buffersAtOnce bounds the buffers of one read, and setsAtOnce the reads of one round. New letters wait meanwhile.
	buffersAtOnce, setsAtOnce = 16, 8
	// The pause between two looks at a full queue doubles from firstLook to lastLook.
	firstLook, lastLook = 2 * time.Millisecond, 1024 * time.Millisecond
	// restFactor is how much longer a retry set rests than it was searched in vain, up to longestRest.
	restFactor, longestRest = 50, 3 * time.Minute
	// longestRead is the most that one read counts for that. A longer one has waited for the cluster.
	longestRead = 20 * time.Millisecond
)

// retryKey has the id of the queue that a retry set waits for. If its letters have no route, it has the id of their own queue instead.
type retryKey struct{ to, from string }

// retrySet has the buffers whose letters wait for the same thing. Its letters leave in the order of their ids.
type retrySet struct {
	buffers []*openBuffer
	target  *topology.Queue // nil without a route
	due     time.Time
	pause   time.Duration
	last    string // error

	refused targetState // of the target, when the first letter has not fitted
	most    int         // letters in the next try; 0 is no limit
	routeSearch
}

// routeSearch is the state of a retry set without a route. Its letters may have different keys, so a change of the topology makes the worker read them all.
// That happens at once if the oldest one has a route, and otherwise after a rest. While it lasts, new letters of the same queue join the retry set.
type routeSearch struct {
	searching bool
	searched  uint64        // the arrangement at the beginning of the last search
	oldest    *deadLetter   // that has stayed in that search; without its body
	wasted    time.Duration // by that search
	rests     time.Time     // until then
}

// targetState changes whenever a queue may have got room for a letter. A purge of that letter changes first.
type targetState struct {
	left            uint64
	messages, bytes int64
	first           message.ID
}

// hasWork reports whether the retry set may have letters that new ones must not pass. k may be nil.
func (set *retrySet) hasWork() bool {
	if set == nil {
		return false
	}
	return set.searching || set.target != nil && set.unread()
}

func (set *retrySet) unread() bool {
	return slices.ContainsFunc(set.buffers, func(x *openBuffer) bool { return x.unread })
}

func (set *retrySet) beginRouteSearch(arrangement uint64) {
	set.routeSearch = routeSearch{searching: true, searched: arrangement}
	for _, x := range set.buffers {
		x.rewind()
	}
}

// backOff doubles the pause. Sets with the same pause are due together, so they share one question to the leader.
func (set *retrySet) backOff() {
	set.pause = min(max(2*set.pause, firstLook), lastLook)
	now := time.Now()
	set.due = now.Add(set.pause - now.Sub(now.Truncate(set.pause)))
}

func (set *retrySet) targetStateOf(d *client.DurableInfo) targetState {
	f := targetState{left: d.Matched - d.Pending + d.Leaving, messages: d.Rules.MessageLimit, bytes: d.Rules.ByteLimit, first: ^message.ID(0)}
	for _, x := range set.buffers {
		if x.unread {
			f.first = min(f.first, x.next)
		}
	}
	return f
}

// room returns how many letters the target may take. d is its durable, or nil.
func (set *retrySet) room(d *client.DurableInfo) int {
	if d == nil || set.target.Refuses && set.target.HasZeroLimit() || set.refused == set.targetStateOf(d) {
		return 0
	}
	room := int64(cmp.Or(set.most, waitingAtOnce))
	if d.Rules.Discard == client.DiscardRefuse && d.Rules.MessageLimit > 0 {
		room = min(room, d.Rules.MessageLimit-int64(d.Pending-min(d.Pending, d.Leaving)))
	}
	return int(max(room, 0))
}

// moveWaiting serves the retry sets that are due, the most overdue ones first. The failure of one holds up no other.
func (w *deadLetterWorker) moveWaiting() error {
	w.View(w.arrange)
	var due []*retrySet
	var targets []*topology.Queue
	position := map[*retrySet]int{} // in targets
	for _, set := range w.retrySets {
		if set.hasWork() && !time.Now().Before(set.due) {
			due = append(due, set)
			if set.target != nil {
				position[set], targets = len(targets), append(targets, set.target)
			}
		}
	}
	durables := make([]*client.DurableInfo, len(targets))
	if len(targets) > 0 {
		if err := w.Describe(w.ctx, targets, func(i int, d *client.DurableInfo) { durables[i] = d }); err != nil {
			return err
		}
	}
	slices.SortFunc(due, func(a, b *retrySet) int { return a.due.Compare(b.due) })
	served := 0
	for _, set := range due {
		var err error
		switch {
		case set.target != nil && set.room(durables[position[set]]) == 0:
			set.backOff()
			continue
		case served == setsAtOnce:
			continue
		case set.target != nil:
			err = w.moveToTarget(set, durables[position[set]])
		default:
			err = w.searchOn(set)
		}
		served++
		switch {
		case err == nil:
			set.due, set.pause = time.Now(), 0
		case errors.Is(err, client.ErrOutcomeUnknown):
			return err
		default:
			w.warn("move waiting dead letters", err, &set.last)
			set.backOff()
		}
	}
	return nil
}

// moveToTarget moves the first letters of a retry set into its queue, whose durable is d.
func (w *deadLetterWorker) moveToTarget(set *retrySet, d *client.DurableInfo) error {
	letters, err := w.readSet(set, set.room(d))
	if err != nil || len(letters) == 0 {
		return err
	}
	var plans []movePlan
	w.View(func(t *topology.Topology) {
		if q := t.QueueByID(set.target.ID); q == nil || q.Gone || q.Refuses && q.HasZeroLimit() { // a deletion makes room too
			return
		}
		for _, l := range letters {
			copies, _ := l.Copies(t, []string{set.target.ID})
			plans = append(plans, movePlan{deadLetter: l, copies: copies})
		}
	})
	if len(plans) == 0 {
		return nil
	}
	switch err := w.commitMoves(plans); {
	case err == nil:
		set.most = min(2*set.most, waitingAtOnce)
		passOver(letters)
	case w.concernsAll(err):
		return err
	case len(letters) > 1:
		set.most = len(letters) / 2
	case RefusingQueue(err) != "":
		set.refused = set.targetStateOf(d)
	default:
		return fmt.Errorf("dead letter %v of durable %s: %w", letters[0].stored.ID(), letters[0].buffer.name, err)
	}
	return nil
}

// searchOn continues the search of a retry set for letters that have a route.
func (w *deadLetterWorker) searchOn(set *retrySet) error {
	began := time.Now()
	letters, err := w.readSet(set, waitingAtOnce)
	if err == nil {
		err = w.move(letters)
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(letters, func(l *deadLetter) bool { return l.pass != l.buffer.pass }) {
		return nil // the search has begun again
	}
	passOver(letters)
	if at := slices.IndexFunc(letters, func(l *deadLetter) bool { return !l.done }); at >= 0 {
		set.wasted += min(time.Since(began), longestRead)
		if set.oldest == nil && !letters[at].shared {
			set.oldest = letters[at]
			set.oldest.Body, set.oldest.stored = nil, client.Stored{}
		}
	}
	if !set.unread() {
		set.searching, set.rests = false, time.Now().Add(min(restFactor*set.wasted, longestRest))
	}
	return nil
}

// passOver makes the next read begin after these letters.
func passOver(letters []*deadLetter) {
	for _, l := range letters {
		l.buffer.next, l.buffer.unread = l.stored.ID()+1, !l.last
	}
}

// readSet returns the oldest unread letters of a retry set, at most n. It may return none, and has then learnt where some buffers begin.
// Afterwards the cache of the topology is current.
func (w *deadLetterWorker) readSet(set *retrySet, n int) (letters []*deadLetter, _ error) {
	buffers := slices.DeleteFunc(slices.Clone(set.buffers), func(x *openBuffer) bool { return !x.unread })
	slices.SortFunc(buffers, func(a, b *openBuffer) int { return cmp.Compare(a.next, b.next) })
	size, until := 0, ^message.ID(0) // no letter before until is missing
	for i, x := range buffers {
		if i == buffersAtOnce || size > letterBytes || x.next > until {
			until = min(until, x.next)
			break
		}
		some, bytes, err := w.readBuffer(x, n, letterBytes/min(len(buffers), buffersAtOnce))
		if err != nil {
			return nil, err
		}
		if len(some) > 0 && !some[len(some)-1].last {
			until = min(until, some[len(some)-1].stored.ID())
		}
		letters, size = append(letters, some...), size+bytes
	}
	letters = slices.DeleteFunc(letters, func(l *deadLetter) bool { return l.stored.ID() > until })
	slices.SortFunc(letters, func(a, b *deadLetter) int { return cmp.Compare(a.stored.ID(), b.stored.ID()) })
	return letters[:min(n, len(letters))], w.Await(w.Ticket())
}

// readBuffer returns the next letters of a buffer, and their size. It stops at n letters, or after so many bytes.
func (w *deadLetterWorker) readBuffer(x *openBuffer, n, bytes int) (letters []*deadLetter, size int, _ error) {
	for s, err := range w.c.Browse(w.ctx, w.Messages, client.OfDurable(x.name), client.FromID(max(x.next, 1)), client.Limit(n)) {
		if errors.Is(err, client.ErrNoSuchDurable) {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		l, err := w.letterOf(x, s)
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
