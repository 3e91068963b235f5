package messaging

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// maxHeldMessages bounds the messages that a subscriber names when it opens a stream.
const maxHeldMessages = 1 << 21

// resumption is what a subscriber says of its last stream.
type resumption struct {
	lineage, lasting, token uint64
	held                    []service.Held
}

// supersede takes the holder of a new stream, and ends the earlier streams of that subscriber.
func (p *subscribeStream) supersede(ctx context.Context, open *perdurepb.SubscribeOpen, created bool) error {
	h := open.GetHolder()
	if h.GetId() == 0 {
		return nil
	}
	held, err := heldOf(h)
	if err != nil {
		return err
	}
	p.sub.Holder, p.sub.Stream, p.sub.KeepOrder = h.GetId(), h.GetStream(), h.GetKeepOrder()
	if open.GetResumesLineage() != 0 && !created {
		p.resumes = &resumption{lineage: open.GetResumesLineage(), lasting: h.GetLastingLineage(), token: h.GetToken(), held: held}
	}
	var refused error
	if err := p.target.Service.Group.Do(ctx, func(now cluster.Now) {
		refused = p.target.Service.Core.Supersede(p.sub, h.GetClosed(), now)
	}); err != nil {
		return err
	}
	if errors.Is(refused, service.ErrOtherStream) {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "this subscriber is opening another stream to durable %s; try again", p.name)
	}
	return refused
}

// heldOf checks and translates the messages that a subscriber names.
func heldOf(h *perdurepb.Holder) ([]service.Held, error) {
	if len(h.GetHeld()) > streaming.MaxHeldRanges || len(h.GetClosed()) > streaming.MaxClosed {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the holder names %d ranges and %d closed subscriptions; at most %d and %d are allowed",
			len(h.GetHeld()), len(h.GetClosed()), streaming.MaxHeldRanges, streaming.MaxClosed)
	}
	held, left := make([]service.Held, 0, len(h.GetHeld())), uint64(maxHeldMessages)
	for _, r := range h.GetHeld() {
		if r.GetFirst() == 0 || r.GetFirst() > r.GetLast() || r.GetLast()-r.GetFirst() >= left {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "invalid held messages: ids %d to %d; all ranges together may have %d ids", r.GetFirst(), r.GetLast(), maxHeldMessages)
		}
		left -= r.GetLast() - r.GetFirst() + 1
		held = append(held, service.Held{Range: service.Range{First: message.ID(r.GetFirst()), Last: message.ID(r.GetLast())}, Failed: r.GetFailed()})
	}
	return held, nil
}

// resume lets a subscriber that attaches now keep its messages, if their ids still name the same
// deliveries. lineage is that of the durable. It runs in a turn of the group.
func (p *subscribeStream) resume(svc *service.Core, lineage uint64) {
	r := p.resumes
	if p.resumes = nil; r == nil || p.waitedIn != 0 || r.lineage != lineage && (r.lasting == 0 || r.lasting != p.lasting) {
		return
	}
	if p.sub.Group != "" {
		if group := svc.Roster(store.RosterName{Name: p.sub.Group}); group == nil || group.Token != r.token {
			return
		}
	}
	p.sub.Resumes, p.sub.Held = true, r.held
}

// end removes the subscriber after its stream has ended with err. ctx is that of the handler.
func (p *subscribeStream) end(ctx context.Context, err error) {
	// A client that resumes may give up a stream before it has learnt that the stream is open.
	interrupted, heard := p.messaging.Relay.Interrupted(ctx, err), p.heard.Load()
	silent := err != nil && fault.Of(err).Reason == perdurepb.Reason_REASON_CLIENT_TIMEOUT
	svc := p.target.Service.Core
	p.target.Service.Group.Go(func(now cluster.Now) {
		switch svc.Withdraw(p.sub); {
		case silent:
			svc.Lose(p.sub.ID)
		case interrupted || p.feed.relayWaits || p.sub.Resumes && !heard: // a client is not to blame for the wait of its relay
			svc.Await(p.sub.ID, now)
		default:
			svc.Detach(p.sub.ID)
		}
	})
}
