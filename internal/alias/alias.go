package alias

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/perdure/perdure/message"
)

// OfSequence returns the alias of the batch that a session has sent under a sequence, in an epoch of its store.
func OfSequence(epoch uint16, session, sequence uint64) message.ID {
	return of("session %d %d %d", epoch, session, sequence)
}

// OfKey returns the alias of the batch with a sum that was published under the digest of a publish key.
func OfKey(epoch uint16, digest []byte, sum uint64) message.ID {
	return of("key %d %x %d", epoch, digest, sum)
}

// Batch returns the alias of a message's batch.
func Batch(alias message.ID) message.ID { return alias &^ message.MaxBatchMessages }

func of(format string, args ...any) message.ID {
	sum := sha256.Sum256(fmt.Appendf(nil, format, args...))
	return Batch(message.ID(1<<63 | binary.LittleEndian.Uint64(sum[:])>>2))
}
