package client

import "strings"

// maxReason is the longest reason that servers accept, in bytes.
const maxReason = 1024

// rejected is the outcome of AckSync after Reject.
var rejected = func() *syncAck {
	a := &syncAck{done: make(chan struct{}), err: refusal(ErrNotOwner, nil, "the message was rejected")}
	close(a.done)
	return a
}()

// Reject gives up the message: it is not delivered again. It goes to the dead-letter store that the
// definition names for the durable, with the reason. Without such a store it is deleted.
//
// The reason may be any text; the first 1024 bytes are kept. Like Nack, Reject does not wait. If the
// leader is lost before it has moved the message, the message may be delivered
// again. Reject returns ErrUnsupported if a server of the cluster runs an earlier version; then use
// Nack or Ack.
func (d Delivery) Reject(reason string) error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return refusal(ErrInvalidArgument, nil, "durable %s has no dead letters; delete the key through a map", d.Durable())
	}
	return d.c.sub.settle(d, &nack{reject: true, reason: boundedReason(reason)})
}

// boundedReason makes a reason that the server accepts: valid UTF-8 of at most maxReason bytes.
func boundedReason(reason string) string {
	return strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
}
