package recovery

import (
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// deadLetterOverhead bounds how much a message grows when it becomes a dead letter, with names of a usual length.
const deadLetterOverhead = 1024

// amount is a number of messages, and their bytes.
type amount struct {
	Messages uint64 `json:"Messages"`
	Bytes    uint64 `json:"Bytes"`
}

func (a amount) plus(o amount) amount { return amount{a.Messages + o.Messages, a.Bytes + o.Bytes} }

func (a amount) holds(o amount) bool { return o.Messages <= a.Messages && o.Bytes <= a.Bytes }

func freeIn(r store.Room) (left amount) {
	left.Messages, left.Bytes = r.Left()
	return left
}

// deadLettersBoundFor sums the expired or discarded messages that the leader has yet to move into a dead-letter store.
func deadLettersBoundFor(svc *service.Service, letters uint64) (sum amount) {
	svc.Durables(0, func(d store.Durable) bool {
		if n := d.Condemned().Len(); n > 0 && d.Rules().GetDeadLetter() == letters {
			sum = sum.plus(amount{n, d.CondemnedBytes() + n*deadLetterOverhead})
		}
		return true
	})
	return sum
}

// asDeadLetters returns the most that some pending messages of a durable take as dead letters.
func asDeadLetters(d store.Durable, n uint64) amount {
	if n == 0 {
		return amount{}
	}
	return amount{n, d.MostBytes() + n*deadLetterOverhead}
}
