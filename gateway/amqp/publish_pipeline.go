package amqp

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/forgateway"
)

// An outbox has one transaction under way, and a stream of large messages is a fifth slower that way than through a publisher.
//
// So a channel with confirms first sends its ordinary copies through the publisher of its login. That pipeline decides nothing: it ends
// at its first refusal, and has then stored none of the later copies. The outbox stores these in transactions, by the usual rule.
// The invariant: the copies that the pipeline may still store come before all others of the outbox.
//
// For example, the copies 1 to 9 are under way, and the store is full after 3. The outbox waits for room with 4, and 5 to 9 wait behind it.
// The channel takes a pipeline again when its outbox is empty.
type pipeline struct {
	*client.Publisher
	shared *sharedClient
}

// pipelinePause is how long a login has no pipeline after a refusal. Each new one costs a session.
const pipelinePause = time.Second

// openPipeline returns the pipeline of a login, or nil.
func (s *sharedClient) openPipeline(g *gateway) *pipeline {
	c, err := s.open(g)
	if err != nil {
		return nil // the transaction meets that error too
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.pipeline != nil || time.Now().Before(s.mu.resumes) {
		return s.mu.pipeline
	}
	v := s.key.vhost
	p, err := c.Publisher(v.ctx, v.Messages, client.ForGateway(forgateway.Settings{EndAtRefusal: true}))
	if err != nil {
		s.mu.resumes = time.Now().Add(pipelinePause)
		return nil
	}
	s.mu.pipeline = &pipeline{p, s}
	return s.mu.pipeline
}

// retire closes a pipeline that has failed. The next one opens only afterwards.
func (p *pipeline) retire() {
	s := p.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.pipeline == p {
		_ = p.Close(s.key.vhost.ctx) // each copy has its own outcome
		s.mu.pipeline, s.mu.resumes = nil, time.Now().Add(pipelinePause)
	}
}

// sendAhead gives the first copies among the outbox's next steps to a pipeline. It stops at one that the store may refuse for
// reasons of its own, or whose size the store must know.
func (ch *channel) sendAhead(steps []outboxStep) {
	ch.mu.Lock()
	confirms, opens := ch.mu.state.Confirming(), len(ch.mu.outbox.steps) == 0
	ch.mu.Unlock()
	if !confirms {
		return
	}
	if opens {
		ch.pipeline = nil
	}
	ctx := ch.conn.publishContext()
	for i, s := range steps {
		if !s.isCopy() {
			continue
		}
		if s.native || s.Refusable || s.ByteLimited {
			ch.pipeline = nil
		} else if opens {
			ch.pipeline = ch.conn.sharedClient().openPipeline(ch.conn.gateway)
		}
		if ch.pipeline == nil {
			return
		}
		opens = false
		steps[i].through, steps[i].sent = ch.pipeline, ch.pipeline.PublishAsync(ctx, s.Copy.Message)
	}
}

// answered reports whether the pipeline has an outcome for a copy that it has got.
func (s outboxStep) answered() bool {
	select {
	case <-s.sent.Done():
		return true
	default:
		return false
	}
}

// needsTransaction reports whether no pipeline has stored a copy, and none will.
func (s outboxStep) needsTransaction() bool {
	if s.through == nil || !s.answered() {
		return s.through == nil
	}
	_, err := s.sent.Wait(context.Background()) // it returns at once
	return leftToOutbox(err)
}

// leftToOutbox tells a refusal that has ended the pipeline from an outcome. A message that is too large fails alone, and later ones pass it.
func leftToOutbox(err error) bool {
	return hadNoEffect(err) && !errors.Is(err, client.ErrMessageTooLarge)
}

// awaitPipeline returns how many of the first steps are done without a transaction. It waits only for the first one.
func (ch *channel) awaitPipeline(steps []outboxStep) int {
	ctx := ch.conn.publishContext()
	for i, s := range steps {
		if !s.isCopy() {
			continue
		}
		if s.through == nil || i > 0 && !s.answered() {
			return i
		}
		r, err := s.sent.Wait(ctx)
		if err == nil {
			ch.stored(s, r)
			continue
		}
		if ctx.Err() == nil {
			s.through.retire()
		}
		if leftToOutbox(err) {
			return i
		}
		s.err = cmp.Or(s.err, err)
	}
	return len(steps)
}
