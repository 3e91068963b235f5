package client_test

import (
	"context"
	"errors"
	"iter"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testtier"
)

// streamKind is one use of a resumed stream.
type streamKind struct {
	method string
	opened proto.Message                               // the first frame of a server
	use    func(context.Context, *client.Client) error // until it ends

	anyServer bool // it does not need the leader
	always    bool // it resumes with RetryNever
	forever   bool // it outlasts the retry duration
	doubts    bool // a second stream lacks an answer of the fake server, so it asks for the leader
}

func streamKinds() map[string]streamKind {
	subscribed := &perdurepb.SubscribeResponse{Opened: &perdurepb.SubscribeOpened{Durable: "audit"}}
	keys := &perdurepb.WatchKeysResponse{Opened: keysOpened("")}
	receive := func(opts ...client.SubscribeOption) func(context.Context, *client.Client) error {
		return func(ctx context.Context, c *client.Client) error {
			s, err := c.Subscribe(ctx, "flights", opts...)
			if err == nil {
				_, err = s.Receive(ctx)
			}
			return err
		}
	}
	return map[string]streamKind{
		"publisher": {
			method: "Publish", always: true, forever: true,
			opened: &perdurepb.PublishResponse{Opened: &perdurepb.PublishOpened{Session: 1, MaxMessageSize: 1}},
			use: func(ctx context.Context, c *client.Client) error {
				p, err := c.Publisher(ctx, "flights")
				for err == nil || errors.Is(err, client.ErrMessageTooLarge) { // so it has not ended
					pass(77 * time.Millisecond)
					err = p.PublishAsync(ctx, text("too large")).Refused()
				}
				return err
			},
		},
		"subscription": {method: "Subscribe", opened: subscribed, use: receive()},
		"standby":      {method: "SubscribeInTurn", opened: subscribed, use: receive(client.Standby())},
		"last values":  {method: "WatchKeys", opened: keys, use: receive(client.LastValue())},
		"group": {
			method: "Join", always: true,
			opened: &perdurepb.JoinResponse{Place: &perdurepb.Place{Ordinal: 2, LeaseMs: timeoutMillis}},
			use: func(ctx context.Context, c *client.Client) error {
				g, err := c.Group(ctx, "flights", "crew")
				if err == nil {
					_, err = g.AwaitActive(ctx)
				}
				return err
			},
		},
		"request": {
			method: "Inbox", always: true, opened: &perdurepb.RepliesResponse{},
			use: func(ctx context.Context, c *client.Client) error {
				_, err := c.Request(ctx, "flights", text("question"))
				return err
			},
		},
		"take": {
			method: "Take", always: true, doubts: true, opened: &perdurepb.TakeResponse{Opened: &perdurepb.TakeOpened{Lineage: 1}},
			use: func(ctx context.Context, c *client.Client) error {
				_, err := c.Take(ctx, "flights", "audit", client.TakeOptions{Wait: time.Hour})
				return err
			},
		},
		"watch": {
			method: "WatchKeys", opened: keys,
			use: func(ctx context.Context, c *client.Client) error {
				m, err := c.Map(ctx, "flights", "table")
				if err != nil {
					return err
				}
				return firstError(m.Watch(ctx))
			},
		},
		"range": {
			method: "WatchKeys", opened: keys,
			use: func(ctx context.Context, c *client.Client) error {
				m, err := c.Map(ctx, "flights", "table")
				if err != nil {
					return err
				}
				return firstError(m.Range(ctx, ""))
			},
		},
		"table": {
			method: "WatchKeys", opened: keys,
			use: func(ctx context.Context, c *client.Client) error {
				_, err := c.Table(ctx, "flights", client.OfLastValues("table"))
				return err
			},
		},
		"browse": {
			method: "Browse", anyServer: true,
			opened: &perdurepb.BrowseResponse{Opened: &perdurepb.BrowseOpened{Lineage: 1}},
			use:    func(ctx context.Context, c *client.Client) error { return firstError(c.Browse(ctx, "flights")) },
		},
	}
}

func firstError[V any](all iter.Seq2[V, error]) error {
	for _, err := range all {
		return err
	}
	return nil
}

// script replaces one method of the fake servers: they open the stream, and then only send heartbeats.
// The lock of the world guards its fields.
type script struct {
	streamKind
	old     []string // servers that do not know the method
	refusal error    // of the other servers
	serving []string // the servers that have a stream open
	cut     chan error
	serve   func(grpc.ServerStream) error // if set, it serves the whole stream
}

func (s *fakeServer) intercept(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	var x *script
	if s.w.with(func() { x = s.w.script }); x == nil || x.method != path.Base(info.FullMethod) {
		return handler(server, stream)
	}
	var err error
	s.w.with(func() {
		if err = x.refusal; slices.Contains(x.old, s.address) {
			err = status.Error(codes.Unimplemented, "unknown method")
		}
	})
	ctx := stream.Context()
	if err == nil && !x.anyServer {
		err = s.leads(ctx)
	}
	if err != nil {
		return err
	}
	if x.serve != nil {
		return x.serve(stream)
	}
	if err := stream.SendMsg(x.opened); err != nil {
		return err
	}
	s.w.with(func() { x.serving = append(x.serving, s.address) })
	defer s.w.with(func() {
		i := slices.Index(x.serving, s.address)
		x.serving = slices.Delete(x.serving, i, i+1)
	})
	defer s.beat(ctx, func() error { return stream.SendMsg(x.opened.ProtoReflect().New().Interface()) })()
	select {
	case err := <-x.cut:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// streamRig is a client that uses one kind of stream.
type streamRig struct {
	*script
	t     *testing.T
	w     *world
	c     *client.Client
	ended chan error
}

// connect makes the client.
func (r *streamRig) connect(opts ...client.Option) *streamRig {
	r.c = r.w.connect(opts...)
	return r
}

// begin starts to use the stream, and gives it a second to open.
func (r *streamRig) begin() {
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		r.ended <- r.use(ctx, r.c)
		close(r.ended)
	}()
	pass(time.Second)
}

// refuse makes the servers refuse new streams. 0 ends that.
func (r *streamRig) refuse(reason perdurepb.Reason) {
	r.w.with(func() {
		if r.refusal = nil; reason != 0 {
			r.refusal = refuse(reason, "")
		}
	})
}

// end makes the server end the open stream.
func (r *streamRig) end(reason perdurepb.Reason, leader string) {
	r.t.Helper()
	select {
	case r.cut <- refuse(reason, leader):
	default:
		r.t.Fatal("no stream is open")
	}
}

// wantOpen fails unless one of the given servers has the only stream after a while.
func (r *streamRig) wantOpen(at ...string) {
	r.t.Helper()
	pass(20 * time.Second)
	select {
	case err := <-r.ended:
		r.t.Fatalf("it has ended: %v", err)
	default:
	}
	r.w.with(func() {
		if len(r.serving) != 1 || !slices.Contains(at, r.serving[0]) {
			r.t.Errorf("%v have a stream, want one of %v", r.serving, at)
		}
	})
}

// wantEnd fails unless the use ends with an error after a while.
func (r *streamRig) wantEnd(want error) {
	r.t.Helper()
	select {
	case err := <-r.ended:
		if !errors.Is(err, want) {
			r.t.Errorf("it has ended with %v, want %v", err, want)
		}
	case <-time.After(20 * time.Second):
		r.t.Errorf("it continues, want %v", want)
	}
}

// inStreamRig runs a test in a world whose servers follow a script. The test must call begin.
func inStreamRig(t *testing.T, kind streamKind, f func(*streamRig)) {
	inWorld(t, func(t *testing.T, w *world) {
		r := &streamRig{script: &script{streamKind: kind, cut: make(chan error)}, t: t, w: w, ended: make(chan error, 1)}
		w.with(func() { w.script = r.script })
		defer func() {
			closeAll(t, r.c)
			<-r.ended
		}()
		f(r)
	})
}

// All kinds of stream treat the same fault in the same way, but for the differences in streamKind.
func TestStreamsResumeAlike(t *testing.T) {
	testtier.Long(t)
	const (
		notLeader       = perdurepb.Reason_REASON_NOT_LEADER
		noLeader        = perdurepb.Reason_REASON_NO_LEADER
		suspended       = perdurepb.Reason_REASON_SUSPENDED
		unauthenticated = perdurepb.Reason_REASON_UNAUTHENTICATED
	)
	all := []string{"s1", "s2", "s3"}
	for name, fault := range map[string]func(*streamRig){
		"the leader moves": func(r *streamRig) {
			r.connect().begin()
			r.w.with(func() { r.w.resolves = 0 })
			r.w.lead("s2")
			r.end(notLeader, "s2")
			r.wantOpen("s2")
			r.w.with(func() {
				if r.w.resolves > 0 && !r.anyServer && !r.doubts {
					r.t.Error("the client asks for the leader in spite of a hint")
				}
			})
		},
		"the leader hangs": func(r *streamRig) {
			r.connect().begin()
			r.w.freeze("s1")
			defer r.w.thaw("s1")
			r.w.lead("s2")
			r.wantOpen("s2")
		},
		"all servers restart": func(r *streamRig) {
			r.connect().begin()
			r.w.stop()
			pass(time.Minute)
			r.w.start("s1")
			r.w.lead("s1")
			r.wantOpen("s1")
		},
		"the cluster is suspended": func(r *streamRig) {
			r.connect().begin()
			r.refuse(suspended)
			r.end(suspended, "")
			pass(10 * time.Second)
			r.refuse(0)
			r.wantOpen(all...)
		},
		"a token expires": func(r *streamRig) {
			r.connect().begin()
			r.end(unauthenticated, "")
			r.wantOpen(all...)
		},
		"the next token is refused": func(r *streamRig) {
			r.connect().begin()
			r.refuse(unauthenticated)
			r.end(unauthenticated, "")
			r.wantEnd(client.ErrUnauthenticated)
		},
		"the first token is refused": func(r *streamRig) {
			r.refuse(unauthenticated)
			r.connect().begin()
			r.wantEnd(client.ErrUnauthenticated)
		},
		"the retry duration ends": func(r *streamRig) {
			r.connect(client.WithRetry(3 * time.Second)).begin()
			r.refuse(noLeader)
			r.end(noLeader, "")
			if !r.forever {
				r.wantEnd(client.ErrTimeout)
				return
			}
			pass(10 * time.Second)
			r.refuse(0)
			r.wantOpen("s1")
		},
		"the leader moves with RetryNever": func(r *streamRig) {
			r.connect(client.WithRetry(client.RetryNever)).begin()
			r.w.lead("s2")
			if r.end(notLeader, "s2"); r.always {
				r.wantOpen("s2")
			} else {
				r.wantEnd(client.ErrNotLeader)
			}
		},
		"no server has the method": func(r *streamRig) {
			r.w.with(func() { r.old = all })
			r.connect().begin()
			r.wantEnd(client.ErrUnsupported)
		},
		"the client closes while no server answers": func(r *streamRig) {
			r.connect()
			r.w.stop()
			r.begin()
			began := time.Now() // the time of the bubble passes only while all wait
			if closeAll(r.t, r.c); time.Since(began) > time.Minute {
				r.t.Error("Close waits for the search for a server")
			}
			r.wantEnd(client.ErrClosed)
		},
	} {
		for kindName, kind := range streamKinds() {
			t.Run(name+"/"+kindName, func(t *testing.T) { inStreamRig(t, kind, fault) })
		}
	}
}

// A standby waits again when another subscriber takes over. That is no failure, so RetryNever does not end it.
func TestStandbyWaitsAgainWithoutRetries(t *testing.T) {
	inStreamRig(t, streamKinds()["standby"], func(r *streamRig) {
		r.connect(client.WithRetry(client.RetryNever)).begin()
		r.end(perdurepb.Reason_REASON_FORCE_CLOSED, "")
		r.wantOpen("s1")
	})
}

// The program hears of a takeover also if the subscription learns of it while it reconnects.
func TestTakeoverWhileReconnecting(t *testing.T) {
	inStreamRig(t, streamKinds()["subscription"], func(r *streamRig) {
		var taken atomic.Bool
		r.connect(client.OnEvent(func(e client.Event) { taken.CompareAndSwap(false, e.Name == client.EventForceClose) })).begin()
		r.refuse(perdurepb.Reason_REASON_FORCE_CLOSED)
		r.end(perdurepb.Reason_REASON_STOPPING, "")
		r.wantEnd(client.ErrForceClosed)
		if pass(time.Second); !taken.Load() {
			r.t.Error("no event")
		}
	})
}
