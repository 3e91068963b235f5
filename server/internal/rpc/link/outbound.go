package link

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
)

// outbound is the stream of a pair at the leader of its source. The goroutine of the pair sends. Another one
// receives, and frees the room of the way, also while the first one waits for room.
type outbound struct {
	links   *Links
	cluster *catalog.ClusterView // of the destination
	server  catalog.Server
	way     *way
	wake    process.Signal // of the pair

	ctx       context.Context // its cause says why the stream has ended
	cancel    context.CancelCauseFunc
	untie     func() bool
	stream    grpc.ClientStream
	receiving sync.WaitGroup

	mu struct {
		sync.Mutex
		sizes   []int // of the commands without an answer, the oldest first
		answers []*peerpb.LinkAnswer
	}
}

// dial opens a stream to the server that probably leads a cluster. The caller must close it.
func (l *Links) dial(ctx context.Context, v *catalog.View, c *catalog.ClusterView, wake process.Signal) (*outbound, error) {
	server, known := v.ServerByID(l.ways.guess(c, l.Peers.Down()))
	if !known {
		return nil, fmt.Errorf("server %s reaches no server of cluster %s; see perdure status", l.Process.Name, c.Name)
	}
	conn, err := l.Relay.Conn(server)
	if err != nil {
		return nil, err
	}
	o := &outbound{links: l, cluster: c, server: server, way: l.ways.open(server.ID), wake: wake}
	o.ctx, o.cancel = context.WithCancelCause(ctx)
	o.untie = context.AfterFunc(o.way.ctx, func() { o.cancel(o.explain(errLost)) })
	if o.stream, err = newStream(o.ctx, conn); err != nil {
		o.fail(err)
		o.close()
		return nil, context.Cause(o.ctx)
	}
	o.receiving.Go(func() { o.fail(o.receive()) })
	return o, nil
}

// close ends the stream, and frees its room.
func (o *outbound) close() {
	o.cancel(nil)
	o.untie()
	o.receiving.Wait()
	for _, n := range o.mu.sizes { // no other goroutine is left
		o.way.give(n)
	}
}

// send waits until the way has room for about so many bytes. Then it sends the frame that encode returns, and
// blocks while the other server does not read.
func (o *outbound) send(room int, encode func() *peerpb.LinkCommands) error {
	if err := o.way.take(o.ctx, room); err != nil {
		return err
	}
	frame := encode()
	o.mu.Lock()
	for _, c := range frame.Commands {
		o.mu.sizes = append(o.mu.sizes, len(c)+commandRoom)
		room -= len(c) + commandRoom
	}
	o.way.give(room) // the error of the estimate
	o.mu.Unlock()
	if len(frame.Commands) == 0 || o.stream.SendMsg(frame) == nil {
		return nil
	}
	<-o.ctx.Done() // gRPC has ended the stream, and receive learns why
	return context.Cause(o.ctx)
}

// answers returns the answers that have arrived since the last call.
func (o *outbound) answers() (list []*peerpb.LinkAnswer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	list, o.mu.answers = o.mu.answers, nil
	return list
}

// receive takes answers, and returns why the stream ends.
func (o *outbound) receive() error {
	for {
		frame := new(peerpb.LinkAnswers)
		if err := o.stream.RecvMsg(frame); err != nil {
			return err
		}
		if err := o.accept(frame.GetAnswers()); err != nil {
			return err
		}
		o.wake.Send()
	}
}

func (o *outbound) accept(answers []*peerpb.LinkAnswer) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range answers {
		if uint64(a.GetRepeats()) >= uint64(len(o.mu.sizes)) {
			return errors.New("it has answered more commands than it got")
		}
		n, sum := 1+int(a.GetRepeats()), 0
		for _, size := range o.mu.sizes[:n] {
			sum += size
		}
		o.way.give(sum)
		o.mu.sizes, o.mu.answers = o.mu.sizes[n:], append(o.mu.answers, a)
	}
	return nil
}

// fail ends the stream because of an error of gRPC, unless it has ended.
func (o *outbound) fail(err error) {
	if o.ctx.Err() == nil {
		o.cancel(o.explain(err))
	}
}

// redirect is the error of a server that has named the leader.
type redirect struct{ error }

// closed is the error of a store that is suspended, read-only or full. It does no harm while the pair has no backlog.
type closed struct{ error }

// explain returns the error for an operator, and corrects the guess at the leader.
func (o *outbound) explain(err error) error {
	l, s := o.links, status.Convert(err)
	var told *perdurepb.Error
	for _, detail := range s.Details() {
		if e, ok := detail.(*perdurepb.Error); ok {
			told = e
		}
	}
	switch told.GetReason() {
	case perdurepb.Reason_REASON_SUSPENDED, perdurepb.Reason_REASON_READ_ONLY, perdurepb.Reason_REASON_STORE_FULL:
		return closed{errors.New(s.Message())} // only a leader says that
	}
	leader, named := l.Realm.View().Server(told.GetLeader().GetServer())
	l.ways.missed(o.cluster.ID, o.server.ID, leader.ID)
	switch {
	case told == nil:
		return fmt.Errorf("the stream to server %s of cluster %s has ended: %s; see perdure status", o.server.Name, o.cluster.Name, s.Message())
	case !named:
		return fmt.Errorf("server %s: %s", o.server.Name, s.Message())
	case l.Peers.Down()[leader.ID]:
		return fmt.Errorf("server %s leads cluster %s, and server %s does not reach it; see perdure status", leader.Name, o.cluster.Name, l.Process.Name)
	}
	return redirect{errors.New(s.Message())}
}
