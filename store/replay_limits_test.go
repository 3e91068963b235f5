package store

import (
	"slices"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// replayRig has a store with retention. Durable 10 and the template t have the same rules.
type replayRig struct{ *rig }

// newReplayRig returns a rig in which durable 10 has acknowledged the messages 1 to 20.
func newReplayRig(t *testing.T, level Level, rules func() *statepb.Rules) *replayRig {
	r := &replayRig{rig: newRig(t)}
	if level > 0 {
		r.want(OK, AppendRaise(nil, level))
	}
	listed, template := rules(), rules()
	listed.Durable, template.Template = 10, "t"
	r.define(&statepb.Store{}, &statepb.StoreRules{
		All: &statepb.Rules{}, Durables: []*statepb.Rules{listed}, Templates: []*statepb.Rules{template},
	}, standard(10, "audit"))
	r.publish(20)
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 20}}))
	return r
}

func noRules() *statepb.Rules { return &statepb.Rules{} }

func livesAMinute() *statepb.Rules { return &statepb.Rules{MessageTtl: int64(time.Minute)} }

// publish stores n batches of one message each.
func (r *replayRig) publish(n int) {
	r.t.Helper()
	for range n {
		r.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(r.t, 1, 1)))
	}
}

func (r *replayRig) rewindTo(id uint64) { r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: id})) }

func (r *replayRig) wantPending(durable uint64, runs ...Range) {
	r.t.Helper()
	var want []message.ID
	for _, run := range runs {
		for id := run.First; id <= run.Last; id++ {
			want = append(want, id)
		}
	}
	if got := idsOf(r.durable(durable)); !slices.Equal(got, want) {
		r.t.Fatalf("durable %d has %v, want %v", durable, got, want)
	}
}

// Replayed messages arrive and displace no others. The limits still bound the messages that follow.
func TestReplayBesideLimits(t *testing.T) {
	four := uint64(4 * len(plainBatch(t, 1, 1)))
	for name, rules := range map[string]func() *statepb.Rules{
		"oldest messages": func() *statepb.Rules { return &statepb.Rules{MessageLimit: 4} },
		"newest messages": func() *statepb.Rules { return &statepb.Rules{MessageLimit: 4, DiscardNewest: true} },
		"oldest bytes":    func() *statepb.Rules { return &statepb.Rules{ByteLimit: four} },
		"newest bytes":    func() *statepb.Rules { return &statepb.Rules{ByteLimit: four, DiscardNewest: true} },
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplayRig(t, LevelRewind, rules)
			r.publish(3)
			r.rewindTo(1)
			some := r.want(OK, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "some", Kind: 1, Template: "t", Matcher: `{"k":"a"}`}, &statepb.Start{Id: 1})).Durable
			r.publish(2)
			r.replay(7, func(id message.ID) bool { return id > 10 })
			r.wantPending(some, Range{11, 23})
			r.m = r.restarted()
			r.publish(2)
			r.wantPending(10, Range{1, 27})
			r.want(OK, AppendSettle(nil, 10, []Range{{1, 5}}))
			r.publish(2)
			if rules().DiscardNewest {
				r.wantPending(10, Range{6, 27})
			} else {
				r.wantPending(10, Range{6, 23}, Range{26, 29})
			}
		})
	}
}

// The time to live begins again with the rewind, and whenever the replay makes progress.
func TestReplayBesideTimeToLive(t *testing.T) {
	r := newReplayRig(t, LevelRewind, livesAMinute)
	r.pass(time.Hour)
	r.rewindTo(1)
	late := r.want(OK, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "late", Kind: 1, Template: "t"}, &statepb.Start{Id: 1})).Durable
	r.publish(1)
	r.replay(7, nil)
	r.pass(50 * time.Second)
	r.wantPending(late, Range{1, 21})
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 20}}))
	r.m = r.restarted()
	r.pass(50 * time.Second)
	r.wantPending(late)
	r.wantPending(10, Range{21, 21}) // it has waited behind the replay
	if from, ok := r.durable(10).Renewed(); from != 1 || !ok {
		t.Errorf("renewed from %v on: %v, want from 1 on", from, ok)
	}
	r.publish(1)
	r.pass(11 * time.Second)
	r.wantPending(10, Range{22, 22})
	if _, ok := r.durable(10).Renewed(); ok {
		t.Error("a message that came after the replay is renewed")
	}
	r.pass(50 * time.Second)
	r.wantPending(10)
}

func TestRewindRenewsNoEarlierMessage(t *testing.T) {
	r := newReplayRig(t, LevelRewind, livesAMinute)
	r.publish(2)
	r.pass(50 * time.Second)
	r.rewindTo(22)
	r.replay(7, nil)
	r.pass(11 * time.Second)
	r.wantPending(10, Range{22, 22})
}

func TestCommandsDuringAReplay(t *testing.T) {
	for _, tc := range []struct {
		name     string
		command  []byte
		old, now []Range
	}{
		{"later rewind", AppendRewind(nil, 10, &statepb.Start{Id: 18}), []Range{{3, 5}, {18, 20}}, []Range{{3, 20}}},
		{"earlier rewind", AppendRewind(nil, 10, &statepb.Start{Id: 1}), []Range{{1, 20}}, []Range{{1, 20}}},
		{"rewind to the future", AppendRewind(nil, 10, &statepb.Start{Time: 1 << 62}), []Range{{3, 5}}, []Range{{3, 20}}},
		{"purge of some", AppendPurge(nil, &statepb.Purge{Durable: 10, Last: 12}), []Range{{6, 20}}, []Range{{13, 20}}},
		{"purge of all", AppendPurge(nil, &statepb.Purge{Durable: 10}), []Range{{6, 20}}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for level, want := range [][]Range{tc.old, tc.now} {
				r := newReplayRig(t, Level(level), noRules)
				r.rewindTo(3)
				r.want(OK, AppendBackfill(nil, &statepb.Backfill{Durable: 10, Next: 3, End: 5, All: true}))
				r.want(OK, tc.command)
				r.replay(7, nil)
				r.wantPending(10, want...)
			}
		})
	}
}
