package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// A delay counts from a time that the leader reads after the program has published the message.
// So neither the clock of this computer nor a slow answer can shorten it. The publisher encodes the
// delay as a delivery time after 1970, and asks for the time before it first sends the batch. Then
// it adds the answer. The batch does not change afterwards, so the store recognises it when it is
// sent again. One answer serves all batches that were in the window at the request.
//
// Each frame also marks the messages that have a delay, and says how much of it has passed. So the
// store can count the rest without a wall clock.

// delays says which messages of an encoded batch have a delay in place of a delivery time.
type delays struct {
	from, to  int // where the batch is in the data to send
	before    int // how many messages the batches before it have
	positions []int
}

// origin is the time from which the delays of a batch count.
type origin struct {
	cluster int64     // nanoseconds since 1970; 0 until the delays are delivery times
	heard   time.Time // when the publisher learned it
}

// addMessage adds m to a builder. If m has a delay, it appends its position to delayed.
func addMessage(b *message.Builder, delayed *[]int, m *message.Message) error {
	if m.DeliverAfter == 0 {
		return b.Add(m)
	}
	timed := *m
	timed.DeliverAt, timed.DeliverAfter = time.Unix(0, int64(m.DeliverAfter)), 0
	if err := b.Add(&timed); err != nil {
		return err
	}
	*delayed = append(*delayed, b.Len()-1)
	return nil
}

// checkMessage refuses a message that is nil or whose delay makes no sense.
func checkMessage(m *message.Message) error {
	switch {
	case m == nil:
		return errNilMessage
	case m.DeliverAfter < 0:
		return clienterr.Refusal(ErrInvalidArgument, nil, "DeliverAfter %v is negative", m.DeliverAfter)
	case m.DeliverAfter > 0 && !m.DeliverAt.IsZero():
		return clienterr.Refusal(ErrInvalidArgument, nil, "the message has both DeliverAt and DeliverAfter")
	}
	// The store checks this too. But it knows only the rest of a delay, and it would refuse the whole batch.
	err := message.CheckWait(m.TTL, m.DeliverAfter)
	if err != nil {
		return clienterr.Refusal(ErrInvalidArgument, nil, "the message is refused: %v", err)
	}
	return nil
}

// encode makes the messages of a builder the data of b. next is as for Builder.Finish.
func (b *batch) encode(from *message.Builder, delayed []int, how message.Compression, next []byte) {
	b.count = from.Len()
	b.data, b.memory = from.Finish(encoding(how, b.chosen, delayed), next)
	if len(delayed) > 0 {
		b.delays = []delays{{to: len(b.data), positions: delayed}}
	}
}

// delaysOf returns the delays of a transaction of size bytes, which ends with the batches. delayed
// has the positions for each of them.
func delaysOf(size int, batches [][]byte, delayed [][]int) (list []delays) {
	for _, b := range batches {
		size -= len(b)
	}
	before := 0
	for i, b := range batches {
		if len(delayed[i]) > 0 {
			list = append(list, delays{size, size + len(b), before, delayed[i]})
		}
		h, _ := message.ParseHeader(b) // the server refuses a batch without a header
		size, before = size+len(b), before+int(h.Count)
	}
	return list
}

// schedule turns the delays of b into delivery times.
func (b *batch) schedule(from origin) {
	for _, d := range b.delays {
		if err := message.Postpone(b.data[d.from:d.to], d.positions, from.cluster); err != nil {
			panic(err) // the publisher has encoded the batch itself
		}
		for _, i := range d.positions {
			b.markDelay(d.before + i)
		}
		b.origin = from
	}
	b.delays = nil
}

// markDelay notes that message i of b has a delay.
func (b *batch) markDelay(i int) {
	b.marks = append(b.marks, make([]byte, max(0, i/8+1-len(b.marks)))...)
	b.marks[i/8] |= 1 << (i % 8)
}

// mark tells the server which messages of b have a delay, and how much of it has passed.
func (b *batch) mark(r *perdurepb.PublishRequest) {
	if r.DelayMarks, r.DelaysFrom = b.marks, 0; b.marks != nil {
		r.DelaysFrom = b.origin.cluster + int64(time.Since(b.origin.heard))
	}
}

// needsTime reports whether the next batch to send has delays.
func (w *window) needsTime() bool { return w.waiting() && w.batches[w.handed].delays != nil }

// askTime asks the server for the time, without the lock. The caller has checked that nobody else
// sends.
func (p *Publisher) askTime(l *publishLink) {
	for _, b := range p.mu.win.batches[p.mu.win.handed:] {
		b.asked = true
	}
	l.asking = true
	l.owe()
	p.mu.Unlock()
	_ = l.stream.Send(&perdurepb.PublishRequest{Heartbeat: true, Sequence: 1}) // receive finds out why it failed
	p.mu.Lock()
	l.finishSend()
}

// hearTime takes the answer to askTime.
func (p *Publisher) hearTime(l *publishLink, now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.asking, l.inFlight, l.progress = false, max(0, l.inFlight-1), time.Now()
	for _, b := range p.mu.win.batches {
		if b.asked {
			b.schedule(origin{now, l.progress})
		}
	}
	l.wake.nudge()
}
