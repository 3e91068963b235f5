package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"

	"github.com/perdure/perdure/bench"
)

const (
	// confirmPatience is how long a publisher waits for a confirmation.
	confirmPatience = 10 * time.Second
	// holdPoll is how often a publisher checks whether the backlog has shrunk.
	holdPoll = 200 * time.Microsecond
	// fastFlow is how many messages of a fast batch share a confirmation. fastAhead is
	// how many confirmations may be outstanding.
	fastFlow, fastAhead = 500, 3
	// atomicSize is the number of messages in an atomic batch.
	atomicSize = 100
)

var errNoConfirmation = fmt.Errorf("no confirmation within %v", confirmPatience)

// natsPublisher publishes on one connection. It costs less than the library's own
// asynchronous publisher, which would slow NATS down by a tenth.
type natsPublisher struct {
	r       *natsRun
	conn    *nats.Conn
	subject string
	body    []byte

	subjects []string // that take turns in window
}

func (r *natsRun) publisher(i int) (*natsPublisher, error) {
	conn, err := r.connect(r.stream.url)
	if err != nil {
		return nil, err
	}
	p := &natsPublisher{r: r, conn: conn, subject: fmt.Sprintf("%s.%d", streamName, i), body: make([]byte, r.load.Size)}
	for k := range r.load.subjects {
		p.subjects = append(p.subjects, fmt.Sprintf("%s.%d.new", streamName, k))
	}
	// Like the bodies of perdure's publishers: NATS compresses messages of 8 KiB and
	// more before it sends them to followers.
	_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(p.body)
	return p, nil
}

// refused returns the error in a confirmation, or nil.
func refused(m *nats.Msg) error {
	if len(m.Data) == 0 || bytes.Contains(m.Data, []byte(`"error"`)) {
		return fmt.Errorf("a message is refused: %s %v", m.Data, m.Header)
	}
	return nil
}

// hold waits while too many messages of a stream are not consumed.
func (p *natsPublisher) hold(ctx context.Context) error {
	if !p.r.load.consumed {
		return nil
	}
	for p.r.confirmed.messages.Load()-p.r.consumed.messages.Load() > int64(p.r.load.backlog) {
		if err := wait(ctx, holdPoll); err != nil {
			return err
		}
	}
	return nil
}

// window publishes with a window of unconfirmed messages. If count is 0 it publishes
// until ctx ends, otherwise count messages until all are confirmed.
func (p *natsPublisher) window(ctx context.Context, window, count int) error {
	slots := make(chan struct{}, window)
	inbox := nats.NewInbox()
	_, err := p.conn.Subscribe(inbox, func(m *nats.Msg) {
		if err := refused(m); err != nil {
			p.r.fail(err)
			return
		}
		p.r.confirmed.messages.Add(1)
		<-slots
	})
	if err != nil {
		return err
	}
	for n := 0; count == 0 || n < count; n++ {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		if err := p.hold(ctx); err != nil {
			return nil // the run has ended
		}
		if p.subjects != nil {
			p.subject = p.subjects[n%len(p.subjects)]
		}
		if err := p.conn.PublishRequest(p.subject, inbox, p.body); err != nil {
			return err
		}
	}
	for range window { // when all slots are free, all messages are confirmed
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		case <-time.After(confirmPatience):
			return errNoConfirmation
		}
	}
	return nil
}

// paced publishes each message when it is due, without waiting for confirmations.
func (p *natsPublisher) paced(ctx context.Context) error {
	inbox := nats.NewInbox()
	_, err := p.conn.Subscribe(inbox, func(m *nats.Msg) {
		if err := refused(m); err != nil {
			p.r.fail(err)
		}
	})
	if err != nil {
		return err
	}
	pace := bench.NewPacer(float64(p.r.load.rate), time.Now())
	for {
		meant, err := pace.Wait(ctx)
		if err != nil {
			return nil // the run has ended
		}
		binary.LittleEndian.PutUint64(p.body, uint64(meant.Sub(p.r.base)))
		if err := p.conn.PublishRequest(p.subject, inbox, p.body); err != nil {
			return err
		}
	}
}

// oneByOne publishes messages. Each waits until the previous one is confirmed.
func (p *natsPublisher) oneByOne(ctx context.Context) error {
	js, err := jetstream.New(p.conn)
	if err != nil {
		return err
	}
	for {
		began := time.Now()
		if _, err := js.Publish(ctx, p.subject, p.body); err != nil {
			if ctx.Err() != nil {
				return nil // the run has ended
			}
			return fmt.Errorf("publish: %w", err)
		}
		p.r.confirmed.time(time.Since(began))
		p.r.confirmed.messages.Add(1)
	}
}

// atomic publishes atomic batches. Each waits until the previous one is confirmed.
func (p *natsPublisher) atomic(ctx context.Context) error {
	for ctx.Err() == nil {
		id := nuid.Next()
		for k := 1; k <= atomicSize; k++ {
			m := &nats.Msg{Subject: p.subject, Data: p.body, Header: nats.Header{
				"Nats-Batch-Id":       []string{id},
				"Nats-Batch-Sequence": []string{strconv.Itoa(k)},
			}}
			if k < atomicSize {
				if err := p.conn.PublishMsg(m); err != nil {
					return err
				}
				continue
			}
			m.Header["Nats-Batch-Commit"] = []string{"1"}
			answer, err := p.conn.RequestMsg(m, confirmPatience)
			if err == nil {
				err = refused(answer)
			}
			if err != nil {
				return err
			}
		}
		p.r.confirmed.messages.Add(atomicSize)
	}
	return nil
}

// flowAck is a confirmation of a fast batch: all messages up to Seq are stored, and the
// next confirmation follows after Msgs messages.
type flowAck struct {
	Type  string
	Seq   int64
	Msgs  int64
	Error json.RawMessage
}

// fast publishes one endless fast batch, in which many messages share a confirmation.
// The server decides how often it confirms. The library has no call for this. The
// protocol is in the subject of the reply: PREFIX.ID.FLOW.GAP.SEQUENCE.OPERATION.$FI
func (p *natsPublisher) fast(ctx context.Context) error {
	var acked, flow atomic.Int64
	flow.Store(1)
	news := make(chan struct{}, 1)
	reply := nats.NewInbox() + "." + nuid.Next()
	_, err := p.conn.Subscribe(reply+".>", func(m *nats.Msg) {
		var a flowAck
		switch err := json.Unmarshal(m.Data, &a); {
		case err != nil:
			p.r.fail(fmt.Errorf("fast batch: %w", errors.Join(refused(m), err)))
			return
		case a.Error != nil || a.Type != "ack":
			p.r.fail(fmt.Errorf("fast batch: the server says %s", m.Data))
			return
		}
		flow.Store(max(1, a.Msgs))
		if more := a.Seq - acked.Load(); more > 0 {
			acked.Store(a.Seq)
			p.r.confirmed.messages.Add(more)
		}
		select {
		case news <- struct{}{}:
		default:
		}
	})
	if err != nil {
		return err
	}
	prefix := reply + "." + strconv.Itoa(fastFlow) + ".fail."
	patience := time.NewTimer(confirmPatience)
	defer patience.Stop()
	for seq := int64(1); ctx.Err() == nil; seq++ {
		operation := ".1.$FI"
		if seq == 1 {
			operation = ".0.$FI"
		}
		if err := p.hold(ctx); err != nil {
			return nil // the run has ended
		}
		if err := p.conn.PublishRequest(p.subject, prefix+strconv.FormatInt(seq, 10)+operation, p.body); err != nil {
			return err
		}
		// The server confirms the first message at once. After that, some confirmations
		// may be outstanding.
		for first := seq == 1; first || seq-acked.Load() >= max(4, fastAhead*flow.Load()); first = false {
			patience.Reset(confirmPatience)
			select {
			case <-news:
			case <-ctx.Done():
				return nil
			case <-patience.C:
				return fmt.Errorf("fast batch: %w", errNoConfirmation)
			}
		}
	}
	return nil
}
