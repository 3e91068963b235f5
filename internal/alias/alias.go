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

// OfDebts returns the alias with which a store records that it gives a lost message to each target by itself. The aliases of an epoch ascend with the ids.
func OfDebts(id message.ID) message.ID { return of("debts %d", id.Epoch()) + message.ID(id.Counter()) }

// OfServed returns the alias with which a store records that a durable has got such a message. These ascend likewise.
func OfServed(durable string, id message.ID) message.ID {
	return of("served %d %s", id.Epoch(), durable) + message.ID(id.Counter())
}

// Batch returns the alias of a message's batch.
func Batch(alias message.ID) message.ID { return alias &^ message.MaxBatchMessages }

func of(format string, args ...any) message.ID {
	sum := sha256.Sum256(fmt.Appendf(nil, format, args...))
	return Batch(message.ID(1<<63 | binary.LittleEndian.Uint64(sum[:])>>2))
}
