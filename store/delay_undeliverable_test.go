package store

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

func TestUndeliverableMessagesAreRefused(t *testing.T) {
	const second = time.Second
	for _, c := range []struct {
		name      string
		key       string
		ttl, wait time.Duration
		delay     bool
		want      Code
	}{
		{name: "outlives its wait", ttl: 5 * second, wait: 4 * second, want: OK},
		{name: "ends before its time", ttl: 3 * second, wait: 4 * second, want: Undeliverable},
		{name: "ends with its delay", ttl: 4 * second, wait: 4 * second, delay: true, want: Undeliverable},
		{name: "waits with a key", key: "k", wait: second, want: Undeliverable},
		{name: "is due with a key", key: "k", ttl: second, wait: -time.Hour, want: OK},
	} {
		for _, level := range []Level{LevelDeliverable - 1, LevelDeliverable} {
			for _, transact := range []bool{false, true} {
				r := newRig(t)
				r.now = int64(50 * aYear)
				r.want(OK, AppendRaise(nil, level))
				last := &statepb.Durable{Id: 11, Name: "last", Kind: uint32(durable.KindLastValue)}
				session := r.define(&statepb.Store{}, &statepb.StoreRules{}, standard(10, "a"), last)
				batch := timedBatch(t, &message.Message{Key: c.key, TTL: c.ttl, DeliverAt: time.Unix(0, r.now).Add(c.wait)}, &message.Message{Key: "k"})
				var command []byte
				if c.delay {
					command = AppendDelays(nil, Delays{From: r.now, Marks: []byte{1}})
				}
				if transact {
					command = AppendTransact(command, session, 1, 1, &statepb.Transact{Posts: []*statepb.Post{{Store: 1, Bytes: uint32(len(batch))}}}, batch)
				} else {
					command = append(AppendPublishMoreHeader(command, 1, session, 1, 1), batch...)
				}
				want := c.want
				if level < LevelDeliverable {
					want = OK
				}
				got := r.one(command)
				stored := r.durable(10).Pending().Len() > 0
				if got.Code != want || stored != (want == OK) {
					t.Errorf("a message that %s, level %d, transaction %v: %+v, stored: %v", c.name, level, transact, got, stored)
				}
			}
		}
	}
}

// Links, dead letters and recoveries have no session, and bring messages that were confirmed before.
func TestUndeliverableMessagesPassWithoutASession(t *testing.T) {
	r := steadyRig(t)
	r.want(OK, AppendRaise(nil, LevelDeliverable))
	batch := timedBatch(t, &message.Message{TTL: time.Second, DeliverAt: time.Unix(0, r.now).Add(time.Hour)})
	r.want(OK, AppendTransact(nil, 0, 0, 1, &statepb.Transact{Posts: []*statepb.Post{{Store: 1, Bytes: uint32(len(batch))}}}, batch))
}
