package client

import (
	"strings"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// maxReason is the longest reason that servers accept, in bytes.
const maxReason = 1024

// rejected is the outcome of AckSync after Reject.
var rejected = func() *syncAck {
	a := &syncAck{done: make(chan struct{}), err: clienterr.Refusal(ErrNotOwner, nil, "the message was rejected")}
	close(a.done)
	return a
}()

// Reject gives up the message: it is not delivered again. It goes to the dead-letter store that the
// definition names for the durable, with the reason. Without such a store it is deleted.
//
// The reason may be any text; the first 1024 bytes are kept. Like Nack, Reject does not wait. If the
// leader is lost before it has moved the message, the message may be delivered
// again.
//
// If the message is a request, its caller gets ErrRejected with the reason, unless Shed came first.
func (d Delivery) Reject(reason string) error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return clienterr.Refusal(ErrInvalidArgument, nil, "durable %s has no dead letters; delete the key through a map", d.Durable())
	}
	s, back := d.c.sub, &nack{reject: true, reason: boundedReason(reason)}
	inbox, request, isRequest := parseReplyTo(s.unsettledReplyTo(d))
	if err := s.settle(d, back); err != nil {
		return err
	}
	// The nack has an id if it is sent. Otherwise the message was settled before, or another subscriber may have it.
	if isRequest && back.first != 0 {
		s.c.answerRejected(s.endpoint, inbox, request, back.reason)
	}
	return nil
}

// unsettledReplyTo returns the header of a request, or "" if the content of the message may be gone.
func (s *Subscription) unsettledReplyTo(d Delivery) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.c.passed || d.c.wasShed(d.pos) {
		return ""
	}
	if d.c.marked(d.pos) {
		return ""
	}
	text, _ := d.Header(replyHeader)
	return strings.Clone(text)
}

// boundedReason makes a reason that the server accepts: valid UTF-8 of at most maxReason bytes.
func boundedReason(reason string) string {
	return strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
}
