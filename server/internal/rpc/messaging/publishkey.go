package messaging

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/store"
)

// maxPublishKey is the longest publish key, in bytes.
const maxPublishKey = 256

// publishKey translates the publish key of a transaction whose posts are translated.
func (p *publishStream) publishKey(ctx context.Context, m *perdurepb.Transaction, t *transaction) error {
	key := m.GetPublishKey()
	switch {
	case len(key) == 0:
		return nil
	case len(key) > maxPublishKey:
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the publish key has %d bytes, and at most %d are allowed; shorten it", len(key), maxPublishKey)
	}
	keeper := p.target
	if len(t.into) > 0 && t.into[0].Endpoint.Name == keeper.Endpoint.Name {
		keeper = t.into[0] // the endpoint may lead to another store by now
	}
	t.head.Key = &statepb.PublishKey{Store: keeper.Store.ID, Digest: digestOf(guard.CallerOf(ctx).Name, key), Checksum: m.GetChecksum(), MadeMs: madeAt(key)}
	return nil
}

// madeAt returns the time in an automatic key, which is perdure-auto:MILLISECONDS:ANYTHING. It returns 0 for other keys.
// Stores rely on the same result for each repeat, so it never changes.
func madeAt(key []byte) uint64 {
	rest, automatic := bytes.CutPrefix(key, []byte("perdure-auto:"))
	digits, _, whole := bytes.Cut(rest, []byte(":"))
	if !automatic || !whole {
		return 0
	}
	ms, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil {
		return 0
	}
	return ms
}

// digestOf returns what stands for a user's key in the log. Stores keep digests, so they never change.
func digestOf(user string, key []byte) []byte {
	text := binary.AppendUvarint(make([]byte, 0, 128), uint64(len(user)))
	sum := sha256.Sum256(append(append(text, user...), key...))
	return sum[:store.DigestLen]
}

// sparesRepeats reports whether a refusal does not concern a transaction that was carried out before. The
// other refusals concern the caller or the form of the request, or they end when the client sends it again.
func sparesRepeats(f *fault.Fault) bool {
	switch f.Reason {
	case perdurepb.Reason_REASON_CONFLICT, perdurepb.Reason_REASON_STORE_FULL, perdurepb.Reason_REASON_READ_ONLY,
		perdurepb.Reason_REASON_MESSAGE_TOO_LARGE, perdurepb.Reason_REASON_NO_SUCH_DURABLE, perdurepb.Reason_REASON_KIND_MISMATCH,
		perdurepb.Reason_REASON_WRONG_ENDPOINT, perdurepb.Reason_REASON_BATCH_TOO_LARGE:
		return true
	}
	return false
}

// onlyRepeat returns t without all but its key. Only the log knows whether t is a repeat.
func (t *transaction) onlyRepeat() *transaction {
	t.head.Key.OnlyRepeat = true
	return &transaction{head: &statepb.Transact{Key: t.head.Key}, into: t.into, standIn: t.standIn}
}
