package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func TestLetterStore(t *testing.T) {
	const jobs, named, builtin = 1, 2, 3
	r := newRig(t)
	define := AppendDefine(nil, &statepb.Deploy{Revision: 100, Stores: []*statepb.Store{
		{Id: jobs, Name: "jobs", Durables: []*statepb.Durable{standard(10, "plain"), standard(11, "names"), standard(12, "discards")}},
		{Id: named, Name: "failed"}, {Id: builtin, Name: "builtin", Durables: []*statepb.Durable{standard(13, "without")}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: jobs, DeadLetter: builtin, Durables: []*statepb.Rules{
		{Durable: 11, DeadLetter: named}, {Durable: 12, DiscardFailed: true},
	}}}})
	r.want(OK, AppendRaise(nil, LevelSafe-1))
	r.want(Invalid, define)
	r.want(OK, AppendRaise(nil, LevelSafe))
	r.want(OK, define)
	for id, want := range map[uint64]uint64{10: builtin, 11: named, 12: 0, 13: 0} {
		if d := r.durable(id); r.m.LetterStore(d) != want {
			t.Errorf("the failed messages of durable %s go to store %d, want %d", d.Name(), r.m.LetterStore(d), want)
		}
	}
}
