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

// OfNumber returns the alias of a message that links know by a family and a number. The aliases of an epoch ascend with the numbers.
func OfNumber(family uint32, number message.ID) message.ID {
	return of("number %d %d", number.Epoch(), family) + message.ID(number.Counter())
}

// OfOutlet returns the alias with which a store records that it has created an outlet in an epoch.
func OfOutlet(epoch uint16, name string) message.ID { return of("outlet %d %s", epoch, name) }

// OfDebt returns the aliases with which a store records that it owes a lost message to a durable, and that it has paid that debt.
// The aliases of an epoch ascend with the ids.
func OfDebt(durable string, id message.ID) (owed, paid message.ID) {
	n := message.ID(id.Counter())
	return of("owed %d %s", id.Epoch(), durable) + n, of("paid %d %s", id.Epoch(), durable) + n
}

// Batch returns the alias of a message's batch.
func Batch(alias message.ID) message.ID { return alias &^ message.MaxBatchMessages }

func of(format string, args ...any) message.ID {
	sum := sha256.Sum256(fmt.Appendf(nil, format, args...))
	return Batch(message.ID(1<<63 | binary.LittleEndian.Uint64(sum[:])>>2))
}
