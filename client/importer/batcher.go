package importer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// batch is a group of messages that are published together.
type batch struct {
	number      uint64 // in the input, from 1 on; 0 for lost messages
	messages    []*message.Message
	lost        []*client.LostMessage // describes all messages, if the store has lost them
	buffers     []deadletter.Buffer   // in which some of the messages are to wait
	first, last int                   // lines of the input
	sum         string                // SHA-256 of the input up to the end of the batch, in hexadecimal
	columns     []portable.Column     // of CSV
	warnings    []string              // about the input up to the end of the batch
	err         error                 // why there are no more batches, io.EOF at the end; only warnings is set then

	puts     map[string][]*message.Message // by independent map; a batch with nothing else has the number 0
	putBytes int

	firstMessage *message.Message // published or put

	doubted []string // see mapping.mayBeMap
	onlyPut int      // lines that are not among the messages
}

// batcher cuts an input into batches. Only the input and the head of the session decide where a batch
// ends, so that the next run makes the same batches. If a line is not a message, the
// lines before it in the same batch are not published.
type batcher struct {
	name    string
	store   string // of the target; "" if it is not known
	in      *portable.Reader
	subject *portable.SubjectTemplate // nil: none
	queues  *addressing               // nil: the target has none
	maps    mapping                   // nil: the target has no independent ones
	mapName string                    // as Options.Map
	peeked  *peeked                   // the first record, until read takes it
	bounds  bounds
	builder message.Builder
	ofLost  message.Builder // for lost messages, which may be dead letters; the server cuts their batches to fit
	sum     hash.Hash
	number  uint64

	held        *message.Message    // was read, and did not fit into the last batch
	lost        *client.LostMessage // of held, or nil
	bound       bound               // of held
	raw         []byte              // of held
	first, last int                 // lines of held
	into        []string            // the maps that get held
	doubted     string              // of held
	published   bool                // held is not only for these

	warnings []string // of the last batch that each has seen; the caller of each owns them
}

func newBatcher(name string, input io.Reader, o Options) *batcher {
	b := &batcher{name: name, in: portable.NewReader(input, o.Format), sum: sha256.New(), mapName: o.Map}
	b.ofLost.AllowReserved()
	b.in.SetSeparator(o.Separator)
	b.in.SetFileName(name)
	b.in.SetDialect(o.Dialect)
	return b
}

// next returns the next batch, or one that has only an error.
func (b *batcher) next() *batch {
	out := &batch{}
	b.builder.Reset()
	b.ofLost.Reset()
	builder, limit := &b.builder, bound{}
	for builder.Size() < client.DefaultBatchTarget {
		if b.held == nil {
			if err := b.read(); err != nil {
				if err == io.EOF && out.last > 0 {
					break
				}
				return &batch{err: err}
			}
		}
		if len(out.messages) > 0 && (b.lost == nil) != (out.lost == nil) {
			break
		}
		if out.putBytes > 0 && out.putBytes+len(b.raw) > client.DefaultBatchTarget {
			break
		}
		if !b.published {
			b.pass(out)
			continue
		}
		limit = limit.and(b.bound)
		b.builder.SetBatchLimit(limit.Messages, limit.Bytes)
		if b.lost != nil {
			builder = &b.ofLost
		}
		if err := builder.Add(b.held); errors.Is(err, message.ErrFull) && len(out.messages) > 0 {
			break
		} else if err != nil {
			return &batch{err: refusal(invalidArgument, err, "%s:%d: %v", b.name, b.first, err)}
		}
		out.messages = append(out.messages, b.held)
		if b.lost != nil {
			out.lost = append(out.lost, b.lost)
		}
		b.pass(out)
	}
	if out.lost == nil && len(out.messages) > 0 {
		b.number++
		out.number = b.number
	}
	out.sum = hex.EncodeToString(b.sum.Sum(nil))
	out.buffers = b.queues.buffersOf(out.messages)
	out.columns = b.in.Columns()
	return out
}

// pass ends the lines of the held message in a batch.
func (b *batcher) pass(out *batch) {
	b.addPuts(out)
	if out.last == 0 {
		out.first, out.firstMessage = b.first, b.held
	}
	out.last = b.last
	b.sum.Write(b.raw)
	b.held = nil
}

// peeked is the result of reading a record before its turn.
type peeked struct {
	m   *message.Message
	err error
}

// beginsExported waits for the first record, and reports whether it is an exported one. After an error, a goroutine may still read.
func (b *batcher) beginsExported(ctx context.Context) (bool, error) {
	first := make(chan *peeked, 1)
	go func() {
		m, err := b.in.Next()
		first <- &peeked{m, err}
	}()
	select {
	case b.peeked = <-first:
		return b.peeked.err == nil && b.in.Exported(), nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// record returns the message of the next record.
func (b *batcher) record() (*message.Message, error) {
	first := b.peeked
	if first == nil {
		return b.in.Next()
	}
	b.peeked = nil
	return first.m, first.err
}

// read reads the next message.
func (b *batcher) read() error {
	m, err := b.record()
	if err == nil {
		b.first, b.last = b.in.Line()
		b.lost, err = b.lostOf(m)
	}
	var durables, maps []string
	if err == nil && b.lost == nil && (b.queues != nil || b.maps != nil) {
		durables, maps, err = b.in.Holders()
	}
	if err == nil && b.lost == nil && b.queues != nil {
		err = b.address(m, durables)
	}
	var wrong *portable.Error
	switch {
	case errors.As(err, &wrong) && wrong.Column > 0:
		return refusal(invalidArgument, err, "%s:%d:%d: %v", b.name, wrong.Line, wrong.Column, wrong.Err)
	case errors.As(err, &wrong):
		return refusal(invalidArgument, err, "%s:%d: %v", b.name, wrong.Line, wrong.Err)
	case err == io.EOF:
		return err
	case err != nil:
		return fmt.Errorf("%s: %w", b.name, err)
	}
	b.held, b.doubted = m, b.maps.mayBeMap(m, durables)
	b.into, b.published = b.maps.sort(durables, maps)
	err = b.intoNamedMap(m)
	if err != nil {
		return err
	}
	b.raw = append(b.raw[:0], b.in.Raw()...)
	if err := b.subject.Apply(m); err != nil {
		return refusal(invalidArgument, err, "%s:%d: %v", b.name, b.first, err)
	}
	b.bound = b.bounds.of(m, durables)
	return nil
}

// batchesAhead is how many batches are read before they are needed. Reading and publishing
// overlap with fewer, too; these bridge uneven speeds.
const batchesAhead = 4

// each calls do for each batch until ctx ends or do fails. It reads in another goroutine,
// so that reading and publishing overlap. That goroutine ends soon after each has returned,
// or when a Read of the input that blocks returns.
func (b *batcher) each(ctx context.Context, do func(*batch) error) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	batches := make(chan *batch, batchesAhead)
	go func() {
		for {
			next := b.next()
			next.warnings = b.in.Warnings()
			select {
			case batches <- next:
			case <-reading.Done():
				return
			}
			if next.err != nil {
				return
			}
		}
	}()
	for {
		var next *batch
		select {
		case next = <-batches:
			b.warnings = next.warnings
		case <-ctx.Done():
		}
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case next.err == io.EOF:
			return nil
		case next.err != nil:
			return next.err
		}
		if err := do(next); err != nil {
			return err
		}
	}
}
