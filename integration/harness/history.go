package harness

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

// maxProblems limits the problems that a history keeps, because the first ones suffice.
const maxProblems = 50

// History records confirmations and deliveries, and checks them. The durables of a
// store must exist before its publishers begin, unless Subscribe creates them.
//
// It does not fail the test from other goroutines: it records problems, and Finish
// reports them.
type History struct {
	t testing.TB

	mu         sync.Mutex
	publishers []*Publishing
	durables   map[string]*consumed // by store and durable
	slots      map[string][]uint64  // by store with its epoch, and counter: the message that has the id, see slot
	forgotten  map[string]bool      // stores that the history ignores
	problems   []string
}

// NewHistory returns an empty history.
func NewHistory(t testing.TB) *History {
	return &History{t: t, durables: map[string]*consumed{}, slots: map[string][]uint64{}, forgotten: map[string]bool{}}
}

// problem records a problem of a store. The caller holds the lock.
func (h *History) problem(store, format string, args ...any) {
	if !h.forgotten[store] && len(h.problems) < maxProblems {
		h.problems = append(h.problems, fmt.Sprintf(format, args...))
	}
}

// headLen is the length of the header in a body: publisher, size and sequence.
const headLen = 16

// body appends the body of a message. Its content depends on publisher, sequence and
// size, so that read detects every changed byte.
func body(dst []byte, publisher uint32, sequence uint64, size int) []byte {
	size = max(size, headLen)
	dst = binary.LittleEndian.AppendUint32(dst, publisher)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(size))
	dst = binary.LittleEndian.AppendUint64(dst, sequence)
	for i := headLen; i < size; i++ {
		dst = append(dst, byte(uint64(i)*7+sequence*31+uint64(publisher)))
	}
	return dst
}

// read returns the publisher and the sequence of a message. It returns an error if the
// body differs from that of body.
func read(b []byte) (publisher uint32, sequence uint64, err error) {
	if len(b) < headLen {
		return 0, 0, fmt.Errorf("a body of %d bytes", len(b))
	}
	publisher, sequence = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint64(b[8:])
	size := binary.LittleEndian.Uint32(b[4:])
	if int(size) != len(b) || !bytes.Equal(b, body(nil, publisher, sequence, len(b))) {
		return 0, 0, fmt.Errorf("a body of %d bytes that says it is number %d of publisher %d, with %d bytes", len(b), sequence, publisher, size)
	}
	return publisher, sequence, nil
}

// slot records the id of a message. It records a problem if another message has the same
// id, or if the message had another id before. The caller holds the lock.
func (h *History) slot(store string, id message.ID, p *Publishing, sequence uint64, where string) {
	if id.Counter() == 0 {
		h.problem(store, "%s: message %d of publisher %d in store %s has id %v, which no message can have", where, sequence, p.index, store, id)
		return
	}
	epoch := store
	if id.Epoch() != 0 {
		epoch = fmt.Sprintf("%s in epoch %d", store, id.Epoch())
	}
	slots := h.slots[epoch]
	for uint64(len(slots)) <= id.Counter() {
		slots = append(slots, 0)
	}
	h.slots[epoch] = slots
	mine := uint64(p.index+1)<<48 | sequence
	if was := slots[id.Counter()]; was != 0 && was != mine {
		h.problem(store, "%s: id %v of store %s is message %d of publisher %d, and was message %d of publisher %d",
			where, id, store, sequence, p.index, was&(1<<48-1), was>>48-1)
	}
	slots[id.Counter()] = mine
	if was := p.ids[sequence]; was != 0 && was != id {
		h.problem(store, "%s: message %d of publisher %d in store %s has id %v, and had id %v: it was stored twice", where, sequence, p.index, store, id, was)
	}
	p.ids[sequence] = id
}

// Confirmed returns the number of confirmed messages of all publishers.
func (h *History) Confirmed() (n uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.publishers {
		n += p.confirmed
	}
	return n
}

// AwaitProgress waits until every publisher has a new confirmation and every
// durable has made a new delivery. A publisher or durable without progress is
// stuck, and fails the test.
func (h *History) AwaitProgress(limit time.Duration) {
	h.t.Helper()
	h.mu.Lock()
	confirmed, delivered := map[*Publishing]uint64{}, map[*consumed]uint64{}
	for _, p := range h.publishers {
		confirmed[p] = p.confirmed
	}
	for _, d := range h.durables {
		delivered[d] = d.deliveries
	}
	h.mu.Unlock()
	Await(h.t, limit, "progress", func(context.Context) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		for p, was := range confirmed {
			if p.confirmed <= was && !p.ended && !h.forgotten[p.store] {
				return fmt.Errorf("publisher %d to %s is stuck at %d confirmed of %d", p.index, p.store, p.confirmed, len(p.outcomes))
			}
		}
		for d, was := range delivered {
			if d.deliveries <= was {
				return fmt.Errorf("durable %s of %s is stuck at %d deliveries, %d messages", d.name, d.store, d.deliveries, d.distinct)
			}
		}
		return nil
	})
}

// Finish stops the publishers, waits until each durable has delivered all confirmed
// messages, and drains the subscribers. Then it reports all problems. It does not wait
// for the second delivery of a message that an earlier subscriber has left.
func (h *History) Finish() {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for _, p := range h.publishers {
		if h.forgotten[p.store] {
			continue
		}
		if err := p.Stop(ctx); err != nil {
			h.t.Errorf("publisher %d to %s does not end: %v", p.index, p.store, err)
		}
	}
	h.awaitDeliveries()
	for _, d := range h.durables {
		d.drain(ctx)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.judge()
	for _, problem := range h.problems {
		h.t.Error(problem)
	}
	for _, p := range h.publishers {
		h.t.Logf("publisher %d to %s: %d published, %d confirmed, longest wait for a confirmation %v",
			p.index, p.store, len(p.outcomes), p.confirmed, p.longest.Round(time.Millisecond))
	}
	for _, d := range h.durables {
		h.t.Logf("durable %s of %s: %d deliveries, %d messages, %d counted as possibly delivered before", d.name, d.store, d.deliveries, d.distinct, d.counted)
	}
}

// deliveryPatience is how long a durable may deliver nothing while messages are missing.
const deliveryPatience = time.Minute

// awaitDeliveries waits until each durable has delivered all confirmed messages. A backlog
// may take long on a busy machine, so only a durable that delivers nothing more fails the
// test.
func (h *History) awaitDeliveries() {
	h.t.Helper()
	for name, d := range h.durables {
		for {
			h.mu.Lock()
			was := d.distinct
			h.mu.Unlock()
			err := await(deliveryPatience, func(context.Context) error {
				h.mu.Lock()
				defer h.mu.Unlock()
				return d.complete()
			})
			if err == nil {
				break
			}
			h.mu.Lock()
			stuck := d.distinct == was
			h.mu.Unlock()
			if stuck {
				h.t.Fatalf("%s has delivered nothing new for %v: %v", name, deliveryPatience, err)
			}
		}
	}
}

// judge finds the problems that only show at the end, such as gaps in ids. The caller
// holds the lock.
func (h *History) judge() {
	uncertain := map[string]bool{} // stores with messages that were not confirmed
	for _, p := range h.publishers {
		if h.forgotten[p.store] {
			continue
		}
		var last message.ID
		for sequence, outcome := range p.outcomes {
			if outcome != confirmed {
				uncertain[p.store] = true
				continue
			}
			if id := p.ids[sequence]; id != 0 {
				if id <= last {
					h.problem(p.store, "publisher %d: message %d has id %v, which is not above %v, the one before", p.index, sequence, id, last)
				}
				last = id
			}
		}
	}
	for epoch, slots := range h.slots {
		store, _, _ := strings.Cut(epoch, " ")
		if uncertain[store] || h.forgotten[store] {
			continue
		}
		for id := 1; id < len(slots); id++ {
			if slots[id] == 0 {
				h.problem(store, "store %s: nothing has id %d, below %d: ids have a gap", epoch, id, len(slots)-1)
				break
			}
		}
	}
}
