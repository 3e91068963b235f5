package client

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// Fence is a condition for writes: a lock still has the same holder, or a group the same active
// member. The cluster compares the token when it stores a write, and refuses an outdated one with
// ErrFenced. The write must go to the cluster and storage class in which the lock or group lives.
type Fence struct {
	Lock  bool // else a group
	Name  string
	Token uint64
}

func fencesProto(list ...Fence) (out []*perdurepb.Fence) {
	for _, f := range list {
		out = append(out, &perdurepb.Fence{Lock: f.Lock, Name: f.Name, Token: f.Token})
	}
	return out
}

// Fenced makes the transaction fail with ErrFenced if the token is outdated.
func (t *Tx) Fenced(f Fence) *Tx {
	if !t.frozen() && !slices.Contains(t.fences, f) {
		t.fences = append(t.fences, f)
	}
	return t
}

// Fenced returns the same map with a condition on all writes: they fail with ErrFenced if the token is
// outdated.
func (m *Map) Fenced(f Fence) *Map {
	fenced := &Map{c: m.c, endpoint: m.endpoint, opened: m.opened, seen: m.seen, fences: append(slices.Clip(m.fences), f)}
	fenced.gets.m = fenced
	fenced.leader.Store(m.leader.Load())
	return fenced
}

// PublishFenced publishes messages, all or none, and fails with ErrFenced if the token is outdated.
// The receipt is that of the first message. Messages that this publisher has taken before come first.
func (p *Publisher) PublishFenced(ctx context.Context, f Fence, ms ...*message.Message) (Receipt, error) {
	if len(ms) == 0 {
		return Receipt{}, clienterr.Refusal(ErrInvalidArgument, nil, "there is no message to publish")
	}
	r, err := p.publishIf(ctx, &perdurepb.Transaction{Fences: fencesProto(f)}, ms...)
	return r.Receipt, err
}
