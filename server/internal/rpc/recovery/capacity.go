package recovery

import (
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// letterHeaders is more than a message grows when it becomes a dead letter, with names of a usual length.
const letterHeaders = 1024

// amount is a number of messages, and their bytes.
type amount struct {
	Messages uint64 `json:"Messages"`
	Bytes    uint64 `json:"Bytes"`
}

func (a amount) plus(o amount) amount { return amount{a.Messages + o.Messages, a.Bytes + o.Bytes} }

func (a amount) holds(o amount) bool { return o.Messages <= a.Messages && o.Bytes <= a.Bytes }

func leftIn(r store.Room) (left amount) {
	left.Messages, left.Bytes = r.Left()
	return left
}

// dyingInto returns the messages that have died, and are not yet in a store of letters.
func dyingInto(svc *service.Service, letters uint64) (sum amount) {
	svc.Durables(0, func(d store.Durable) bool {
		if n := d.Condemned().Len(); n > 0 && d.Rules().GetDeadLetter() == letters {
			sum = sum.plus(amount{n, d.CondemnedBytes() + n*letterHeaders})
		}
		return true
	})
	return sum
}

// asLetters returns the most that some pending messages of a durable take as dead letters.
func asLetters(d store.Durable, n uint64) amount {
	if n == 0 {
		return amount{}
	}
	return amount{n, d.MostBytes() + n*letterHeaders}
}
