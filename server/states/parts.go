package states

import (
	"context"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// partsInFlight bounds the bytes of parts that are being replicated at a time. That is
// enough to keep a disk busy for a few milliseconds, and a quarter of what the group
// accepts before it blocks proposals. A single part may exceed it.
const partsInFlight = 4 << 20

// partWindow proposes the parts of a state in order, several at a time.
type partWindow struct {
	l      *loading
	flight []flyingPart // the oldest first
	bytes  int
}

type flyingPart struct {
	number          uint64
	bytes, messages int
	done            chan outcome
}

// outcome is the result of a proposal, or its error.
type outcome struct {
	result store.Result
	err    error
}

// put waits for room and proposes a part. It skips parts that the cluster already has.
func (w *partWindow) put(ctx context.Context, number uint64, b *statefile.Block) error {
	messages := messagesIn(b)
	if number < w.l.next {
		w.l.messages.Add(uint64(messages))
		return nil
	}
	if f := w.l.t.Admit(); f != nil {
		return f
	}
	command := store.AppendLoadPart(make([]byte, 0, len(b.Content)+store.LoadPartHeaderLen), w.l.load, number, b)
	for len(w.flight) > 0 && w.bytes+len(command) > partsInFlight {
		if err := w.land(ctx); err != nil {
			return err
		}
	}
	p := flyingPart{number: number, bytes: len(command), messages: messages, done: make(chan outcome, 1)}
	err := w.l.t.Group.Propose(ctx, cluster.Proposal{
		Command: command, Done: cluster.Then(func(r store.Result, err error) { p.done <- outcome{r, err} }),
	})
	if err != nil {
		return err
	}
	w.flight, w.bytes = append(w.flight, p), w.bytes+p.bytes
	return nil
}

// land waits for the result of the oldest part.
func (w *partWindow) land(ctx context.Context) error {
	p := w.flight[0]
	select {
	case o := <-p.done:
		if o.err != nil {
			return o.err
		}
		if o.result.Code != store.OK {
			return w.l.refused(o.result)
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	w.flight, w.bytes = w.flight[1:], w.bytes-p.bytes
	w.l.messages.Add(uint64(p.messages))
	return nil
}

// drain waits for all parts.
func (w *partWindow) drain(ctx context.Context) error {
	for len(w.flight) > 0 {
		if err := w.land(ctx); err != nil {
			return err
		}
	}
	return nil
}

// messagesIn counts the messages in a block that was verified.
func messagesIn(b *statefile.Block) (n int) {
	if b.Section != statefile.SectionBatches {
		return 0
	}
	var records statefile.Records
	records.Start(b.Section, b.Count, b.Content)
	for {
		r, err := records.Next()
		if err != nil {
			return n
		}
		if batch, ok := r.(*statefile.Batch); ok {
			n += int(batch.Count)
		}
	}
}
