package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// An operator moves messages between two durables while their subscribers work. A message that a subscriber holds must stay,
// or two programs would process it. Only the leader knows these messages, and its knowledge ages until the transaction is applied.
//
// So both durables halt as for a purge, from the leader's look until the result. Meanwhile no subscriber gets a chosen message,
// and no second move counts on the same room. If a worker holds 1 and 2, a move of 1 to 5 takes 3 to 5, and the worker then gets 6.

// Move is the leader's look at the messages that an operator has named.
type Move struct {
	Free []int  // the positions of those that wait for a subscriber
	Held uint64 // how many subscribers hold
	Term uint64 // propose the transaction only in this term

	durables [2]uint64
}

// BeginMove sorts messages of one durable, and halts both durables until EndMove. The ids ascend, and there is at least one.
// A message that the durable has given up is not free: it is about to become a dead letter.
func (s *Core) BeginMove(from, to store.Durable, ids []uint64, now cluster.Now) (Move, error) {
	switch {
	case !s.led:
		return Move{}, cluster.ErrNotLeader
	case s.Machine.Suspended():
		return Move{}, ErrSuspended
	case s.halts[from.ID()] > 0 || s.halts[to.ID()] > 0:
		return Move{}, ErrHalted
	}
	t, err := s.dispatchOf(from.ID())
	if err != nil {
		return Move{}, err
	}
	s.markReady(t)
	uncertain, letters := s.uncertain(t, from, now), s.waitingLetters(t, from)
	move := Move{Term: s.term, durables: [2]uint64{from.ID(), to.ID()}}
	for i, number := range ids {
		id := message.ID(number)
		_, condemned := from.Condemned().Find(id)
		switch {
		case !from.Pending().Contains(id):
		case len(t.d.Unheld(id, id, nil)) == 0:
			move.Held++
		case id <= uncertain:
			return Move{}, ErrHoldersUnknown
		case !condemned && !letters.Contains(id):
			move.Free = append(move.Free, i)
		}
	}
	for _, id := range move.durables {
		s.beginHalt(id)
	}
	return move, nil
}

// EndMove lets the durables of a move continue. Call it once, when the transaction has its result, or was not proposed.
func (s *Core) EndMove(move Move) {
	if !s.led || s.term != move.Term { // the halt has ended with its term
		return
	}
	for _, id := range move.durables {
		s.endHalt(id)
	}
}
