package stored

import (
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The text of a reject is the reason of a letter, and that of a nack is its error.
func TestLetterHasTheLastError(t *testing.T) {
	for _, tc := range []struct {
		failure       service.Failure
		reason, error string
	}{
		{service.Failure{Why: store.Failed}, message.ReasonDeliveries, ""},
		{service.Failure{Why: store.Failed, Reason: "no database\xc3"}, message.ReasonDeliveries, "no database"},
		{service.Failure{Rejected: true}, message.ReasonRejected, ""},
		{service.Failure{Rejected: true, Reason: "no customer"}, "no customer", ""},
		{service.Failure{Why: store.Expired}, message.ReasonExpired, ""},
		{service.Failure{Why: store.Discarded}, message.ReasonDiscarded, ""},
	} {
		var b message.Builder
		b.AllowReserved()
		earlier := message.Message{Headers: []message.Header{{Name: message.HeaderError, Value: "of an earlier letter"}}}
		if err := address(&b, earlier, &service.Failures{}, &tc.failure); err != nil {
			t.Fatal(err)
		}
		batch, err := message.ParseBatch(b.AppendTo(nil, message.Options{}))
		if err != nil {
			t.Fatal(err)
		}
		letter, err := batch.Message(0)
		reason, _ := letter.Header(message.HeaderReason)
		if text, _ := letter.Header(message.HeaderError); err != nil || reason != tc.reason || text != tc.error {
			t.Errorf("%+v has the reason %q and the error %q: %v", tc.failure, reason, text, err)
		}
	}
}
