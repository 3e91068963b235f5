package messaging

import (
	"context"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
)

const (
	// inflatedBytes and inflatedTimes say which batches take turns: those that are so large
	// when they are decompressed, and so many times larger than before.
	inflatedBytes = 256 << 10
	inflatedTimes = 16
	// inflateRest is how much longer than such a batch took the next one waits. It leaves most of
	// the processors to others: a few kilobytes can decompress to 32 MiB.
	inflateRest = 3
)

// turns lets one goroutine work at a time.
type turns chan struct{}

// do runs f when it is the caller's turn. It returns an error if ctx ends before.
func (t turns) do(ctx context.Context, f func()) error {
	select {
	case t <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-t }()
	began := time.Now()
	f()
	rest := time.NewTimer(inflateRest * time.Since(began))
	defer rest.Stop()
	select {
	case <-rest.C:
	case <-ctx.Done():
	}
	return nil
}

// inflates reports whether a batch takes turns with others of its kind.
func inflates(batch []byte) bool {
	h, err := message.ParseHeader(batch)
	n := h.HeadRawLen + h.BodyRawLen
	return err == nil && n >= inflatedBytes && n >= inflatedTimes*len(batch)
}

// checkInTurn is check for batches of any kind, and then checkMatching.
func (p *publishStream) checkInTurn(ctx context.Context, sequence uint64, batch []byte) (refused *fault.Fault, err error) {
	if !inflates(batch) {
		refused = p.check(sequence, batch)
	} else {
		err = p.liveness.Hold(func() error {
			return p.messaging.inflating.do(ctx, func() { refused = p.check(sequence, batch) })
		})
	}
	if refused != nil || err != nil || p.stored(sequence) {
		return refused, err
	}
	return p.checkMatching(ctx, [][]byte{batch}, p.target)
}
