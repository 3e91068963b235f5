package client

import (
	"context"
	"encoding/binary"
	"encoding/hex"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// replyTimeout bounds a call of Reply. By default, a requester does not wait longer.
const replyTimeout = DefaultRequestTimeout

// IsRequest reports whether the message comes from [Client.Request], so that Reply can answer it. It is
// false for the values of last-value and map durables.
func (d Delivery) IsRequest() bool {
	_, _, ok := d.replyTo()
	return ok
}

// replyTo returns the address of the requester's inbox, and the number of the request.
func (d Delivery) replyTo() (inbox []byte, request uint64, ok bool) {
	m, err := d.Message()
	if err != nil || d.event() != nil {
		return nil, 0, false
	}
	text, _ := m.Header(replyHeader)
	return parseReplyTo(text)
}

// parseReplyTo reads the header of a request.
func parseReplyTo(text string) (inbox []byte, request uint64, ok bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != perdurepb.InboxAddressSize+8 {
		return nil, 0, false
	}
	return b[:perdurepb.InboxAddressSize], binary.BigEndian.Uint64(b[perdurepb.InboxAddressSize:]), true
}

// Reply answers a request, and reports whether the requester's client has confirmed the reply. That
// client drops the reply if its call of Request has already returned. The cluster does not store
// replies, so Reply sends m again after a change of leader, until ctx ends or for 30 seconds.
//
// If the requester is gone, Reply returns false within a few seconds. That is not an error, because
// processing the request again would not help. With ErrOutcomeUnknown the requester may have the reply.
// ErrInvalidArgument means that the delivery is not a request, or that m is not valid.
//
// Reply does not settle the delivery. Acknowledge it afterwards: then another subscriber gets the
// request if this one dies before it has replied.
func (d Delivery) Reply(ctx context.Context, m *message.Message) (confirmed bool, err error) {
	inbox, request, ok := d.replyTo()
	switch {
	case d.c == nil:
		return false, errNoDelivery
	case m != nil && !ok:
		return false, notARequest(d.id, d.Durable())
	}
	return d.c.sub.c.reply(ctx, d.c.sub.endpoint, d.id, inbox, request, m)
}

// Reply is [Delivery.Reply] for a request that was taken, by this client or by another one. It does not settle
// the message, and does not depend on its lease.
func (c *Client) Reply(ctx context.Context, r LeaseReceipt, m *message.Message) (confirmed bool, err error) {
	if !r.IsRequest() {
		return false, notARequest(r.ID, r.Durable)
	}
	inbox, request := r.requester()
	return c.reply(ctx, r.Endpoint, r.ID, inbox, request, m)
}

// requester returns the address of the inbox, and the number of the request. The receipt must be that of a request.
func (r LeaseReceipt) requester() (inbox []byte, request uint64) {
	b := []byte(r.replyTo)
	return b[:perdurepb.InboxAddressSize], binary.BigEndian.Uint64(b[perdurepb.InboxAddressSize:])
}

func encodeReply(request uint64, m *message.Message) (*perdurepb.Reply, error) {
	var b message.Builder
	b.SetMaxMessageSize(message.HardMaxMessageSize) // the server checks the limit of the store
	if err := b.Add(m); err != nil {
		return nil, encodingError(err)
	}
	batch, _ := b.Finish(message.Options{}, nil)
	return &perdurepb.Reply{Request: request, Batch: batch}, nil
}

func notARequest(id message.ID, durable string) error {
	return clienterr.Refusal(ErrInvalidArgument, nil, "message %v of durable %s is not a request; check IsRequest before Reply", id, durable)
}

// reply answers the request in message id.
func (c *Client) reply(ctx context.Context, endpoint string, id message.ID, inbox []byte, request uint64, m *message.Message) (confirmed bool, err error) {
	if m == nil {
		return false, errNilMessage
	}
	r, err := encodeReply(request, m)
	if err != nil {
		return false, err
	}
	s, err := c.replyStream(replyKey{endpoint: endpoint})
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, replyTimeout, ErrTimeout)
	defer cancel()
	if confirmed, err = s.reply(ctx, inbox, r); err != nil {
		return false, clienterr.During(err, "reply to message %v of %q", id, s.endpoint)
	}
	return confirmed, nil
}

// reply sends a reply until it has a final outcome.
func (s *replyStream) reply(ctx context.Context, inbox []byte, r *perdurepb.Reply) (confirmed bool, err error) {
	ctx, cancel := route.Until(ctx, s.ctx)
	defer cancel()
	ticket, answer, err := s.expect(ctx)
	if err != nil {
		return false, err
	}
	defer s.forget(ticket)
	var wait route.Pauses
	for sent := false; ; {
		l, err := s.connected(ctx)
		if err != nil {
			if sent {
				err = clienterr.Unknown(err)
			}
			return false, err
		}
		select {
		case l.out <- &perdurepb.RepliesRequest{Reply: r, Inbox: inbox, Ticket: ticket}:
			sent = true
		case <-l.Ctx.Done():
		case <-ctx.Done():
		}
		select {
		case a := <-answer:
			if e := a.outcome.GetError(); e != nil {
				return false, clienterr.Of(e)
			}
			if !a.outcome.GetAgain() {
				return a.outcome.GetReceived(), nil
			}
			route.Sleep(ctx, wait.Next())
		case <-l.Ctx.Done():
		case <-ctx.Done():
		}
	}
}
