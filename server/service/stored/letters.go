package stored

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Letters returns a transaction for the first n of some failed messages, with its batch. An error
// concerns the first message.
func Letters(log Log, f *service.Failures) (t *statepb.Transact, batches [][]byte, n int, err error) {
	t = &statepb.Transact{Load: &f.Load}
	var b message.Builder
	b.AllowReserved()
	r := Reader{Log: log}
	for i := range f.Messages {
		x := &f.Messages[i]
		if x.Letter {
			m, err := r.Message(x.Batch, x.ID)
			if errors.Is(err, cluster.ErrCollected) {
				continue // it was acknowledged meanwhile, or it has moved, and the service names it again
			}
			if err == nil {
				err = address(&b, m, f, x)
			}
			if err != nil && n == 0 {
				return nil, nil, 0, err
			}
			if err != nil {
				break // full, or an error that the next attempt reports
			}
		}
		at := slices.IndexFunc(t.Settles, func(in *statepb.SettleIn) bool { return in.Why == 1+uint32(x.Why) })
		if at < 0 {
			at = len(t.Settles)
			t.Settles = append(t.Settles, &statepb.SettleIn{Durable: f.Durable, Why: 1 + uint32(x.Why), Strict: true, Rewinds: &f.Rewinds})
		}
		in := t.Settles[at]
		in.Ranges = append(in.Ranges, uint64(x.ID), uint64(x.ID))
		n++
	}
	if b.Len() > 0 {
		batches = [][]byte{b.AppendTo(nil, message.Options{})}
		t.Posts = []*statepb.Post{{Store: f.To, Bytes: uint32(len(batches[0]))}}
	}
	return t, batches, n, nil
}

// address adds a failed message to a batch of letters.
func address(b *message.Builder, m message.Message, f *service.Failures, x *service.Failure) error {
	if err := m.Unpack(); err != nil {
		return err
	}
	m.DropReserved() // it may have been a letter before
	m.TTL, m.DeliverAt = 0, time.Time{}
	text := strings.ToValidUTF8(x.Reason, "")
	reason := message.ReasonDeliveries
	switch {
	case x.Rejected:
		reason = cmp.Or(text, message.ReasonRejected)
	case x.Why == store.Expired:
		reason = message.ReasonExpired
	case x.Why == store.Discarded:
		reason = message.ReasonDiscarded
	}
	headers := []message.Header{
		{Name: message.HeaderReason, Value: reason},
		{Name: message.HeaderDeliveries, Value: strconv.Itoa(int(x.Failed))},
		{Name: message.HeaderStore, Value: f.StoreName},
		{Name: message.HeaderDurable, Value: f.Name},
		{Name: message.HeaderID, Value: x.ID.String()},
		{Name: message.HeaderTime, Value: time.Unix(0, x.Batch.Stamp).UTC().Format(time.RFC3339Nano)},
	}
	if !x.Rejected && text != "" {
		headers = append(headers, message.Header{Name: message.HeaderError, Value: text})
	}
	return b.AddLetter(m, headers)
}
