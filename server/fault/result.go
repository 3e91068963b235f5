package fault

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/store"
)

// OfResult translates the result of a command into an error for the client.
func OfResult(r store.Result) *Fault {
	reason, ok := resultReasons[r.Code]
	if !ok {
		reason = perdurepb.Reason_REASON_INTERNAL
	}
	text := r.Code.String()
	switch {
	case r.Detail == "":
	case r.Code == store.ReadOnly, r.Code == store.Sealed, r.Code == store.Conflict, r.Code == store.NoRetention, r.Code == store.KindMismatch,
		r.Code == store.Unwanted, r.Code == store.Undeliverable, r.Code == store.StartGone:
		text = r.Detail // which says so itself
	default:
		text += ": " + r.Detail
	}
	return &Fault{Reason: reason, Cause: causeOf(r), Durable: r.DurableName, Text: text, Last: r.Last, KeyReused: r.KeyReused}
}

func causeOf(r store.Result) string {
	if r.Code == store.DurableLimit {
		return cause.DurableCount
	}
	if r.Gone {
		return cause.DeliveryGone
	}
	return limitCauses[r.Limit]
}

var limitCauses = map[store.Limit]string{
	store.OfStore:       cause.StoreLimit,
	store.OfDurable:     cause.DurableLimit,
	store.OfReserve:     cause.Reserve,
	store.OfPublishKeys: cause.PublishKeys,
}

var resultReasons = map[store.Code]perdurepb.Reason{
	store.Invalid:          perdurepb.Reason_REASON_INVALID_ARGUMENT,
	store.NoSuchStore:      perdurepb.Reason_REASON_NO_SUCH_STORE,
	store.NoSuchDurable:    perdurepb.Reason_REASON_NO_SUCH_DURABLE,
	store.Corrupt:          perdurepb.Reason_REASON_BATCH_CORRUPT,
	store.StoreFull:        perdurepb.Reason_REASON_STORE_FULL,
	store.SequenceGap:      perdurepb.Reason_REASON_SEQUENCE_GAP,
	store.SequenceReused:   perdurepb.Reason_REASON_SEQUENCE_REUSED,
	store.ReceiptForgotten: perdurepb.Reason_REASON_RECEIPT_FORGOTTEN,
	store.KeyForgotten:     perdurepb.Reason_REASON_KEY_FORGOTTEN,
	store.Aborted:          perdurepb.Reason_REASON_ABORTED,
	store.SessionUnknown:   perdurepb.Reason_REASON_SESSION_UNKNOWN,
	store.EpochChanged:     perdurepb.Reason_REASON_EPOCH_CHANGED,
	store.Conflict:         perdurepb.Reason_REASON_CONFLICT,
	store.Unwanted:         perdurepb.Reason_REASON_UNWANTED,
	store.Undeliverable:    perdurepb.Reason_REASON_INVALID_ARGUMENT,
	store.KindMismatch:     perdurepb.Reason_REASON_KIND_MISMATCH,
	store.MatcherMismatch:  perdurepb.Reason_REASON_MATCHER_MISMATCH,
	store.InvalidMatcher:   perdurepb.Reason_REASON_INVALID_MATCHER,
	store.InvalidName:      perdurepb.Reason_REASON_INVALID_NAME,
	store.DurableLimit:     perdurepb.Reason_REASON_STORE_FULL,
	store.StaticDurable:    perdurepb.Reason_REASON_INVALID_ARGUMENT,
	store.Detached:         perdurepb.Reason_REASON_FORCE_CLOSED,
	store.Suspended:        perdurepb.Reason_REASON_SUSPENDED,
	store.ReadOnly:         perdurepb.Reason_REASON_READ_ONLY,
	store.Sealed:           perdurepb.Reason_REASON_NOT_LEADER,
	store.Declined:         perdurepb.Reason_REASON_OVERLOADED, // the reason was lost with a stream; the next try gets it again
	store.Fenced:           perdurepb.Reason_REASON_FENCED,
	store.StartGone:        perdurepb.Reason_REASON_COMPACTED,
	store.NoRetention:      perdurepb.Reason_REASON_NO_RETENTION,
	store.Loading:          perdurepb.Reason_REASON_LOADING,
	store.NotSuspended:     perdurepb.Reason_REASON_NOT_SUSPENDED,
	store.NoSuchLoad:       perdurepb.Reason_REASON_NO_SUCH_LOAD,
	store.NotEmpty:         perdurepb.Reason_REASON_NOT_EMPTY,
	store.LoadRefused:      perdurepb.Reason_REASON_LOAD_REFUSED,
}
