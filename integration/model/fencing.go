package model

import "github.com/anishathalye/porcupine"

// Fencing is the history of one lock or group, as its clients saw it. Times only order the calls.
// Refused writes, and those with an unknown outcome, are left out. One goroutine uses it at a time.
type Fencing struct{ history []porcupine.Operation }

// tenancy is the state of a lock, and the argument of a call.
type tenancy struct {
	holder, token uint64
	written       uint64 // the id of the last message
}

type fencingCall int

const (
	granted fencingCall = iota
	wrote
	returned
)

// Granted records that a client has requested the lock, and got it with a token.
func (f *Fencing) Granted(from, to int64, holder, token uint64) {
	f.add(granted, from, to, tenancy{holder, token, 0})
}

// Wrote records that a store has accepted a message with a token.
func (f *Fencing) Wrote(from, to int64, holder, token, id uint64) {
	f.add(wrote, from, to, tenancy{holder, token, id})
}

// Returned records that the cluster has confirmed the return of a lock.
func (f *Fencing) Returned(from, to int64, token uint64) {
	f.add(returned, from, to, tenancy{token: token})
}

func (f *Fencing) add(call fencingCall, from, to int64, t tenancy) {
	f.history = append(f.history, porcupine.Operation{Input: call, Output: t, Call: from, Return: to})
}

// Len returns the number of calls.
func (f *Fencing) Len() int { return len(f.history) }

// Linearizable reports whether the calls have an order in which each grant has a higher token, only
// the present holder writes, and the ids of the messages ascend.
func (f *Fencing) Linearizable() bool {
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return tenancy{} },
		Step: func(state, call, argument any) (bool, any) {
			now, t := state.(tenancy), argument.(tenancy)
			switch {
			case call == granted:
				return t.token > now.token, tenancy{t.holder, t.token, now.written}
			case call == wrote:
				return t.holder == now.holder && t.token == now.token && t.written > now.written, t
			case t.token == now.token:
				now.holder = 0
			}
			return true, now
		},
	}, f.history)
}
