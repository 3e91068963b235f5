package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func TestManyRanksNeedTheirLevel(t *testing.T) {
	r, rules := newQueueRig(t, &statepb.Rules{}), &statepb.Rules{Durable: 10, Priorities: 256}
	r.want(Invalid, AppendDefine(nil, &statepb.Deploy{Revision: 9}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: 1, Durables: []*statepb.Rules{rules}}}}))
	own := EncodeOwn(&statepb.OwnRules{Rules: &statepb.Rules{Priorities: 33}})
	create := AppendCreateOwnDurable(nil, &statepb.CreateDurable{Store: 1, Name: "own", Kind: 2, Prefetch: 1}, nil, own)
	r.want(Invalid, create)
	r.want(OK, AppendRaise(nil, LevelManyRanks))
	r.want(OK, create)
	r.rule(rules)
	r.put("255", "32", "200", "999")
	r.want(OK, AppendSettle(nil, 10, []Range{{3, 3}}))
	r.m = r.restarted()
	want := make([]uint64, 256)
	want[32], want[255] = 1, 2
	r.wantPriorities(want...)
}
