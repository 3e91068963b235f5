package client

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// maxRejections bounds the rejections that a replyStream sends at once, and so leaves places for replies.
// The callers of further rejected requests wait for their deadlines.
const maxRejections = maxExpected / 2

// rejectionOf returns the number under which a reply says that a request is rejected. Its body is the reason. Servers pass it on like
// any reply. A requester that knows no rejections does not expect that number, so it drops the reply, and cannot take it for a success.
func rejectionOf(request uint64) uint64 { return ^request }

// rejectedFor returns the error of a rejected request.
func rejectedFor(reason []byte) error {
	if len(reason) == 0 {
		return clienterr.Refusal(ErrRejected, nil, "a subscriber has rejected the request without a reason; look at its log, or at the dead letters")
	}
	return clienterr.Refusal(ErrRejected, nil, "a subscriber has rejected the request: %q", boundedReason(string(reason)))
}

// answerRejected tells the caller of a request that it is rejected. It does not wait.
func (c *Client) answerRejected(endpoint string, inbox []byte, request uint64, reason string) {
	s, err := c.replyStream(replyKey{endpoint: endpoint})
	if err != nil || !s.rejecting(1) {
		return
	}
	send := func() {
		defer s.rejecting(-1)
		ctx, cancel := context.WithTimeoutCause(s.ctx, replyTimeout, ErrTimeout)
		defer cancel()
		for {
			r, err := encodeReply(rejectionOf(request), &message.Message{Body: []byte(reason)})
			if err == nil {
				_, err = s.reply(ctx, inbox, r)
			}
			if errors.Is(err, ErrMessageTooLarge) && reason != "" { // for the store
				reason = boundedReason(reason[:len(reason)/2])
				continue
			}
			if err != nil && s.ctx.Err() == nil {
				c.cfg.Log.Info("caller of a rejected request was not told", "endpoint", endpoint, "err", err)
			}
			return
		}
	}
	if !c.spawn(send) {
		s.rejecting(-1)
	}
}

// answerSettled tells the callers of the requests that settlements have rejected.
func (c *Client) answerSettled(endpoint string, settlements []Settlement, results []error) {
	for i, err := range results {
		if s := &settlements[i]; err == nil && s.rejectsRequest() {
			inbox, request := s.receipt.requester()
			c.answerRejected(endpoint, inbox, request, s.reason)
		}
	}
}

// rejecting counts a rejection that begins (1) or ends (-1). It returns false if there is no room for another one.
func (s *replyStream) rejecting(change int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch after := s.mu.rejections + change; {
	case after > maxRejections:
		return false
	case s.mu.rejections == 0:
		s.mu.told = make(chan struct{})
	case after == 0:
		close(s.mu.told)
	}
	s.mu.rejections += change
	return true
}

// awaitRejections gives the rejections that are under way a moment to arrive.
func (s *replyStream) awaitRejections() {
	s.mu.Lock()
	told := s.mu.told
	s.mu.Unlock()
	if told != nil {
		awaitGrace(told)
	}
}
