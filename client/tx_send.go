package client

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/recycle"
	"github.com/perdure/perdure/message"
)

// maxTransaction bounds a transaction, in bytes. It leaves room for the frame.
const maxTransaction = message.HardMaxMessageSize

// transact carries out a transaction: everything in head, or nothing. The batches belong to
// head.Posts; they are encoded by a message.Builder, and transact sets their Bytes. The endpoints
// in head must lead to stores of the same cluster and storage class as the given endpoint, whose
// store keeps the session. The client must have the permission to publish there.
//
// The result has the first id of each batch. ErrConflict means that a condition does not hold.
// With ErrOutcomeUnknown the transaction may have been carried out, or may still be. After all
// other errors nothing happened. transact sends a transaction again after a lost connection or a
// change of leader, and it is carried out once. It waits while a store is full or the cluster is
// suspended, as publishing does.
//
// Many goroutines may call transact at once: transactions are pipelined, in the order of the calls,
// and a refused one does not hold up the others.
func (c *Client) transact(ctx context.Context, endpoint string, head *perdurepb.Transaction, batches ...[]byte) (transacted, error) {
	s := transacting{c: c, endpoint: endpoint}
	var err error
	if s.data, err = encodeTransaction(head, batches); err != nil {
		return transacted{}, err
	}
	return s.wait(ctx)
}

// transacted is the result of a transaction.
type transacted struct {
	Receipt              // of the first message
	posts   []message.ID // the first id of each batch
	stores  []string     // the store of each batch
	sent    *batch
}

func encodeTransaction(head *perdurepb.Transaction, batches [][]byte) ([]byte, error) {
	size := 0
	for i, b := range batches {
		head.Posts[i].Bytes = uint32(len(b))
		size += len(b)
	}
	encoded, err := proto.Marshal(head)
	if err != nil {
		return nil, clienterr.Refusal(ErrInvalidArgument, err, "the transaction cannot be encoded: %v", err)
	}
	if size += 4 + len(encoded); size > maxTransaction {
		return nil, clienterr.Refusal(ErrBatchTooLarge, nil, "the transaction has %d bytes, at most %d are allowed; nothing was sent", size, maxTransaction)
	}
	data := binary.LittleEndian.AppendUint32(recycle.Take(size), uint32(len(encoded)))
	data = append(data, encoded...)
	for _, b := range batches {
		data = append(data, b...)
	}
	return data, nil
}

// transacting is a transaction on its way. One goroutine uses it.
type transacting struct {
	c        *Client
	endpoint string
	through  *Publisher // nil: the txPublisher of the endpoint
	keyed    bool       // it has a publish key
	wanted   bool       // each message must be wanted
	noWait   bool       // it does not wait for room
	failFast bool       // see Tx.FailFast
	data     []byte
	delays   []delays // in data
	sent     *batch   // in the window of the publisher; nil if it must be sent
	sends    int      // how many batches have had data
	tries    route.Retries
}

// wait sends the transaction if it was not sent, and waits for the outcome. After
// ErrOutcomeUnknown, a further call waits for the same outcome.
func (t *transacting) wait(ctx context.Context) (transacted, error) {
	if t.tries.Since.IsZero() {
		t.tries = *route.RetryFor(t.c.cfg.Retry)
	}
	var from origin
	for waits := false; ; waits = true {
		if t.sent == nil {
			if err := t.send(ctx, from); err != nil {
				return transacted{}, err
			}
		}
		r, err := Future{b: t.sent}.Wait(ctx)
		if err == nil {
			ids := make([]message.ID, len(t.sent.posts))
			for i, id := range t.sent.posts {
				ids[i] = message.ID(id)
			}
			return transacted{r, ids, t.sent.stores, t.sent}, nil
		}
		if errors.Is(err, ErrOutcomeUnknown) {
			return transacted{}, err
		}
		from, t.sent = t.sent.origin, nil // it was refused
		// The publisher has tried again after all other temporary errors.
		if !errors.Is(err, ErrStoreFull) && !errors.Is(err, ErrOverloaded) || t.noWait {
			return transacted{}, err
		}
		if most := t.c.cfg.roomWaiters; most > 0 && !waits {
			waiters := &t.c.shared(sharedKey{endpoint: t.endpoint, transactions: true}).waiters
			defer waiters.Add(-1) // it runs once
			if waiters.Add(1) > most {
				return transacted{}, err
			}
		}
		if !t.tries.Wait(ctx) {
			return transacted{}, err
		}
		if why, ok := errors.AsType[*Error](err); ok {
			t.c.logRefusal(t.endpoint, why)
		}
	}
}

// send makes one try. The delays count from an origin, which is zero unless an earlier try has set it.
func (t *transacting) send(ctx context.Context, from origin) error {
	p, err := t.through, error(nil)
	if p == nil || p.lacksSession() {
		if p, err = t.c.txPublisher(ctx, t.endpoint, t.wanted, t.failFast); err != nil {
			return err
		}
	}
	b := newBatch()
	b.data, b.count, b.transaction, b.keyed, b.called = t.data, 1, true, t.keyed, t.tries.Since
	if t.delays != nil {
		b.data, b.delays = slices.Clone(t.data), t.delays
		if from.cluster != 0 {
			b.schedule(from)
		}
	}
	if err := p.pushBatch(ctx, b); err != nil {
		return err
	}
	t.sent = b
	t.sends++
	return nil
}

// recycle gives back the memory of a transaction that is carried out. Streams have seen only its encoding,
// and one that did not bring the outcome may still read that.
func (t *Tx) recycle() {
	for _, p := range t.into {
		recycle.Give(p.memory)
		p.data, p.memory = nil, nil
	}
	if u := t.under; u.sends == 1 && u.sent.handed == 1 {
		recycle.Give(u.data)
		u.data = nil
	}
}

// lacksSession reports whether the publisher is in use, and its endpoint confirms nothing. Such an endpoint
// confirms transactions on another stream.
func (p *Publisher) lacksSession() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.mu.receipt.Confirmed && p.mu.err == nil && !p.mu.closed
}

// errLostSession is the error of a transaction that waited in a publisher while its endpoint ceased to confirm.
// The next try takes another stream.
var errLostSession = clienterr.Refusal(ErrOverloaded, nil, "the publisher_mode of the store has changed; nothing was sent; try again")

// transactionEnded settles the oldest transaction if o says that the store has decided: then it
// has taken its sequence, and those behind it are not affected.
func (p *Publisher) transactionEnded(o *perdurepb.PublishOutcome) bool {
	err := error(clienterr.Of(o.Error))
	switch o.Error.Reason {
	case perdurepb.Reason_REASON_SESSION_UNKNOWN, perdurepb.Reason_REASON_EPOCH_CHANGED,
		perdurepb.Reason_REASON_SEQUENCE_REUSED, perdurepb.Reason_REASON_OUTCOME_UNKNOWN:
		return false
	case perdurepb.Reason_REASON_RECEIPT_FORGOTTEN, perdurepb.Reason_REASON_KEY_FORGOTTEN:
		err = clienterr.Unknown(err)
	default:
		if o.Error.LastSequence < o.Sequence {
			return false
		}
	}
	p.settle(p.mu.win.confirm(), Receipt{}, err)
	return true
}

// txPublisher returns the publisher whose session has the transactions that begin at an endpoint.
func (c *Client) txPublisher(ctx context.Context, endpoint string, wanted, failFast bool) (*Publisher, error) {
	return c.shared(sharedKey{endpoint: endpoint, transactions: true, mustBeWanted: wanted, failFast: failFast}).get(ctx, func() (*Publisher, error) {
		option := publisherOption(func(cfg *publisherConfig) { cfg.mustBeWanted, cfg.failFast = wanted, failFast })
		return c.confirmedPublisher(ctx, endpoint, c.cfg.Retry, option)
	})
}

// AckStored is [Tx.Ack] for messages that [Client.Browse] has read with [OfDurable]. So a program can finish chosen messages of a durable
// without receiving the others. The transaction fails with ErrConflict unless they are still pending, and the store has the same lineage.
// A subscriber may hold them meanwhile.
func (t *Tx) AckStored(messages ...Stored) *Tx {
	if t.frozen() {
		return t
	}
	for _, m := range messages {
		if m.f == nil || m.f.durable == "" {
			return t.fail(clienterr.Refusal(ErrInvalidArgument, nil, "a message to acknowledge is of no durable; browse with the option OfDurable"))
		}
		t.leased = append(t.leased, LeaseReceipt{Endpoint: m.f.endpoint, Durable: m.f.durable, ID: m.id, lineage: m.Version().Lineage})
	}
	return t
}
