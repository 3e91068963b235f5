//go:build integration

package integration

import (
	"bytes"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// rawReplies is a client's stream of Inbox or Reply.
type rawReplies struct {
	t      testing.TB
	stream perdurepb.Messages_InboxClient
}

// replies opens an inbox or, without a secret, the stream of a replier.
func (n *node) replies(endpoint string, secret []byte) rawReplies {
	n.t.Helper()
	open := n.messages.Inbox
	if secret == nil {
		open = n.messages.Reply
	}
	stream, err := open(n.ctx())
	if err != nil {
		n.t.Fatal(err)
	}
	r := rawReplies{n.t, stream}
	r.send(&perdurepb.RepliesRequest{Endpoint: endpoint, Secret: secret})
	if _, err := stream.Recv(); err != nil {
		n.t.Fatal(err)
	}
	return r
}

func (r rawReplies) send(m *perdurepb.RepliesRequest) {
	_ = r.stream.Send(m) // Recv has the reason
}

// next returns the next frame that is not a heartbeat. It answers heartbeats.
func (r rawReplies) next() (*perdurepb.RepliesResponse, error) {
	for {
		m, err := r.stream.Recv()
		if err != nil || m.GetReply() != nil || len(m.GetOutcomes()) > 0 {
			return m, err
		}
		r.send(&perdurepb.RepliesRequest{})
	}
}

func (r rawReplies) outcome() *perdurepb.ReplyOutcome {
	r.t.Helper()
	m, err := r.next()
	if err != nil {
		r.t.Fatal(err)
	}
	return m.GetOutcomes()[0]
}

func replyFrame(t *testing.T, secret []byte, request uint64, messages int) *perdurepb.RepliesRequest {
	t.Helper()
	var b message.Builder
	for range messages {
		if err := b.AddBody([]byte("reply")); err != nil {
			t.Fatal(err)
		}
	}
	address := perdurepb.InboxAddress(secret)
	return &perdurepb.RepliesRequest{Inbox: address[:], Reply: &perdurepb.Reply{Request: request, Batch: b.AppendTo(nil, message.Options{})}}
}

// The address does not open an inbox, and only valid replies of the same store reach it.
func TestInboxIsolation(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testInboxIsolation)
}

func testInboxIsolation(t *testing.T) {
	n := start(t, testRealm)
	secret := bytes.Repeat([]byte{7}, perdurepb.InboxSecretSize)
	address := perdurepb.InboxAddress(secret)
	earlier, owner, other := n.replies("flights", secret), n.replies("flights", secret), n.replies("flights", bytes.Repeat(address[:], 2))
	_, err := earlier.next()
	wantReason(t, err, perdurepb.Reason_REASON_FORCE_CLOSED)

	stranger, replier := n.replies("small", nil), n.replies("flights", nil)
	stranger.send(replyFrame(t, secret, 1, 1))
	if o := stranger.outcome(); o.GetReceived() {
		t.Errorf("from another store: %v", o)
	}
	for name, m := range map[string]*perdurepb.RepliesRequest{
		"no message": replyFrame(t, secret, 2, 0), "two messages": replyFrame(t, secret, 3, 2), "no address": {Reply: replyFrame(t, secret, 4, 1).GetReply()},
	} {
		replier.send(m)
		if o := replier.outcome(); o.GetError() == nil {
			t.Errorf("%s: %v", name, o)
		}
	}
	replier.send(replyFrame(t, secret, 5, 1))
	if m, err := owner.next(); m.GetReply().GetRequest() != 5 {
		t.Fatalf("the owner gets %v, %v", m, err)
	}
	other.send(&perdurepb.RepliesRequest{Received: 1})
	_, err = other.next()
	wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	owner.send(&perdurepb.RepliesRequest{Received: 1})
	if o := replier.outcome(); !o.GetReceived() {
		t.Errorf("after the confirmation: %v", o)
	}
}

// A requester that sends heartbeats but confirms nothing loses its inbox.
func TestInboxMustConfirm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testInboxMustConfirm)
}

func testInboxMustConfirm(t *testing.T) {
	n := start(t, replace(t, testRealm, "durability: async", "durability: async\n    client_heartbeat: 100ms\n    client_timeout: 2s"))
	secret := make([]byte, perdurepb.InboxSecretSize)
	replier, owner := n.replies("flights", nil), n.replies("flights", secret)
	replier.send(replyFrame(t, secret, 1, 1))
	var err error
	for err == nil {
		_, err = owner.next()
	}
	wantReason(t, err, perdurepb.Reason_REASON_CLIENT_TIMEOUT)
}
