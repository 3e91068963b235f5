package client

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// RequestOnce is Request under a publish key; see [Publisher.PublishOnce]. A repeat by the same user, also through
// another client, stores nothing. It waits for the reply to the first call in place of that call, which ends with
// ErrOutcomeUnknown if it still waits. The cluster does not store replies. So the repeat gets none if an earlier call has
// got it, or if the replier has given up: it waits for a repeat as for a requester that has lost its connection.
// The same holds for a rejection. A corrected request needs a new key.
//
// A repeat cannot renew the time to live of the request. So that time is PublishKeyWindow, unless m has a shorter one.
// Each call has a stream of its own, and costs more than Request.
func (c *Client) RequestOnce(ctx context.Context, key, endpoint string, m *message.Message) (message.Message, error) {
	if err := checkPublishKey(key); err != nil {
		return message.Message{}, err
	}
	return c.request(ctx, replyKey{endpoint: endpoint, publishKey: key}, m)
}

// RequestToOnce is RequestOnce to the endpoint that has a subject, as in [Client.PublishTo].
func (c *Client) RequestToOnce(ctx context.Context, key, subject string, m *message.Message) (message.Message, error) {
	if err := checkPublishKey(key); err != nil {
		return message.Message{}, err
	}
	return c.requestTo(ctx, subject, key, m)
}

// requestOnce publishes the only request of s under its key, and waits for the reply. It ends s.
func (s *replyStream) requestOnce(ctx context.Context, m message.Message) (reply message.Message, err error) {
	defer func() {
		if err == nil || errors.Is(err, ErrRejected) {
			_ = s.Close(ctx) // it confirms the reply, and never fails
		}
		s.stop(ErrClosed) // without a farewell, so the replier waits for a repeat
	}()
	ctx, cancel := route.Until(ctx, s.ctx)
	defer cancel()
	if m.TTL == 0 || m.TTL > PublishKeyWindow {
		m.TTL = PublishKeyWindow
	}
	to := txTarget{endpoint: s.endpoint}
	if s.bySubject {
		to.subject = m.Subject()
	}
	// The checksum leaves the address out, as in release 0.6, whose clients may repeat the request.
	plain := s.c.TxOnce(s.publishKey).postTo(to, addressed(m, nil, 0))
	if plain.err != nil {
		return reply, plain.err
	}
	// A call with the same key and other content has another inbox, so it does not end the first call.
	sum := sha256.Sum256(plain.into[0].content.hash.Sum([]byte(s.publishKey)))
	number := binary.BigEndian.Uint64(sum[:])
	answer, err := s.expectNumber(ctx, number)
	if err != nil {
		return reply, err
	}
	s.digest = sum[:]
	s.begin() // the reply may come at once

	l, err := s.connected(ctx)
	if err == nil {
		address := perdurepb.InboxAddress(s.secret)
		copy(address[:], l.opened.GetInbox())
		tx := s.c.TxOnce(s.publishKey).postTo(to, addressed(m, address[:], number))
		if tx.err != nil {
			return reply, tx.err
		}
		tx.into[0].content = plain.into[0].content
		if err = tx.prepare(ctx); err == nil {
			tx.under.tries = *route.RetryFor(s.retry()) // for a full store
			err = s.wanted(tx.try(ctx))
		}
	}
	if reply, err = awaitReply(ctx, answer, err); errors.Is(err, ErrForceClosed) {
		err = clienterr.Unknown(fmt.Errorf("a later call with the same key waits for the reply: %w", ErrForceClosed))
	}
	return reply, err
}
