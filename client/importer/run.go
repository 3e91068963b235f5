package importer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/outcome"
)

// closeTimeout limits how long Run waits for an endpoint that confirms nothing to receive
// the last messages.
const closeTimeout = 2 * time.Second

// Report says how far an import came.
type Report struct {
	Published int // messages of this run that the endpoint accepted
	Unknown   int // messages of this run that may or may not be stored

	Skipped     int // messages that an earlier run had stored
	SkippedLine int // the last line of these; 0 if there are none

	// Resumable says that a session file remains, with which the next run continues.
	Resumable bool
}

// Run publishes all messages that no earlier run has stored, and waits until they are
// confirmed. If ctx ends, it waits for outcomes for another second.
//
// If Run fails, the report says how far it came. The report is nil if Run could not begin.
func (i *Import) Run(ctx context.Context, c *client.Client, to *Target) (report *Report, err error) {
	begun := i.session.begun()
	if !i.options.MustBeWanted && !i.options.DropUnwanted {
		i.options.MustBeWanted, err = i.input.beginsExported(ctx)
		if err != nil {
			return nil, err
		}
	}
	p, head, err := i.openPublisher(ctx, c, to)
	if err != nil {
		return nil, err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		if err != nil {
			cancel()
		}
		_ = p.Close(closing) // the outcomes were reported already
	}()
	to = new(*to)
	_ = to.ReadLimits(ctx, c) // an import needs no permission to list durables
	sized := i.session.headOf(to, i.options)
	head.MostMessages, head.MostBytes, head.Refusing, i.crowding.limits = sized.MostMessages, sized.MostBytes, sized.Refusing, to.limits
	if err := i.input.bounds.follow(head); err != nil {
		return nil, err
	}
	if err = i.session.open(head); err != nil {
		return nil, err
	}
	r := &run{Import: i, client: c, publisher: p, stored: i.session.stored, linked: to.Linked, endpoint: to.Endpoint}
	r.recovered = client.Recovery{Store: to.Store}
	i.input.store, i.input.queues, i.input.maps = to.Store, addressingOf(ctx, c, to), to.mapping()
	i.input.builder.SetMaxMessageSize(to.MaxMessageSize)
	err = r.publish(ctx)
	if err == nil || !begun && r.report.Published+r.report.Unknown == 0 {
		err = errors.Join(err, i.session.remove())
	}
	r.report.Resumable = i.session.file != nil
	return &r.report, err
}

// openPublisher opens a publisher, with the session of the run before if there was one. It
// returns the head for the session file.
func (i *Import) openPublisher(ctx context.Context, c *client.Client, to *Target) (p *client.Publisher, head sessionHead, err error) {
	s := i.session
	if err := s.belongs(to, i.options); err != nil {
		return nil, head, err
	}
	head = s.headOf(to, i.options)
	if s.begun() {
		head = s.head
	}
	open := func(options ...client.PublisherOption) (*client.Publisher, error) {
		if i.options.MustBeWanted {
			options = append(options, client.MustBeWanted())
		}
		return c.Publisher(ctx, to.Endpoint, options...)
	}
	p, err = open(client.WithSession(s.client()), client.WithLineage(s.last().Lineage))
	var gone error
	if s.begun() && (errors.Is(err, client.ErrSessionUnknown) || errors.Is(err, client.ErrEpochChanged) || errors.Is(err, client.ErrNoSuchStore)) {
		gone, head.Before = err, s.confirmed
		p, err = open(client.WithSession(client.Session{}))
	}
	if err != nil {
		return nil, head, err
	}
	now := p.Session()
	if now.Last == 0 { // the session does not prove that the store has the batches before it
		head.Before = s.kept(p.History(), head.Before)
	}
	s.stored = head.Before + now.Last
	err = s.findLost(ctx, c, to, p.History())
	if err == nil && !i.options.Again && (gone != nil || s.stored < s.confirmed && s.lost == nil && now.Epoch != head.Epoch) {
		err = s.gone(gone)
	}
	if err != nil {
		_ = p.Close(ctx) // it has published nothing
		return nil, head, err
	}
	if s.lost != nil {
		// The lost batches return outside a session. The next one begins behind them, so its first batch proves that they are stored.
		s.passLost()
		if head.Before = s.stored; now.Last > 0 {
			_ = p.Close(ctx)
			if p, err = open(client.WithSession(client.Session{})); err != nil {
				return nil, head, err
			}
			now = p.Session()
		}
	}
	head.Session, head.Epoch, head.StoreID = now.ID, now.Epoch, now.Store
	return p, head, nil
}

// run is an import while it publishes.
type run struct {
	*Import
	client    *client.Client
	publisher *client.Publisher
	stored    uint64          // number of the last batch that an earlier run has stored
	last      uint64          // number of the last batch that was read
	recovered client.Recovery // of the lost messages in the input
	linked    bool            // as in Target
	inFlight  [2]int          // the first and the last lost line that this run has stored without its old id
	known     int             // lost messages that the store had again, and puts of an earlier run

	endpoint string

	// awaitOutcomes sets these; others read them when it has returned.
	report Report
	failed error // the first outcome that is an error
}

// sentBatch is a batch without an outcome.
type sentBatch struct {
	outcome.Pending
	number      uint64 // 0 for lost messages
	first, last int
	messages    int
}

// publish publishes all batches that are not stored, and waits for their outcomes.
func (r *run) publish(ctx context.Context) error {
	publishing, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	sent := make(chan sentBatch, client.MaxWindowBatches)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.awaitOutcomes(ctx, sent, stop)
	}()
	skipped, skippedLine := 0, 0
	stopped := r.input.each(publishing, func(b *batch) error {
		err := r.put(publishing, b, sent)
		if err != nil || len(b.messages) == 0 {
			return err
		}
		if b.lost != nil {
			return r.recover(publishing, b, sent)
		}
		r.last = b.number
		if b.number <= max(r.stored, r.session.confirmed) {
			if err := r.session.same(b, r.input.name); err != nil {
				return err
			}
		}
		if receipt, lost := r.session.lost[b.number]; lost {
			if err := r.warnOfLimits(b); err != nil {
				return err
			}
			if b.puts != nil {
				const text = "%s, lines %d to %d: the store may have lost their values of maps too; import them again"
				r.warnings = append(r.warnings, fmt.Sprintf(text, r.input.name, b.first, b.last))
			}
			return r.recover(publishing, b.asLost(r.input.store, receipt), sent)
		}
		if b.number <= r.stored {
			skipped, skippedLine = skipped+len(b.messages), b.last
			return nil
		}
		return r.send(publishing, b, sent)
	})
	close(sent)
	<-done
	r.warnOfLinks()
	r.warnOfExpired()
	r.report.Skipped, r.report.SkippedLine = skipped+r.known, skippedLine
	switch {
	case r.failed == nil && stopped == nil && r.last < r.stored:
		return refusal(invalidArgument, nil, "%s has changed: it is shorter than the part that was imported", r.input.name)
	case r.failed == nil && stopped == nil:
		return r.unwanted()
	case r.failed == nil, errors.Is(stopped, r.failed):
		return stopped
	default:
		return errors.Join(r.failed, stopped)
	}
}

// send records a batch in the session file, and then publishes it.
func (r *run) send(ctx context.Context, b *batch, sent chan<- sentBatch) error {
	if err := r.warnOfLimits(b); err != nil {
		return err
	}
	if err := r.ensureBuffers(ctx, b); err != nil {
		return err
	}
	err := r.session.append(sessionLine{Sent: b.number, Lines: b.last, Messages: len(b.messages), Sum: b.sum, Lineage: r.publisher.History().Lineage})
	if err != nil {
		return err
	}
	f := r.publisher.PublishBatchAsync(ctx, b.messages)
	if err := f.Refused(); err != nil {
		if e := new(client.Error); errors.As(err, &e) && e.Retryable {
			return err // the lines are not the reason
		}
		return fmt.Errorf("%s:%v: %w", r.input.name, b.first, err)
	}
	sent <- sentBatch{f, b.number, b.first, b.last, len(b.messages)}
	return nil
}

// awaitOutcomes waits for outcomes in order, and stops the publishing at the first that is
// an error. It drains sent.
func (r *run) awaitOutcomes(ctx context.Context, sent <-chan sentBatch, stop context.CancelCauseFunc) {
	outcome.Each(ctx, sent, r.options.Timeout, func(b sentBatch, receipt client.Receipt, err error) {
		switch {
		case err == nil:
			r.report.Published += b.messages
		case errors.Is(err, client.ErrOutcomeUnknown):
			r.report.Unknown += b.messages
		case errors.Is(err, client.ErrUnwanted): // the store counts the messages of the batch
			err = fmt.Errorf("%s, lines %d to %d: %w; create the durables first, and repeat the import", r.input.name, b.first, b.last, err)
		}
		o := Outcome{First: b.first, Last: b.last, Messages: b.messages, Receipt: receipt, Err: err}
		if f, ok := b.Pending.(client.Future); ok && err == nil {
			o.Unwanted = f.Unwanted()
		}
		if r.options.OnOutcome != nil {
			r.options.OnOutcome(o)
		}
		if err == nil && receipt.Confirmed && b.number > 0 {
			line := sessionLine{Confirmed: b.number}
			if receipt.ID != 0 { // the store may have forgotten the ids of a repeat
				line.LastID = uint64(receipt.ID) + uint64(b.messages) - 1
			}
			err = r.session.append(line)
		}
		if errors.Is(err, client.ErrSequenceReused) {
			// A batch of the previous run arrived late, and had other content.
			err = errors.Join(err, r.session.append(sessionLine{Sent: b.number, Lines: b.last}))
		}
		if err != nil && r.failed == nil {
			r.failed = err
			stop(err)
		}
	})
}
