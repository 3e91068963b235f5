package client

import (
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// A delay counts from a time that the leader reads after the program has published the message.
// So neither the clock of this computer nor a slow answer can shorten it. The publisher encodes the
// delay as a delivery time after 1970, and asks for the time before it first sends the batch. Then
// it adds the answer. The batch does not change afterwards, so the store recognises it when it is
// sent again. One answer serves all batches that were in the window at the request.

// delays says which messages of an encoded batch have a delay in place of a delivery time.
type delays struct {
	from, to  int // where the batch is in the data to send
	positions []int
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
		return refusal(ErrInvalidArgument, nil, "DeliverAfter %v is negative", m.DeliverAfter)
	case m.DeliverAfter > 0 && !m.DeliverAt.IsZero():
		return refusal(ErrInvalidArgument, nil, "the message has both DeliverAt and DeliverAfter")
	}
	return nil
}

// encode makes the messages of a builder the data of b. next is as for Builder.Finish.
func (b *batch) encode(from *message.Builder, delayed []int, how message.Compression, next []byte) {
	o := message.Options{Head: how, Body: how}
	if len(delayed) > 0 {
		o.Head = message.CompressNone // the times are set in place
	}
	b.count = from.Len()
	b.data, b.memory = from.Finish(o, next)
	if len(delayed) > 0 {
		b.delays = []delays{{to: len(b.data), positions: delayed}}
	}
}

// delaysOf returns the delays of a transaction of size bytes, which ends with the batches. delayed
// has the positions for each of them.
func delaysOf(size int, batches [][]byte, delayed [][]int) (list []delays) {
	for i, b := range slices.Backward(batches) {
		if len(delayed[i]) > 0 {
			list = append(list, delays{size - len(b), size, delayed[i]})
		}
		size -= len(b)
	}
	return list
}

// schedule turns the delays of b into delivery times. now is the time of the cluster.
func (b *batch) schedule(now int64) {
	for _, d := range b.delays {
		if err := message.Postpone(b.data[d.from:d.to], d.positions, now); err != nil {
			panic(err) // the publisher has encoded the batch itself
		}
		b.origin = now
	}
	b.delays = nil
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
			b.schedule(now)
		}
	}
	l.wake.nudge()
}
