package client_test

import (
	"errors"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// A call may reach the stream of a deleted durable. It still means the durable that has the name now.
func TestTakeAfterADeletion(t *testing.T) {
	inStreamRig(t, streamKinds()["take"], func(r *streamRig) {
		r.connect().begin()
		r.end(perdurepb.Reason_REASON_DURABLE_DELETED, "")
		r.wantOpen("s1")
		r.refuse(perdurepb.Reason_REASON_NO_SUCH_DURABLE)
		r.end(perdurepb.Reason_REASON_DURABLE_DELETED, "")
		r.wantEnd(client.ErrNoSuchDurable)
	})
}

// Programs store receipts, so this text stays valid.
const goldenReceipt = "AQEAAAAAAAAAAgAAAAAAAIADAAAAAAAAAAVvcmRlcnN3b3Jr"

func FuzzParseLeaseReceipt(f *testing.F) {
	if r, err := client.ParseLeaseReceipt(goldenReceipt); err != nil || r.Endpoint != "orders" || r.Durable != "work" || r.ID != 3 || r.IsRequest() {
		f.Fatalf("%#v: %v", r, err)
	}
	for n := range len(goldenReceipt) + 1 {
		f.Add(goldenReceipt[:n])
		f.Add("Ag" + goldenReceipt[2:] + goldenReceipt[:n])
	}
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := client.ParseLeaseReceipt(text); err == nil && r.String() != text || err != nil && !errors.Is(err, client.ErrInvalidArgument) {
			t.Errorf("%q gives %q: %v", text, r, err)
		}
	})
}
