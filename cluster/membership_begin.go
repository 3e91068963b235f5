package cluster

import (
	"context"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Beginning is the state with which all replicas of a new group begin.
type Beginning struct {
	Index, Term uint64
	Voters      []uint64
	Pages       []Page
}

// Begin fills the log of a new replica. It returns when the state is as durable as the log
// promises. If all voters of a group begin with the same state, any of them may lead.
func Begin(ctx context.Context, log Log, b Beginning) error {
	in, err := log.Receive(&pb.SnapshotMetadata{Index: &b.Index, Term: &b.Term, ConfState: &pb.ConfState{Voters: b.Voters}})
	if err != nil {
		return err
	}
	for _, p := range b.Pages {
		if err := in.Page(p.Key, p.Value); err != nil {
			return errors.Join(err, in.Abort())
		}
	}
	return appendAndWait(ctx, log, Write{Install: in, HardState: &pb.HardState{Term: &b.Term, Vote: new(uint64), Commit: &b.Index}})
}

// appendAndWait returns when a write is as durable as the log promises.
func appendAndWait(ctx context.Context, log Log, w Write) error {
	done := make(chan struct{})
	log.Append(w, func(bool) { close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
