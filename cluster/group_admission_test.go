package cluster

import (
	"math/rand/v2"
	"testing"
	"time"
)

// queue drives an admission like a replica that handles one proposal after another, at
// one byte per nanosecond.
type queue struct {
	admission
	t       *testing.T
	clock   int64
	running []int // sizes of what was let in, the oldest first
	resumes int64 // when the pause ends; 0 without a pause
}

func newQueue(t *testing.T) *queue {
	q := &queue{t: t}
	q.now = func() int64 { return q.clock }
	return q
}

var body = make([]byte, 1<<24)

func sized(n int) Proposal { return Proposal{Body: body[:n]} }

// come adds a proposal of n bytes. It returns the waiting proposal, or nil if it need
// not wait.
func (q *queue) come(n int) *waitingProposal {
	if q.free(n) {
		q.enter(n)
		q.running = append(q.running, n)
		return nil
	}
	return q.wait(sized(n))
}

// step completes the oldest proposal, or ends a pause, and returns the proposals that
// are let in.
func (q *queue) step() (in []*waitingProposal) {
	if len(q.running) > 0 {
		n := q.running[0]
		q.running = q.running[1:]
		q.clock += int64(n)
		if d := q.done(n); d > 0 {
			q.resumes = q.clock + int64(d)
		}
	} else if q.resumes > 0 {
		q.clock = max(q.clock, q.resumes)
	}
	if q.resumes > 0 && q.clock >= q.resumes {
		q.resumes = 0
		q.resume()
	}
	for w := q.next(); w != nil; w = q.next() {
		q.enter(w.proposal.size())
		q.running = append(q.running, w.proposal.size())
		in = append(in, w)
	}
	large, all := 0, 0
	for _, n := range q.running {
		if all += min(n, largeBytes); n >= largeBytes {
			large++
		}
	}
	if large > 1 || all >= 2*largeBytes {
		q.t.Fatalf("the replica has %d large proposals, and %d bytes of load", large, all)
	}
	return in
}

// One publisher sends small messages one by one, beside 16 publishers of large
// messages. Each small message waits for at most one large message, and half of the
// small ones wait for none.
func TestAdmissionOfSmallBesideLarge(t *testing.T) {
	const large = 8 << 20
	q := newQueue(t)
	for range 16 {
		q.come(large)
	}
	var waits []int64
	before, began, done := 0, int64(0), 0
	small := func() {
		if began, before = q.clock, len(q.running); q.come(100) != nil {
			t.Fatal("a small proposal is not let in at once")
		}
	}
	small()
	for len(waits) < 1000 {
		was := len(q.running)
		for _, w := range q.step() {
			if w.proposal.size() != large {
				t.Fatal("a small proposal had to wait")
			}
		}
		if was == 0 {
			continue
		}
		if before--; before >= 0 { // this one arrived before the small one
			done++
			q.come(large) // its publisher goes on
			continue
		}
		waits = append(waits, q.clock-began)
		q.clock += 100_000 // the publisher of small messages hears of it, and sends the next
		if q.resumes > 0 && q.clock >= q.resumes {
			q.step()
		}
		small()
	}
	free := 0
	for _, w := range waits {
		if w > large+200 {
			t.Fatalf("a small proposal waited for %d bytes", w)
		}
		if w <= 200 {
			free++
		}
	}
	if free < len(waits)/2 || done < 10 {
		t.Errorf("%d of %d small proposals waited for no large one; %d large ones are done", free, len(waits), done)
	}
}

// Every waiting proposal is let in at some time, whatever other proposals arrive.
func TestAdmissionEndsAllWaits(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		q := newQueue(t)
		waits := map[*waitingProposal]bool{}
		for range 500 {
			n := 1 << r.IntN(24)
			if w := q.come(n); w != nil {
				waits[w] = true
			}
			if r.IntN(8) == 0 {
				for w := range waits { // a context ends
					if !q.leave(w) || q.leave(w) {
						t.Fatal("a place is not there once")
					}
					delete(waits, w)
					break
				}
			}
			for range r.IntN(3) {
				for _, w := range q.step() {
					delete(waits, w)
				}
			}
		}
		for range 10_000 {
			for _, w := range q.step() {
				delete(waits, w)
			}
		}
		if len(waits)+len(q.waiting)+len(q.running) > 0 || q.load != 0 {
			t.Fatalf("seed %d: %d wait for ever, %d bytes stay", seed, len(waits), q.load)
		}
	}
}

// If all publishers send large messages, pauses cost no time.
func TestAdmissionWithoutCompany(t *testing.T) {
	q := newQueue(t)
	for range 10 {
		q.come(largeBytes)
	}
	for range 9 {
		if len(q.step()) != 1 {
			t.Fatal("the next large proposal has to wait")
		}
	}
	if q.clock != 9*largeBytes {
		t.Errorf("%v for 9 proposals", time.Duration(q.clock))
	}
}
