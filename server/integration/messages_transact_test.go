//go:build integration

package integration

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/store"
)

// transaction encodes a transaction. It sets the lengths of the batches that have none.
func transactionOf(t testing.TB, head *perdurepb.Transaction, batches ...[]byte) []byte {
	t.Helper()
	for i, p := range head.Posts {
		if p.Bytes == 0 && i < len(batches) {
			p.Bytes = uint32(len(batches[i]))
		}
	}
	encoded, err := proto.Marshal(head)
	if err != nil {
		t.Fatal(err)
	}
	data := append(binary.LittleEndian.AppendUint32(nil, uint32(len(encoded))), encoded...)
	for _, b := range batches {
		data = append(data, b...)
	}
	return data
}

// transact sends a transaction and returns its outcome.
func (p *publishing) transact(sequence uint64, attempt uint32, data []byte) *perdurepb.PublishOutcome {
	p.t.Helper()
	if err := p.stream.Send(&perdurepb.PublishRequest{Sequence: sequence, Attempt: attempt, Transaction: true, Batch: data}); err != nil {
		p.t.Fatal(err)
	}
	o := p.outcome()
	if o.Sequence != sequence || o.Attempt != attempt {
		p.t.Fatalf("outcome of %d/%d, want %d/%d", o.Sequence, o.Attempt, sequence, attempt)
	}
	return o
}

func postTo(endpoint string) *perdurepb.Transaction_Post {
	return &perdurepb.Transaction_Post{Endpoint: endpoint}
}

func TestTransactionsThroughTheStream(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionsThroughTheStream)
}

func testTransactionsThroughTheStream(t *testing.T) {
	retaining := replace(t, testRealm, "publisher_mode: noconfirm\n", "publisher_mode: noconfirm\n        retention: {messages: 100}\n")
	n := start(t, replace(t, retaining, "endpoints:\n", `  - name: other
    services: [{name: other-1, server: s1}]
    stores: [{name: far, durables: [{name: kept, type: standard}]}]
endpoints:
  - {name: far, store: far, default_durable: kept}
`))
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Process: 1})
	p := n.mustPublisher("flights")
	p.stored(1, 1, bodies("a", "b"))
	s.receive(2)
	acked := func() *perdurepb.Transaction_Acked {
		return &perdurepb.Transaction_Acked{Endpoint: "flights", DurableId: s.opened.DurableId, Lineage: s.opened.Lineage, Ranges: []uint64{1, 1}}
	}
	x := transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("small"), postTo("flights")}, Acked: []*perdurepb.Transaction_Acked{acked()}}, bodies("x"), bodies("y"))
	if o := p.transact(2, 1, x); o.Error != nil || fmt.Sprint(o.Posts) != "[1 3]" {
		t.Fatalf("outcome %v", o)
	}
	if o := p.transact(2, 1, x); o.Error != nil || !o.Duplicate || fmt.Sprint(o.Posts) != "[1 3]" {
		t.Fatalf("sent again: %v", o)
	}
	// A transaction that the state machine refuses takes its sequence.
	if o := p.transact(3, 1, x); o.Error.GetReason() != perdurepb.Reason_REASON_CONFLICT || o.Error.GetLastSequence() != 3 {
		t.Fatalf("acknowledged before: %v", o)
	}

	foreign := acked()
	foreign.Lineage++
	lost := acked()
	lost.DurableId = 999
	odd := acked()
	odd.Ranges = []uint64{2}
	retained := acked()
	retained.Endpoint, retained.DurableId = "loose", store.RetainedBy(n.Realm.View().Endpoints["loose"].StoreID)
	attempt := uint32(1)
	for what, c := range map[string]struct {
		data []byte
		want perdurepb.Reason
		text string
	}{
		"empty":           {[]byte{0}, perdurepb.Reason_REASON_INVALID_ARGUMENT, "cut off"},
		"no parts":        {transactionOf(t, &perdurepb.Transaction{}), perdurepb.Reason_REASON_INVALID_ARGUMENT, "0 batches"},
		"long head":       {[]byte{255, 255, 255, 255, 1}, perdurepb.Reason_REASON_INVALID_ARGUMENT, "cut off"},
		"head of noise":   {[]byte{2, 0, 0, 0, 255, 255}, perdurepb.Reason_REASON_INVALID_ARGUMENT, "does not decode"},
		"batch cut off":   {x[:len(x)-1], perdurepb.Reason_REASON_INVALID_ARGUMENT, "cut off"},
		"more bytes":      {append(x[:len(x):len(x)], 1), perdurepb.Reason_REASON_INVALID_ARGUMENT, "1 bytes follow"},
		"no endpoint":     {transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("flight")}}, bodies("x")), perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, "flights"},
		"another cluster": {transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("far")}}, bodies("x")), perdurepb.Reason_REASON_INVALID_ARGUMENT, "one cluster and storage class"},
		"corrupt batch":   {transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("flights")}}, []byte("noise")), perdurepb.Reason_REASON_BATCH_CORRUPT, ""},
		"large message":   {transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("flights")}}, bodies(strings.Repeat("x", 65<<10))), perdurepb.Reason_REASON_MESSAGE_TOO_LARGE, "flights"},
		"another lineage": {transactionOf(t, &perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{foreign}}), perdurepb.Reason_REASON_CONFLICT, "saved state"},
		"another durable": {transactionOf(t, &perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{lost}}), perdurepb.Reason_REASON_CONFLICT, "durable"},
		"retained":        {transactionOf(t, &perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{retained}}), perdurepb.Reason_REASON_INVALID_ARGUMENT, "nobody acknowledges"},
		"half a range":    {transactionOf(t, &perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{odd}}), perdurepb.Reason_REASON_INVALID_ARGUMENT, "ranges"},
	} {
		// What the server refuses closes the attempt, and leaves the sequence to the next one.
		o := p.transact(4, attempt, c.data)
		if o.Error.GetReason() != c.want || !strings.Contains(o.Error.Message, c.text) || o.Error.LastSequence != 3 {
			t.Errorf("%s: %v, want %v with %q", what, o, c.want, c.text)
		}
		attempt++
	}
	conditions := transactionOf(t, &perdurepb.Transaction{Conditions: []*perdurepb.Transaction_Condition{{Endpoint: "flights", LastId: 3}, {Endpoint: "loose"}}})
	if o := p.transact(4, attempt, conditions); o.Error != nil || len(o.Posts) != 0 {
		t.Fatalf("conditions that hold: %v", o)
	}

	// An endpoint that confirms nothing has transactions on streams that ask for outcomes.
	quiet := n.mustPublisher("loose")
	if err := quiet.stream.Send(&perdurepb.PublishRequest{Sequence: 1, Transaction: true, Batch: conditions}); err != nil {
		t.Fatal(err)
	}
	wantReason(t, quiet.end(), perdurepb.Reason_REASON_INVALID_ARGUMENT)
	asking, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "loose", Confirm: true})
	if err != nil {
		t.Fatal(err)
	}
	if o := asking.transact(1, 1, conditions); o.Error != nil {
		t.Fatal(o)
	}
}

// A client needs a permission for each part of a transaction.
func TestTransactionsNeedPermissions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionsNeedPermissions)
}

func testTransactionsNeedPermissions(t *testing.T) {
	ours := newAuthority(t)
	n := securedServer(t, ours)
	n.use(ours.client(ours.issue("publish", time.Now())))
	p := n.mustPublisher("flights")
	for attempt, head := range []*perdurepb.Transaction{
		{Posts: []*perdurepb.Transaction_Post{postTo("small")}},
		{Conditions: []*perdurepb.Transaction_Condition{{Endpoint: "small"}}},
		{Acked: []*perdurepb.Transaction_Acked{{Endpoint: "flights", DurableId: 1, Ranges: []uint64{1, 1}}}},
	} {
		if o := p.transact(1, uint32(attempt)+1, transactionOf(t, head, [][]byte{bodies("x")}[:len(head.Posts)]...)); o.Error.GetReason() != perdurepb.Reason_REASON_PERMISSION_DENIED {
			t.Errorf("%v: %v", head, o)
		}
	}
	if o := p.transact(1, 4, transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("flights")}}, bodies("x"))); o.Error != nil {
		t.Error(o)
	}
}
