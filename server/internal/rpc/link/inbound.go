package link

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/forward"
)

// answerEvery is the shortest time between two frames with answers. No message waits for an answer, so
// gathering them only saves packets and turns.
const answerEvery = 10 * time.Millisecond

// heldAfter is how long commands wait for their answers before the destination looks whether it lacks its standby site.
const heldAfter = time.Second

// inbound is the stream of a pair at the leader of its destination.
type inbound struct {
	links  *Links
	stream grpc.ServerStream
	target *route.Target
	out    *streaming.Outbox[forward.Answer] // the window of the source bounds it

	proposed atomic.Uint64 // commands
	answered atomic.Uint64 // the same
	watching atomic.Bool   // see watch
}

// serve stores what the leader of a source sends, and returns why the stream ends.
func (l *Links) serve(stream grpc.ServerStream) error {
	first := new(peerpb.LinkCommands)
	if err := stream.RecvMsg(first); err != nil {
		return fault.OfReceive(err)
	}
	if len(first.GetCommands()) == 0 {
		return invalid("the first frame has no command")
	}
	f, ok := store.DecodeForward(first.GetCommands()[0])
	if !ok {
		return invalid("the first command is not a Forward")
	}
	t, err := l.Finder.LinkTarget(f.Store)
	if err != nil {
		return fault.Of(err)
	}
	t.Source = f.From
	in := &inbound{links: l, stream: stream, target: t, out: streaming.NewOutbox[forward.Answer]()}
	release, err := l.Streams.Add(streaming.Owner{}, t.Store.ID, in.out.End)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	// The source must ask for the position again after a load, and under the next leader. Both end a publisher.
	keeping := &service.Publisher{ID: l.Process.NextID(), Ended: func(perdurepb.Reason) { in.out.End(cluster.ErrNotLeader) }}
	defer t.Service.Group.Go(func(cluster.Now) { t.Service.Core.Drop(keeping) })
	if err := in.open(ctx, keeping); err != nil {
		return t.StreamEnd(stream.Context(), err)
	}
	l.Process.SpawnThen(in.out.End, func() error { return in.receive(ctx, first) })
	err = in.answer(ctx)
	cancel(err)
	return t.StreamEnd(stream.Context(), err)
}

func invalid(why string) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the stream of a link is invalid: %s; upgrade all servers to one version", why)
}

// open prepares the cluster for Forward commands.
func (in *inbound) open(ctx context.Context, keeping *service.Publisher) error {
	t := in.target
	if f := in.refuses(); f != nil {
		return f
	}
	var kept error
	if err := t.Do(ctx, func(svc *service.Core) { kept = svc.Keep(keeping) }); err != nil {
		return err
	}
	return kept
}

// refuses returns why the destination takes no commands now, or nil. It also refuses the question for the
// position, so that the source sends no messages in vain.
func (in *inbound) refuses() *fault.Fault {
	if v := in.links.Realm.View(); v.Pair(in.target.Source, in.target.Store.Name) == nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "server %s has revision %v of the realm, which has no link from store %s to store %s; see perdure status",
			in.links.Process.Name, usertext.Revision(v.Revision), in.target.Source, in.target.Store.Name)
	}
	return cmp.Or(in.target.Admit(route.Link), in.target.Held())
}

// watch ends the stream if its commands wait for the standby site. It runs while commands have no answer. The first of these
// starts it, so an idle stream has no timer.
func (in *inbound) watch(ctx context.Context) {
	if in.watching.Swap(true) {
		return
	}
	time.AfterFunc(heldAfter, func() {
		if in.watching.Store(false); ctx.Err() != nil || in.answered.Load() == in.proposed.Load() {
			return
		}
		if f := in.target.Held(); f != nil {
			in.out.End(f)
		} else {
			in.watch(ctx)
		}
	})
}

// receive proposes the commands of frame and of all later frames. If too much waits in the group, Propose blocks,
// and with it the stream.
func (in *inbound) receive(ctx context.Context, frame *peerpb.LinkCommands) error {
	for {
		delays := frame.GetDelays()
		for i, command := range frame.GetCommands() {
			if err := in.check(ctx, command); err != nil {
				return err
			}
			p := cluster.Proposal{Command: command, Done: cluster.Then(in.done(in.proposed.Add(1) - 1))}
			in.watch(ctx)
			if len(delays) > 0 && int(delays[0].GetCommand()) == i {
				p.Command, p.Body = store.AppendDelays(nil, store.Delays{From: delays[0].GetFrom(), Marks: delays[0].GetMarks()}), command
				delays = delays[1:]
			}
			if err := in.target.Service.Group.Propose(ctx, p); err != nil {
				return err
			}
		}
		frame.Reset() // an idle stream keeps no command
		if err := in.stream.RecvMsg(frame); err != nil {
			return fault.OfReceive(err)
		}
		if f := in.refuses(); f != nil {
			return f
		}
	}
}

// done returns the function that answers a command, which has n others before it. The source counts the answers.
// So after a command without a result, no later one may get an answer.
func (in *inbound) done(n uint64) func(store.Result, error) {
	return func(r store.Result, err error) {
		if err != nil || !in.answered.CompareAndSwap(n, n+1) {
			in.out.End(cmp.Or(err, cluster.ErrUnknownOutcome))
			return
		}
		in.out.Put(forward.AnswerOf(r))
	}
}

// check validates a command before it enters the log.
func (in *inbound) check(ctx context.Context, command []byte) error {
	f, ok := store.DecodeForward(command)
	if !ok || f.Store != in.target.Store.ID || f.From != in.target.Source {
		return invalid("a command is not a Forward of its pair")
	}
	if len(f.Batch) == 0 {
		return nil
	}
	b, err := message.ParseBatch(f.Batch)
	if err == nil {
		err = b.ValidateStored()
	}
	if err != nil {
		return fmt.Errorf("the batch that ends with message %v of store %s: %w", f.Last.ID, f.From, err)
	}
	return nil
}

// answer sends answers until the stream ends.
func (in *inbound) answer(ctx context.Context) error {
	var answers []forward.Answer
	for {
		if err := in.out.Wait(ctx); err != nil {
			return err
		}
		var ended error
		if answers, ended = in.out.Take(answers); len(answers) > 0 {
			if err := in.stream.SendMsg(encodeAnswers(answers)); err != nil {
				return err
			}
		}
		if ended != nil {
			return ended
		}
		process.Pause(ctx, answerEvery)
	}
}
