package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// The store of messages has room for one batch, and the other store has such a batch.
func TestLettersCountForByteLimit(t *testing.T) {
	for _, c := range []struct {
		name, letters string
		level         Level
		publish, move Code
	}{
		{"a virtual host", "amqp-letters.shop", LevelLetters, StoreFull, OK},
		{"below the level", "amqp-letters.shop", LevelLetters - 1, OK, StoreFull},
		{"other stores", "failed", LevelLetters, OK, OK},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, b := newRig(t), plainBatch(t, 1, 1)
			r.want(OK, AppendRaise(nil, c.level))
			r.want(OK, AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{
				{Id: 1, Name: "amqp.shop", ByteLimit: uint64(len(b)), Durables: []*statepb.Durable{standard(10, "work")}},
				{Id: 2, Name: c.letters, Durables: []*statepb.Durable{standard(20, "letters")}},
			}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{
				{Store: 1, Templates: []*statepb.Rules{{Template: "queue", DeadLetterStores: []uint64{2}}}}, {Store: 2, All: &statepb.Rules{MessageTtl: 3600e9}},
			}}))
			settle := func(durable, last uint64) []*statepb.SettleIn {
				return []*statepb.SettleIn{{Durable: durable, Ranges: []uint64{1, last}}}
			}
			r.want(OK, r.batchOf(2, 1))
			r.want(c.publish, r.batchOf(1, 1))
			r.want(StoreFull, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Posts: []*statepb.Post{post(1, b)}}, b))
			move := &statepb.Transact{PassLimits: true, Posts: []*statepb.Post{post(1, b), post(1, b)}, Settles: settle(20, 1)}
			r.want(c.move, AppendTransact(nil, 0, 0, 0, move, b, b))
			r.want(OK, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Settles: settle(10, 3)}))
			r.want(OK, r.batchOf(1, 1)) // a letter that has moved is still retained, and does not count
		})
	}
}
