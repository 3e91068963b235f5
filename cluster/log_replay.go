package cluster

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3"
)

// Replay gives a machine the state at the last entry of a stopped log, whether that was committed or not.
// It does not change the log.
func Replay[R any](ctx context.Context, log Log, machine Machine[R]) error {
	return replay(ctx, log, applierOf(machine))
}

func replay(ctx context.Context, log Log, machine applier) (err error) {
	defer func() {
		if p := recover(); p != nil { // as in NewReplica
			err = fmt.Errorf("cluster: panic while replaying a log: %v", p)
		}
	}()
	r := &Replica{opts: Options{Alone: true}, log: log, machine: machine.state(), applier: machine}
	if err := r.load(); err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	for r.applied < last && ctx.Err() == nil {
		entries, err := log.Entries(r.applied+1, last+1, maxApply)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := r.applyEntry(e); err != nil {
				return fmt.Errorf("cluster: entry %d of term %d: %w", e.GetIndex(), e.GetTerm(), err)
			}
			r.applied = e.GetIndex()
		}
	}
	return context.Cause(ctx)
}

// TermAlone returns the term for the state that a replica saves alone: the one after its last entry with data.
// A recovery takes the state with the highest term. The replica's own term also rises with each vote, and with
// each attempt to save, so it could rank a short log above one that has more confirmed messages.
func TermAlone(log raft.Storage) (uint64, error) {
	first, err := log.FirstIndex()
	if err != nil {
		return 0, err
	}
	index, err := log.LastIndex()
	if err != nil {
		return 0, err
	}
	for ; index >= first; index-- {
		entries, err := log.Entries(index, index+1, 0)
		if err != nil || len(entries[0].GetData()) > 0 { // a damaged entry has its term all the same
			break
		}
	}
	term, err := log.Term(index)
	return term + 1, err
}
