//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/store"
)

func underKey(t *testing.T, key, endpoint, body string) []byte {
	t.Helper()
	return transactionOf(t, &perdurepb.Transaction{PublishKey: []byte(key), Checksum: 7, Posts: []*perdurepb.Transaction_Post{postTo(endpoint)}}, bodies(body))
}

// The leader's refusal of a transaction with a key takes its sequence, so that it holds up no other.
func TestPublishKeysThroughTheStream(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublishKeysThroughTheStream)
}

func testPublishKeysThroughTheStream(t *testing.T) {
	n := start(t, testRealm)
	p := n.mustPublisher("flights")
	large := strings.Repeat("x", 65<<10)
	if o := p.transact(1, 1, underKey(t, "a", "flights", "x")); o.Error != nil || o.Duplicate {
		t.Fatal(o)
	}
	if e := p.transact(2, 1, underKey(t, "b", "flights", large)).Error; e.GetReason() != perdurepb.Reason_REASON_MESSAGE_TOO_LARGE || e.LastSequence != 2 {
		t.Fatalf("a new key: %v", e)
	}
	if o := p.transact(3, 1, underKey(t, "a", "flights", large)); o.Error != nil || !o.Duplicate || o.FirstId != 1 {
		t.Fatalf("a repeat that is too large by now: %v", o)
	}
	if e := p.transact(2, 1, underKey(t, "b", "flights", large)).Error; e.GetReason() != perdurepb.Reason_REASON_OVERLOADED {
		t.Fatalf("a refusal whose answer was lost: %v", e)
	}
	if e := p.transact(4, 1, underKey(t, strings.Repeat("k", 257), "flights", "x")).Error; e.GetReason() != perdurepb.Reason_REASON_INVALID_ARGUMENT {
		t.Fatalf("a long key: %v", e)
	}

	p.send(4, 2, bodies("last"))
	if err := p.stream.Send(&perdurepb.PublishRequest{Heartbeat: true, Close: true}); err != nil {
		t.Fatal(err)
	}
	if o := p.outcome(); o.Error != nil || o.FirstId != 2 {
		t.Fatalf("the batch before the end of the session: %v", o)
	}
	if err := p.end(); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	_, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "flights", Session: p.opened.Session, Epoch: p.opened.Epoch, StoreId: p.opened.StoreId})
	wantReason(t, err, perdurepb.Reason_REASON_SESSION_UNKNOWN)
}

// Each user has keys of its own, on every path to the leader, and cannot claim to be another.
func TestPublishKeyBelongsToItsUser(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublishKeyBelongsToItsUser)
}

func testPublishKeyBelongsToItsUser(t *testing.T) {
	nodes := threeReaching(t)
	const password = "correct horse"
	hash := passwords.Hash([]byte(password))
	for _, name := range []string{"admin", "bob"} {
		must(nodes[0].admin.PutUser(nodes[0].ctx(), &perdurepb.PutUserRequest{Name: name, Hash: hash}))
	}
	definition := threeRealm + rights + "    - {name: bob, allow: [{may: [publish], endpoints: ['*']}]}\n"
	must(nodes[0].admin.ApplyRealm(nodes[0].ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(definition), File: "test.yaml"}))
	for _, n := range nodes {
		n.until("it knows the definition", n.Guard.Secured)
	}
	// publish tries each server until the leader answers.
	publish := func(ctx context.Context, relayed bool) (id uint64) {
		t.Helper()
		try := 0
		nodes[0].until("the leader answers", func() bool {
			try++
			to := nodes[try%3]
			if relayed {
				to = nodes[(try+1)%3].through(to)
			}
			stream := must(to.messages.Publish(ctx))
			defer func() { _ = stream.CloseSend() }()
			_ = stream.Send(&perdurepb.PublishRequest{Open: &perdurepb.PublishOpen{Endpoint: "flights"}}) // Recv has the error
			_ = stream.Send(&perdurepb.PublishRequest{Sequence: 1, Attempt: 1, Transaction: true, Batch: underKey(t, "k", "flights", "x")})
			for r, err := stream.Recv(); err == nil; r, err = stream.Recv() {
				if len(r.Outcomes) > 0 {
					id = r.Outcomes[0].FirstId
					break
				}
			}
			return id != 0
		})
		return id
	}
	forged := access.Principal{Method: access.Password}
	forged.Name = "admin"
	admin := nodes[0].as("admin", password)
	bob := metadata.AppendToOutgoingContext(nodes[0].as("bob", password), "perdure-relay-principal-bin", forged.String(), "perdure-relay-client", "127.0.0.1:1")
	if got := [...]uint64{publish(admin, false), publish(admin, true), publish(bob, true), publish(bob, false)}; got != [...]uint64{1, 1, 2, 2} {
		t.Errorf("admin twice and bob twice get the ids %v", got)
	}
}

// Transactions with many batches fill the table of automatic keys. The store refuses none, and says what it cannot tell any more.
func TestEvictedKeyIsReported(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testEvictedKeyIsReported)
}

func testEvictedKeyIsReported(t *testing.T) {
	n := open(t, single(t))
	n.apply("realm: test\nclusters: [{name: main, durability: memory, stores: [{name: q, endpoint: true}]}]")
	c := must(n.connectTo(n.ClientAddr()))
	defer func() { _ = c.Close(t.Context()) }()
	const first, batches = "perdure-auto:1:first", 250
	once := func(key string) error {
		_, err := c.TxOnce(key).Publish("q", &message.Message{}).Commit(t.Context())
		return err
	}
	if err := once(first); err != nil {
		t.Fatal(err)
	}
	p, head := n.mustPublisher("q"), new(perdurepb.Transaction)
	for range batches {
		head.Posts = append(head.Posts, postTo("q"))
	}
	for i := range uint64(store.MaxPublishKeys / batches) {
		head.PublishKey = fmt.Appendf(nil, "perdure-auto:2:%d", i)
		if o := p.transact(i+1, 1, transactionOf(t, head, slices.Repeat([][]byte{bodies("")}, batches)...)); o.Error != nil {
			t.Fatal(o.Error)
		}
	}
	head = &perdurepb.Transaction{PublishKey: []byte(first), Posts: head.Posts[:1]}
	if o := p.transact(store.MaxPublishKeys/batches+1, 1, transactionOf(t, head, bodies(""))); o.Error.GetReason() != perdurepb.Reason_REASON_KEY_FORGOTTEN {
		t.Errorf("the repeat on the wire: %v", o)
	}
	err := once(first)
	if f := httpjson.Describe(err); !errors.Is(err, client.ErrOutcomeUnknown) || f.Reason != "KEY_FORGOTTEN" || f.Outcome != httpjson.Unknown {
		t.Errorf("the repeat: %v; over HTTP, %+v", err, *f)
	}
	if err := errors.Join(once("perdure-auto:3:new"), once("perdure-auto:1"), once("perdure-auto:one:chosen")); err != nil {
		t.Error(err)
	}
}
