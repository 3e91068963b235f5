package amqp

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
)

// After a lost bet, a login does not bet for betPauseFactor times as long as that bet took, within these bounds. So it
// wastes little while the routes change without pause, or the store is full.
const (
	betPauseFactor = 16
	leastBetPause  = 20 * time.Millisecond
	mostBetPause   = time.Second
)

// betPool joins the bets of all connections of a login. One transaction is under way, and the next one takes all bets that wait.
// These have one stake, and at most batchBytes. A lane whose bet does not fit reads the head instead.
type betPool struct {
	resumes atomic.Pointer[time.Time] // the end of the last pause

	mu struct {
		sync.Mutex
		waiting []*placedBet
		bytes   int
		busy    bool // commitBets runs
	}
}

// placedBet is a bet in a pool. The pool reads its messages only under the lock, and while it waits.
type placedBet struct {
	bet
	copies   int
	done     chan struct{} // closed when the fields below are set
	receipts []client.Receipt
	err      error
}

func (q *betPool) pauses() bool {
	resumes := q.resumes.Load()
	return resumes != nil && time.Until(*resumes) > 0
}

// note takes the outcome of a transaction with bets.
func (q *betPool) note(began time.Time, err error) {
	if err != nil {
		pause := min(max(betPauseFactor*time.Since(began), leastBetPause), mostBetPause)
		q.resumes.Store(new(time.Now().Add(pause)))
	}
}

// add adds a bet if it fits. first says that the caller must start commitBets.
func (q *betPool) add(b *placedBet) (fits, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.mu.waiting) > 0 && (q.mu.waiting[0].stake != b.stake || q.mu.bytes+b.bytes > batchBytes) {
		return false, false
	}
	q.mu.waiting = append(q.mu.waiting, b)
	q.mu.bytes += b.bytes
	first, q.mu.busy = !q.mu.busy, true
	return true, first
}

// remove takes a bet out, if it still waits.
func (q *betPool) remove(b *placedBet) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.mu.waiting, b)
	if at >= 0 {
		q.mu.waiting = slices.Delete(q.mu.waiting, at, at+1)
		q.mu.bytes -= b.bytes
	}
}

// take returns the waiting bets, and a transaction with their messages. If there are none, commitBets must end.
func (q *betPool) take(c *client.Client) (bets []*placedBet, tx *client.Tx) {
	q.mu.Lock()
	defer q.mu.Unlock()
	bets = q.mu.waiting
	q.mu.waiting, q.mu.bytes, q.mu.busy = nil, 0, len(bets) > 0
	if len(bets) == 0 {
		return nil, nil
	}
	tx = c.Tx()
	for _, b := range bets {
		b.copies = b.addTo(tx)
	}
	return bets, tx
}

// addTo adds the copies to a transaction, and returns their number.
func (b *bet) addTo(tx *client.Tx) (copies int) {
	for _, p := range b.run {
		for _, c := range p.copies {
			c.AddTo(tx, p.endpoint)
		}
		copies += len(p.copies)
	}
	return copies
}

// place returns the outcome of a bet, with a receipt for each copy. Like a read of the head, it waits only for a leader and its majority.
// So the acknowledgements behind a bet never wait for room, or for the end of a suspension.
func (s *sharedClient) place(by *connection, b bet) ([]client.Receipt, error) {
	ctx := by.publishing()
	c, _, err := s.open(by.door, false)
	if err != nil || ctx.Err() != nil {
		return nil, errNoBet
	}
	placed := &placedBet{bet: b, done: make(chan struct{})}
	fits, first := s.bets.add(placed)
	if !fits {
		return nil, errNoBet
	}
	if first {
		by.door.running.Go(func() { s.commitBets(by.door, c) })
	}
	select {
	case <-placed.done:
		return placed.receipts, placed.err
	case <-ctx.Done():
	}
	s.bets.remove(placed)
	return nil, fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, context.Cause(ctx))
}

// commitBets runs while the pool has bets. The end of the client or of the virtual host ends its transaction.
func (s *sharedClient) commitBets(d *door, c *client.Client) {
	for v := s.key.vhost; ; {
		bets, tx := s.bets.take(c)
		if len(bets) == 0 {
			return
		}
		began := time.Now()
		receipts, err := v.host.Commit(v.ctx, v.host.Expect(tx, bets[0].stake).FailFast())
		s.bets.note(began, err)
		for _, b := range bets {
			d.counts.bets.add(len(b.run), err)
			b.err = err
			if err == nil {
				b.receipts, receipts = receipts[:b.copies], receipts[b.copies:]
			}
			close(b.done)
		}
	}
}

// betCounts counts the messages of bets by their outcome.
type betCounts struct{ won, lost atomic.Uint64 }

func (n *betCounts) add(messages int, err error) {
	if err == nil {
		n.won.Add(uint64(messages))
	} else if hadNoEffect(err) {
		n.lost.Add(uint64(messages))
	}
}
