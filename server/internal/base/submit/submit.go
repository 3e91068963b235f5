package submit

import (
	"context"
	"fmt"
	"math"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/fault"
)

// Timeout bounds rare commands that a client waits for.
const Timeout = 10 * time.Second

// ConfirmTimeout bounds the wait for a leader's confirmation, and until this replica has
// applied what that says. It is shorter than a client waits before it asks another server.
const ConfirmTimeout = 1500 * time.Millisecond

// PollEvery is how often a server looks at a group that sends no notification.
const PollEvery = 5 * time.Millisecond

// One replicates a command and waits for its result. R is the result of the group's machine.
func One[R any](ctx context.Context, g *cluster.Group, command []byte) (R, error) {
	o := All[R](ctx, g, [][]byte{command})[0]
	return o.Result, o.Err
}

// Outcome is the result of a proposal, or its error.
type Outcome[R any] struct {
	Result R
	Err    error
}

// All replicates commands together and waits for all results.
func All[R any](ctx context.Context, g *cluster.Group, commands [][]byte) []Outcome[R] {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	outcomes := make([]Outcome[R], len(commands))
	ended := make([]chan Outcome[R], len(commands))
	for i, c := range commands {
		done := make(chan Outcome[R], 1)
		ended[i] = done
		err := g.ProposeAside(ctx, cluster.Proposal{Command: c, Done: cluster.Then(func(r R, err error) { done <- Outcome[R]{r, err} })})
		if err != nil && ctx.Err() != nil {
			err = fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the queue of the cluster stayed full: %v; try later", err)
		}
		if err != nil {
			done <- Outcome[R]{Err: err}
		}
	}
	for i, done := range ended {
		select {
		case outcomes[i] = <-done:
		case <-ctx.Done():
			select {
			case outcomes[i] = <-done: // the result came all the same
			default:
				outcomes[i].Err = fmt.Errorf("%w: %w", cluster.ErrUnknownOutcome, context.Cause(ctx))
			}
		}
	}
	return outcomes
}

// AloneEpoch is the epoch of a replica that runs alone. No replica sends messages with it,
// so none reach this one.
const AloneEpoch = math.MaxUint16

// AwaitAlone waits until a replica that runs alone has applied its whole log.
func AwaitAlone(ctx context.Context, g *cluster.Group) error {
	for !g.Leads() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-g.Done():
			return cluster.ErrStopped
		case <-time.After(PollEvery):
		}
	}
	return nil
}
