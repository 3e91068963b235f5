package server

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/stored"
	"github.com/perdure/perdure/store"
)

// A durable gives up a message that a subscriber rejects, or whose deliveries fail too often. The
// leader then reads the message from its log, and proposes a transaction: it adds the message to
// the dead-letter store, and removes it from the durable. So the letter has an entry of its own in
// the log, and the entry with the acknowledged messages around the failed one can be freed.

const (
	// lettersAtOnce bounds the letters of a transaction. Their batch is as small as others.
	lettersAtOnce = 256
	// retryPause is how long to wait if the group does not answer.
	retryPause = time.Second
)

// rejected checks and translates the messages that a client rejects.
func (p *subscribeStream) rejected(list []*perdurepb.Reject) (rejects []service.Reject, err error) {
	if len(list) > 0 && !(p.rejects && p.server.extends(p.target.cluster.ID)) {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "messages can be rejected when all servers of cluster %s run this version; until then, give them back", p.target.cluster.Name)
	}
	for _, r := range list {
		if r.GetFirst() > r.GetLast() || r.GetFirst() == 0 || len(r.GetReason()) > service.MaxReason {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "invalid reject: ids %d to %d, a reason of %d bytes; at most %d are allowed", r.GetFirst(), r.GetLast(), len(r.GetReason()), service.MaxReason)
		}
		rejects = append(rejects, service.Reject{Range: service.Range{First: message.ID(r.GetFirst()), Last: message.ID(r.GetLast())}, Reason: r.GetReason()})
	}
	return rejects, nil
}

// buryNext moves or deletes some failed messages. It is a step of whenAsked.
func (s *Server) buryNext(ctx context.Context, h *hosted) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	var f service.Failures
	var wait int64
	var found bool
	if err := h.group.Do(ctx, func(now cluster.Now) { f, wait, found = h.service.NextFailures(lettersAtOnce, now) }); err != nil {
		return retryPause
	}
	if !found {
		return time.Duration(wait)
	}
	report := func(do func(now cluster.Now)) time.Duration {
		if err := h.group.Do(ctx, do); err != nil {
			return retryPause
		}
		return stepAgain
	}
	for {
		t, batch, n, err := stored.Letters(h.group.Log(), &f)
		if err != nil {
			s.logger.Error("a failed message cannot be moved to the dead-letter store", "cluster", h.cluster, "durable", f.Name, "message", f.Messages[0].ID.String(), "err", err)
			s.noteLetters(h, &f, err)
			return report(func(cluster.Now) { h.service.Skip(f.Durable, f.Messages[0].ID, err.Error()) })
		}
		r, err := propose(ctx, h.group, store.AppendTransact(nil, 0, 0, 0, t, batch...))
		if err == nil && r.Code == store.StoreFull && n > 1 {
			f.Messages = f.Messages[:n/2] // there may be room for some
			continue
		}
		if err == nil && r.Code != store.OK {
			err = fault.OfResult(r)
		}
		if err == nil {
			s.logger.Debug("failed messages removed", "cluster", h.cluster, "durable", f.Name, "messages", n, "to", f.To)
			s.noteLetters(h, &f, nil)
			return report(func(cluster.Now) { h.service.Buried(f.Durable) })
		}
		return report(func(now cluster.Now) {
			if _, why := h.service.Failed(f.Durable); why == "" {
				s.logger.Warn("failed messages stay in their durable for now", "cluster", h.cluster, "durable", f.Name, "err", err)
				s.noteLetters(h, &f, err)
			}
			h.service.Postpone(f.Durable, fault.Of(err).Text, now)
		})
	}
}
