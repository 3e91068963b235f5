package store

import (
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// A client repeats a transaction whose answer it has lost. The leader then translates it again, and the head may come out differently:
// a store that has moved has other ids, and each load changes the condition on the last load. Only the batches stay the same.
//
// So from LevelRepeats on, a session recognizes a transaction by its batches, and a saved state has the decisions.
// The invariant: the repeat of a transaction with messages gets its first outcome wherever the repeat of a batch would.
//
// For example, a transaction commits, its answer is lost, and its store moves. The new cluster answers the repeat with the first ids.

// sum returns what a session remembers of t at a level.
func (t *transaction) sum(level Level) uint64 {
	switch {
	case t.Key != nil:
		return keySum(t.Key)
	case level >= LevelRepeats && len(t.at) > 0:
		return xxhash.Sum64(t.command[t.at[0]:])
	}
	return xxhash.Sum64(t.command[transactHeader:])
}

// repeatedTransaction answers a transaction whose sequence session x has decided before.
func (m *Machine) repeatedTransaction(x *session, t *transaction, sequence uint64) Result {
	o := x.outcome(sequence)
	switch {
	case o == nil:
		detail := fmt.Sprintf("transaction %d was decided; the decision is forgotten after %d more", sequence, maxOutcomes)
		return Result{Code: ReceiptForgotten, Duplicate: true, Detail: detail}
	case o.refused == OK && o.posts == "":
		detail := fmt.Sprintf("transaction %d was decided before the state was saved; the decision was not", sequence)
		return Result{Code: ReceiptForgotten, Duplicate: true, Detail: detail}
	case o.refused != OK:
		return Result{Code: o.refused, Duplicate: true, Detail: fmt.Sprintf("transaction %d was refused: %v", sequence, o.refused)}
	case o.sum != t.sum(m.level) && o.sum != t.sum(0): // the level may have risen since
		return Result{Code: SequenceReused, Detail: fmt.Sprintf("sequence %d was used for another transaction", sequence)}
	}
	r := Result{First: o.first, Count: o.count, Interested: o.interested, Posts: o.posts, Duplicate: true}
	if m.level >= LevelRepeats && r.Interested && r.Count > 1 && len(t.Posts) == 1 && t.Posts[0].Durable == 0 && m.onlyFor(t.Posts[0]) == nil {
		r.Unwanted = m.WouldDrop(t.Posts[0].Store, t.batches[0]) // as for a batch
	}
	return r
}
