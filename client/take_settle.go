package client

import (
	"context"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// Settlement says what becomes of a taken message. Ack, Nack, Release, Extend and Reject make one, and
// [Client.Settle] carries it out.
type Settlement struct {
	receipt LeaseReceipt
	verb    perdurepb.LeaseSettlement_Verb
	time    time.Duration
	reason  string
	caller  *Caller
}

// By is for gateways: it names the program that extends a lease. A new leader does not know the workers of the leases that
// it finds, and learns them in this way. Other settlements ignore it.
func (s Settlement) By(c *Caller) Settlement {
	if s.verb == perdurepb.LeaseSettlement_VERB_EXTEND {
		s.caller = c
	}
	return s
}

// Ack acknowledges a message. It may be repeated, and also succeeds after the lease has ended.
func Ack(r LeaseReceipt) Settlement {
	return Settlement{receipt: r, verb: perdurepb.LeaseSettlement_VERB_ACK}
}

// Nack fails the delivery of a message. It comes again after the delay, at most MaxNackDelay, or after the durable's
// back-off if that is longer. If it becomes a dead letter instead, that has the first 1024 bytes of the reason.
func Nack(r LeaseReceipt, delay time.Duration, reason string) Settlement {
	return Settlement{receipt: r, verb: perdurepb.LeaseSettlement_VERB_NACK, time: max(delay, 0), reason: boundedReason(reason)}
}

// Release gives a message back without a failed delivery.
func Release(r LeaseReceipt) Settlement {
	return Settlement{receipt: r, verb: perdurepb.LeaseSettlement_VERB_RELEASE}
}

// Extend makes the lease of a message end after this time from now on. 0 is as in TakeOptions. The result is
// ErrNotOwner if the lease no longer has the message.
func Extend(r LeaseReceipt, lease time.Duration) Settlement {
	return Settlement{receipt: r, verb: perdurepb.LeaseSettlement_VERB_EXTEND, time: lease}
}

// Reject gives a message up, as [Delivery.Reject] does. The result is ErrNotOwner if the lease has ended, and the
// message can come again.
func Reject(r LeaseReceipt, reason string) Settlement {
	return Settlement{receipt: r, verb: perdurepb.LeaseSettlement_VERB_REJECT, reason: boundedReason(reason)}
}

func (s *Settlement) rejectsRequest() bool {
	return s.verb == perdurepb.LeaseSettlement_VERB_REJECT && s.receipt.IsRequest()
}

// Settle settles taken messages of one durable, and waits until the cluster has stored that. Any client may have
// taken them, with any number of takes. Each settlement has a result of its own:
//
//   - nil: it is done. For Nack and Release, that includes a lease that has ended before.
//   - ErrNotOwner: a later delivery holds the message.
//   - ErrEpochChanged: the durable was rewound, created again or restored since, and no longer has the lease.
//     The result is also ErrOutcomeUnknown if the client has lost the answer to an earlier attempt.
//   - ErrInvalidArgument: the receipt is not one of this durable, or of its store.
//
// If err is not nil, there are no results. After ErrOutcomeUnknown, repeat the call.
func (c *Client) Settle(ctx context.Context, endpoint, durable string, settlements ...Settlement) (results []error, err error) {
	if results, _, err = c.settleAndTake(ctx, takeKey{endpoint, durable}, settlements, nil); err != nil {
		return nil, clienterr.During(err, "settle messages of durable %q of %q", durable, endpoint)
	}
	return results, nil
}

// settleCall is a call of Settle. The lock of its stream guards the fields after done.
type settleCall struct {
	runs     []*perdurepb.LeaseSettlement
	messages int           // in runs
	done     chan struct{} // nil if there is nothing to send
	results  []error
	err      error
	sent     bool // to some server
	repeated bool // it was sent again, because an answer was lost
	left     bool // the caller has given up
}

// newSettleCall checks settlements, and joins neighbours.
func newSettleCall(key takeKey, settlements []Settlement) (*settleCall, error) {
	if len(settlements) > MaxSettlements {
		return nil, clienterr.Refusal(ErrInvalidArgument, nil, "%d settlements: at most %d are allowed in one call", len(settlements), MaxSettlements)
	}
	call := &settleCall{results: make([]error, len(settlements))}
	var last *perdurepb.LeaseSettlement
	for i := range settlements {
		s := &settlements[i]
		if s.time > MaxNackDelay && s.verb == perdurepb.LeaseSettlement_VERB_NACK {
			return nil, clienterr.Refusal(ErrInvalidArgument, nil, "a delay of %v: at most %v", s.time, MaxNackDelay)
		}
		if s.verb == perdurepb.LeaseSettlement_VERB_EXTEND {
			if err := checkLease(s.time); err != nil {
				return nil, err
			}
		}
		r, id, ms := &s.receipt, uint64(s.receipt.ID), milliseconds(s.time)
		switch {
		case !r.valid():
			call.results[i] = errNoReceipt
			continue
		case r.Durable != key.durable:
			call.results[i] = clienterr.Refusal(ErrInvalidArgument, nil, "the receipt belongs to durable %q; settle it there", r.Durable)
			continue
		case last != nil && last.Last+1 == id && last.Lease == r.lease && last.Lineage == r.lineage && last.Verb == s.verb && last.Ms == ms && last.Reason == s.reason:
			last.Last = id
		default:
			last = &perdurepb.LeaseSettlement{Verb: s.verb, Lineage: r.lineage, Lease: r.lease, First: id, Last: id, Ms: ms, Reason: s.reason}
			if last.Caller = s.caller.proto(); r.Endpoint != key.endpoint {
				last.Endpoint = strings.ToValidUTF8(r.Endpoint, "?")
			}
			call.runs = append(call.runs, last)
		}
		call.messages++
	}
	if call.messages > 0 {
		call.done = make(chan struct{})
	}
	return call, nil
}

var (
	errLeaseOver  = clienterr.Refusal(ErrNotOwner, nil, "the lease of the message has ended; a later delivery has it, or will have it")
	errOtherStore = clienterr.Refusal(ErrInvalidArgument, nil,
		"the receipt belongs to another store; settle it at the endpoint through which the message was taken")
	errOtherLineage = clienterr.Refusal(ErrEpochChanged, nil,
		"the durable was rewound, created again or restored since the message was taken; it delivers its pending messages again")
)

// refuse takes the refusals of a SettleResult that belong to the call, and returns the rest.
func (call *settleCall) refuse(refusals []byte) []byte {
	for i := 0; i < len(call.results) && len(refusals) > 0; i++ {
		if call.results[i] != nil { // it was not sent
			continue
		}
		switch why := perdurepb.Reason(refusals[0]); why {
		case perdurepb.Reason_REASON_UNSPECIFIED:
		case perdurepb.Reason_REASON_NOT_OWNER:
			call.results[i] = errLeaseOver
		case perdurepb.Reason_REASON_INVALID_ARGUMENT:
			call.results[i] = errOtherStore
		case perdurepb.Reason_REASON_EPOCH_CHANGED:
			if call.results[i] = errOtherLineage; call.repeated {
				call.results[i] = clienterr.Unknown(errOtherLineage)
			}
		default:
			call.results[i] = clienterr.Of(&perdurepb.Error{Reason: why})
		}
		refusals = refusals[1:]
	}
	return refusals
}
