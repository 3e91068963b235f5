package client

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

const (
	// MaxPublishKeyLen is the longest publish key, in bytes.
	MaxPublishKeyLen = 256
	// PublishKeyWindow is how long a store remembers a publish key. The time runs only while the cluster has a leader
	// and is not suspended.
	PublishKeyWindow = 10 * time.Minute

	// keyedLife is how long a publisher sends a batch with a publish key. Later the store may have forgotten a repeat of it.
	keyedLife = PublishKeyWindow - time.Minute
)

// PublishOnce is PublishBatch under a publish key, which is an idempotency key of 1 to 256 bytes. If the same
// user has published the same messages to the store under this key within PublishKeyWindow, it stores nothing,
// and returns the first receipts with Duplicate. So a program may repeat the call after ErrOutcomeUnknown, or
// after a restart. The order of fields and headers does not matter, nor do the headers of tracing. Other
// messages under the same key give ErrConflict. A refused call leaves no key. After 9 minutes the publisher gives the messages
// up with ErrTimeout, because the store may soon forget a repeat of them.
//
// A store remembers at most 1,000,000 keys, and then counts as full for new ones. Many goroutines may call
// PublishOnce at once, and a refusal concerns only its own call. An endpoint that confirms nothing confirms these
// messages all the same.
func (p *Publisher) PublishOnce(ctx context.Context, key string, ms ...*message.Message) ([]Receipt, error) {
	if err := checkPublishKey(key); err != nil {
		return nil, err
	}
	if len(ms) == 0 {
		return nil, clienterr.Refusal(ErrInvalidArgument, nil, "there is no message to publish")
	}
	first, err := p.publishIf(ctx, &perdurepb.Transaction{PublishKey: []byte(key)}, ms...)
	if err != nil {
		return nil, err
	}
	return first.sent.receipts(first.Store, len(ms)), nil
}

// TxOnce begins a transaction under a publish key; see Publisher.PublishOnce. The key belongs to the store of
// the transaction's first endpoint. A repeat must publish, delete and acknowledge the same. It succeeds even if
// its conditions and fences no longer hold.
func (c *Client) TxOnce(key string) *Tx {
	t := &Tx{c: c, key: key}
	if err := checkPublishKey(key); err != nil {
		return t.fail(err)
	}
	return t
}

// Duplicate reports whether Commit has found that the transaction was carried out before: under its publish
// key, or because the client had to send it again.
func (t *Tx) Duplicate() bool { return t.duplicate }

func checkPublishKey(key string) error {
	if key == "" || len(key) > MaxPublishKeyLen {
		return clienterr.Refusal(ErrInvalidArgument, nil, "the publish key has %d bytes; give 1 to %d", len(key), MaxPublishKeyLen)
	}
	return nil
}

// withheld is sent in place of a transaction with a publish key if that key may have expired.
// The server refuses it, so the session continues as after any other refusal.
var withheld = []byte{0}

// outlived reports whether the key of a batch may have expired. The wall clock counts too, because the machine may have slept.
// The store answers a sequence that it has without storing it again.
func (l *publishLink) outlived(b *batch, sequence uint64) bool {
	return b.keyed && sequence > l.opened.LastSequence && max(b.left.Sub(b.called), b.left.Round(0).Sub(b.called.Round(0))) > keyedLife
}

func errOutlived(b *batch) error {
	err := clienterr.Refusal(ErrTimeout, nil, "the messages have waited for 9 minutes, so their publish key may not prevent a second copy any more")
	if b.handed > 1 { // an earlier stream had them
		return clienterr.Unknown(err)
	}
	return err
}
