//go:build integration

package integration

import (
	"fmt"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

const mapRealm = `      - name: seats
        durables: [{name: table, type: map}, {name: log, type: standard}]
`

// putKeys sends a transaction that sets keys.
func putKeys(t *testing.T, p *publishing, sequence uint64, keys ...string) {
	t.Helper()
	var b message.Builder
	for _, k := range keys {
		if err := b.Add(&message.Message{Key: k, Body: []byte("x")}); err != nil {
			t.Fatal(err)
		}
	}
	post := &perdurepb.Transaction_Post{Endpoint: "seats", Durable: "table"}
	data := transactionOf(t, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{post}}, b.AppendTo(nil, message.Options{}))
	if o := p.transact(sequence, 1, data); o.Error != nil {
		t.Fatal(o.Error)
	}
}

// A watcher that missed deletions which the durable has forgotten is told so.
func TestForgottenDeletions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testForgottenDeletions)
}

func testForgottenDeletions(t *testing.T) {
	n := start(t, replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, default_durable: table}\n"), "    stores:\n", "    stores:\n"+mapRealm))
	p := n.mustPublisher("seats")
	sequence := uint64(0)
	for round := range 4 {
		keys := make([]string, 3000)
		for i := range keys {
			keys[i] = fmt.Sprintf("%d.%d", round, i)
		}
		putKeys(t, p, sequence+1, keys...)
		deletes := []*perdurepb.Transaction_Keys{{Endpoint: "seats", Durable: "table", Keys: keys}}
		if o := p.transact(sequence+2, 1, transactionOf(t, &perdurepb.Transaction{Deletes: deletes})); o.Error != nil {
			t.Fatal(o.Error)
		}
		sequence += 2
	}
	putKeys(t, p, sequence+1, "last")
	watch := func(r *perdurepb.WatchKeysRequest) (*perdurepb.WatchKeysResponse, error) {
		r.Endpoint, r.Durable = "seats", "table"
		stream, err := n.messages.WatchKeys(n.ctx(), r)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil { // opened
			return nil, err
		}
		return stream.Recv()
	}
	_, err := watch(&perdurepb.WatchKeysRequest{AfterId: 1})
	wantReason(t, err, perdurepb.Reason_REASON_COMPACTED)
	_, err = watch(&perdurepb.WatchKeysRequest{AfterId: 1, Lineage: 1})
	wantReason(t, err, perdurepb.Reason_REASON_EPOCH_CHANGED)
	if r, err := watch(&perdurepb.WatchKeysRequest{}); err != nil || len(r.Values) != 1 || r.Values[0].Key != "last" || !r.Present {
		t.Errorf("%v, %v", r, err)
	}
	for _, r := range []struct {
		request *perdurepb.GetKeysRequest
		want    perdurepb.Reason
	}{
		{&perdurepb.GetKeysRequest{Endpoint: "seats", Keys: make([]string, streaming.MaxKeysAsked+1)}, perdurepb.Reason_REASON_INVALID_ARGUMENT},
		{&perdurepb.GetKeysRequest{Endpoint: "seats", Durable: "log"}, perdurepb.Reason_REASON_KIND_MISMATCH},
		{&perdurepb.GetKeysRequest{Endpoint: "seats", Durable: "none"}, perdurepb.Reason_REASON_NO_SUCH_DURABLE},
	} {
		_, err := n.messages.GetKeys(n.ctx(), r.request)
		wantReason(t, err, r.want)
	}
}
