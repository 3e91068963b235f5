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

// After an abort, a login makes no optimistic publish for optimisticPauseFactor times as long as that attempt took, within these bounds. So it
// wastes little while the routes change without pause, or the store is full.
const (
	optimisticPauseFactor = 16
	minOptimisticPause    = 20 * time.Millisecond
	maxOptimisticPause    = time.Second
)

// Where even the fastest commit takes slowCommit, up to overlappingCommits transactions share that time, as the batches of a Go
// publisher do. A channel has only one optimistic publish under way, so its order holds.
const (
	slowCommit         = 10 * time.Millisecond
	overlappingCommits = 8
)

// groupCommit joins the optimistic publishes of all connections of a login. While a transaction is under way, the next one takes all that wait.
// These have one revision of the routes, and at most batchBytes. A channel whose publish does not fit reads the head instead.
type groupCommit struct {
	resumes atomic.Pointer[time.Time] // the end of the last pause
	fastest atomic.Int64              // the least time for a commit; 0 before the first one
	flying  atomic.Int32              // transactions under way

	mu struct {
		sync.Mutex
		waiting []*commitRequest
		bytes   int
		busy    bool // runGroupCommit runs
	}
}

// commitRequest is an optimistic publish that waits for a groupCommit, which reads its messages only under the lock, and while it waits.
type commitRequest struct {
	optimisticPublish
	copies   int
	done     chan struct{} // closed when the fields below are set
	receipts []client.Receipt
	err      error
}

func (gc *groupCommit) pauses() bool {
	resumes := gc.resumes.Load()
	return resumes != nil && time.Until(*resumes) > 0
}

// note takes the outcome of a transaction with optimistic publishes.
func (gc *groupCommit) note(began time.Time, err error) {
	if err != nil {
		pause := min(max(optimisticPauseFactor*time.Since(began), minOptimisticPause), maxOptimisticPause)
		gc.resumes.Store(new(time.Now().Add(pause)))
		return
	}
	took, was := int64(max(time.Since(began), 1)), gc.fastest.Load()
	if was == 0 || took < was {
		gc.fastest.CompareAndSwap(was, took)
	}
}

// add adds a request if it fits. first says that the caller must start runGroupCommit.
func (gc *groupCommit) add(r *commitRequest) (fits, first bool) {
	gc.mu.Lock()
	defer gc.mu.Unlock()
	if len(gc.mu.waiting) > 0 && (gc.mu.waiting[0].revision != r.revision || gc.mu.bytes+r.bytes > batchBytes) {
		return false, false
	}
	gc.mu.waiting = append(gc.mu.waiting, r)
	gc.mu.bytes += r.bytes
	first, gc.mu.busy = !gc.mu.busy, true
	return true, first
}

// remove takes a request out, if it still waits.
func (gc *groupCommit) remove(r *commitRequest) {
	gc.mu.Lock()
	defer gc.mu.Unlock()
	at := slices.Index(gc.mu.waiting, r)
	if at >= 0 {
		gc.mu.waiting = slices.Delete(gc.mu.waiting, at, at+1)
		gc.mu.bytes -= r.bytes
	}
}

// take returns the waiting requests, and a transaction with their messages. If there are none, runGroupCommit must end.
func (gc *groupCommit) take(c *client.Client) (requests []*commitRequest, tx *client.Tx) {
	gc.mu.Lock()
	defer gc.mu.Unlock()
	requests = gc.mu.waiting
	gc.mu.waiting, gc.mu.bytes, gc.mu.busy = nil, 0, len(requests) > 0
	if len(requests) == 0 {
		return nil, nil
	}
	tx = c.Tx()
	for _, r := range requests {
		r.copies = r.addTo(tx)
	}
	return requests, tx
}

// addTo adds the copies to a transaction, and returns their number.
func (op *optimisticPublish) addTo(tx *client.Tx) (copies int) {
	for _, p := range op.run {
		for _, c := range p.copies {
			c.AddTo(tx, p.endpoint)
		}
		copies += len(p.copies)
	}
	return copies
}

// commitOptimistic returns the outcome of an optimistic publish, with a receipt for each copy.
// Like a read of the head, it waits only for a leader and its majority.
// So the acknowledgements behind an optimistic publish never wait for room, or for the end of a suspension.
func (s *sharedClient) commitOptimistic(by *connection, op optimisticPublish) ([]client.Receipt, error) {
	ctx := by.publishContext()
	c, err := s.open(by.gateway)
	if err != nil || ctx.Err() != nil {
		return nil, errNotAttempted
	}
	request := &commitRequest{optimisticPublish: op, done: make(chan struct{})}
	fits, first := s.optimistic.add(request)
	if !fits {
		return nil, errNotAttempted
	}
	if first {
		by.gateway.running.Go(func() { s.runGroupCommit(by.gateway, c) })
	}
	select {
	case <-request.done:
		return request.receipts, request.err
	case <-ctx.Done():
	}
	s.optimistic.remove(request)
	return nil, fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, context.Cause(ctx))
}

// runGroupCommit runs while requests wait. The end of the client or of the virtual host ends its transaction.
func (s *sharedClient) runGroupCommit(g *gateway, c *client.Client) {
	for {
		requests, tx := s.optimistic.take(c)
		if len(requests) == 0 {
			return
		}
		fastest, flying := time.Duration(s.optimistic.fastest.Load()), s.optimistic.flying.Add(1)
		if fastest < slowCommit || flying > overlappingCommits {
			s.commitGroup(g, requests, tx)
			continue
		}
		done := make(chan struct{})
		g.running.Go(func() {
			defer close(done)
			s.commitGroup(g, requests, tx)
		})
		select {
		case <-time.After(fastest / overlappingCommits):
		case <-done: // the earlier commits may have waited for an election
		}
	}
}

// commitGroup commits a transaction, and gives its requests their outcomes.
func (s *sharedClient) commitGroup(g *gateway, requests []*commitRequest, tx *client.Tx) {
	v, began := s.key.vhost, time.Now()
	receipts, err := v.host.Commit(v.ctx, v.host.ExpectRoutes(tx, requests[0].revision).FailFast())
	s.optimistic.flying.Add(-1)
	s.optimistic.note(began, err)
	for _, r := range requests {
		g.counts.optimistic.add(len(r.run), err)
		r.err = err
		if err == nil {
			r.receipts, receipts = receipts[:r.copies], receipts[r.copies:]
		}
		close(r.done)
	}
}

// optimisticCounts counts the messages of optimistic publishes by their outcome. The metric calls them bets, which are won or lost.
type optimisticCounts struct{ committed, aborted atomic.Uint64 }

func (n *optimisticCounts) add(messages int, err error) {
	if err == nil {
		n.committed.Add(uint64(messages))
	} else if hadNoEffect(err) {
		n.aborted.Add(uint64(messages))
	}
}
