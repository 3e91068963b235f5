package messaging

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
)

// replyWindow bounds the replies of a stream that have no outcome. Beyond it, the server stops reading
// the stream. One silent requester cannot fill it.
const replyWindow = 4 * inboxReplies

// repliesStream is a stream of Inbox or Reply.
type repliesStream struct {
	messaging *Messaging
	stream    grpc.BidiStreamingServer[perdurepb.RepliesRequest, perdurepb.RepliesResponse]
	first     *perdurepb.RepliesRequest
	target    *route.Target
	liveness  *streaming.Liveness
	limit     int // on the size of one message, in bytes; used by the receiver

	address []byte // of the inbox of a publish key, or nil
}

// Inbox implements perdurepb.MessagesServer.
func (msg *Messaging) Inbox(stream perdurepb.Messages_InboxServer) error {
	p, err := msg.openReplies(stream)
	if err != nil {
		return err
	}
	secret := p.first.GetSecret()
	if len(secret) != perdurepb.InboxSecretSize {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the secret of the inbox has %d bytes; send %d random bytes", len(secret), perdurepb.InboxSecretSize)
	}
	address := perdurepb.InboxAddress(secret)
	if key, ours := p.first.GetPublishKey(), msg.Realm.View().Secret; len(key) > 0 && len(ours) > 0 {
		// Without the realm's secret, another publisher could compute the address, and direct the reply to its own request here.
		address = perdurepb.InboxAddress(append(digestOf(guard.CallerOf(stream.Context()).Name, key), ours...))
		p.address = address[:]
	}
	in := &inbox{key: inboxKey{p.target.Store.ID, address}, out: streaming.NewOutbox[*perdurepb.Reply]()}
	msg.inboxes.add(in)
	take := func(_ context.Context, m *perdurepb.RepliesRequest) error {
		// Heartbeats do not count while a confirmation is due, because repliers wait for it.
		if m.GetReceived() > 0 || in.sent.Load() == 0 {
			p.liveness.Beat()
		}
		return msg.inboxes.confirm(in, m.GetReceived())
	}
	err = serveReplies(p, in.out, take, func(replies []*perdurepb.Reply) error {
		for i, r := range replies {
			replies[i] = nil // an idle inbox must not keep the memory
			in.sent.Add(1)
			if err := stream.Send(&perdurepb.RepliesResponse{Reply: r}); err != nil {
				return err
			}
		}
		return nil
	})
	switch {
	case errors.Is(err, io.EOF):
		msg.inboxes.remove(in, time.Time{})
	case fault.Of(err).Reason == perdurepb.Reason_REASON_CLIENT_TIMEOUT:
		msg.inboxes.remove(in, time.Now()) // repliers have waited already
	default:
		msg.inboxes.remove(in, time.Now().Add(p.reconnectTime()))
	}
	return p.target.StreamEnd(stream.Context(), err)
}

// Reply implements perdurepb.MessagesServer.
func (msg *Messaging) Reply(stream perdurepb.Messages_ReplyServer) error {
	p, err := msg.openReplies(stream)
	if err != nil {
		return err
	}
	out, owed := streaming.NewOutbox[*perdurepb.ReplyOutcome](), make(streaming.Window, replyWindow)
	take := func(ctx context.Context, m *perdurepb.RepliesRequest) error {
		p.liveness.Beat()
		if m.GetReply() == nil {
			return nil
		}
		if err := p.liveness.Acquire(ctx, owed); err != nil {
			return err
		}
		if err := checkReply(m, p.limit); err != nil {
			out.Put(&perdurepb.ReplyOutcome{Ticket: m.GetTicket(), Error: fault.Of(err).Proto()})
			return nil
		}
		key := inboxKey{p.target.Store.ID, [perdurepb.InboxAddressSize]byte(m.GetInbox())}
		// The copy has no unknown fields, which the limits would not count.
		reply := &perdurepb.Reply{Request: m.GetReply().GetRequest(), Batch: m.GetReply().GetBatch()}
		early := time.Since(p.liveness.Began) < p.reconnectTime() // the leadership is at least as old as the stream
		if o := msg.inboxes.route(key, reply, routed{replier: out, ticket: m.GetTicket()}, early); o != nil {
			out.Put(o)
		}
		return nil
	}
	err = serveReplies(p, out, take, func(outcomes []*perdurepb.ReplyOutcome) error {
		defer owed.Release(len(outcomes))
		return stream.Send(&perdurepb.RepliesResponse{Outcomes: outcomes})
	})
	return p.target.StreamEnd(stream.Context(), err)
}

// checkReply returns why a reply must not reach a requester, or nil.
func checkReply(m *perdurepb.RepliesRequest, limit int) error {
	if n := len(m.GetInbox()); n != perdurepb.InboxAddressSize {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the address of the inbox has %d bytes instead of %d", n, perdurepb.InboxAddressSize)
	}
	if inflates(m.GetReply().GetBatch()) {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the reply is compressed; send it without compression")
	}
	b, err := message.ParseBatch(m.GetReply().GetBatch())
	if err != nil {
		return err
	}
	if b.Count() != 1 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the reply has %d messages instead of one", b.Count())
	}
	return b.Validate(limit)
}

// openReplies reads the first frame of a stream.
func (msg *Messaging) openReplies(stream grpc.BidiStreamingServer[perdurepb.RepliesRequest, perdurepb.RepliesResponse]) (*repliesStream, error) {
	first, err := stream.Recv()
	if err != nil {
		return nil, fault.OfReceive(err)
	}
	if first.GetReply() != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the first frame only opens the stream; send the reply in the next one")
	}
	t, err := msg.Finder.StreamTarget(first.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	return &repliesStream{messaging: msg, stream: stream, first: first, target: t, liveness: liveness(t)}, nil
}

// reconnectTime is how long a requester may need to open its inbox again. A client looks for another
// leader when it has missed two heartbeats.
func (p *repliesStream) reconnectTime() time.Duration { return 2*p.liveness.Heartbeat + time.Second }

// serveReplies passes the client's frames to take and the items of out to send, as long as this server
// leads. It returns why the stream ends.
func serveReplies[T any](p *repliesStream, out *streaming.Outbox[T], take func(context.Context, *perdurepb.RepliesRequest) error, send func([]T) error) error {
	msg, t := p.messaging, p.target
	ctx, cancel := context.WithCancelCause(p.stream.Context())
	defer cancel(nil)
	release, err := msg.Streams.Add(guard.OwnerOf(ctx), t.Store.ID, cancel)
	if err != nil {
		return err
	}
	defer release()
	// As a publisher without a session, the stream learns when the service steps down.
	keeping := &service.Publisher{ID: msg.Process.NextID(), Ended: func(why perdurepb.Reason) {
		cancel(msg.ending(why, "passing replies of store "+t.Store.Name))
	}}
	defer t.Service.Group.Go(func(cluster.Now) { t.Service.Core.Drop(keeping) })
	var refused error
	if err := t.Do(ctx, func(svc *service.Core) { refused = svc.Keep(keeping) }); err != nil {
		return err
	}
	if refused != nil {
		return refused
	}
	opened := &perdurepb.RepliesResponse{HeartbeatMs: uint64(p.liveness.Heartbeat.Milliseconds()), TimeoutMs: uint64(p.liveness.Timeout.Milliseconds())}
	opened.Inbox = p.address
	if err := p.stream.Send(opened); err != nil {
		return err
	}
	msg.Process.SpawnThen(out.End, func() error { return p.receive(ctx, take) })
	return streaming.Converse(ctx, msg.Process.Spawn, out, p.liveness, send, func() error { return p.stream.Send(&perdurepb.RepliesResponse{}) })
}

// receive passes the client's frames to take, and returns why the stream ends.
func (p *repliesStream) receive(ctx context.Context, take func(context.Context, *perdurepb.RepliesRequest) error) error {
	for {
		m, err := p.stream.Recv()
		if errors.Is(err, io.EOF) {
			return err
		}
		if err != nil {
			return fault.OfReceive(err)
		}
		now, err := p.messaging.Finder.Resolve(p.first.GetEndpoint())
		if err != nil {
			return err
		}
		if now.Store.ID != p.target.Store.ID {
			return fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "endpoint %s maps to another store now; connect again", p.first.GetEndpoint())
		}
		p.limit = int(now.Store.MaxMessageSize)
		if err := take(ctx, m); err != nil {
			return err
		}
	}
}
