package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// RulesWith returns the rules that would be in force if the durable had these encoded own rules, and its [Machine.LetterStore].
func (m *Machine) RulesWith(v Durable, own []byte) (_ *statepb.Rules, letters uint64, _ error) {
	d := &durableState{id: v.d.id, store: v.d.store, dynamic: v.d.dynamic, template: v.d.template, options: v.d.options}
	if err := d.extend().own.decode(own); err != nil {
		return nil, 0, err
	}
	d.rules = m.inForce(d)
	return d.rules, m.LetterStore(Durable{d}), nil
}

// Judged returns what a leader has assumed when it found that a change of the durable deletes nothing.
// mostPending is the greatest backlog that the new rules keep.
func (m *Machine) Judged(v Durable, mostPending uint64) *statepb.Judged {
	return &statepb.Judged{Revision: m.revision, Own: v.d.extensions().own.raw, MostPending: mostPending}
}

// stillAsJudged returns a Conflict if an assumption of the leader no longer holds, or a result that is OK. j may be nil.
func (m *Machine) stillAsJudged(d *durableState, j *statepb.Judged) Result {
	if j == nil || m.level < LevelChangeKeeps {
		return Result{}
	}
	sameRules := j.Revision == m.revision && string(j.Own) == string(d.extensions().own.raw)
	if sameRules && d.pending.Len() <= j.MostPending {
		return Result{}
	}
	return Result{Code: Conflict, Durable: d.id, Detail: fmt.Sprintf("durable %q has got messages or other rules meanwhile; try again", d.name)}
}

// RetainedAge returns at least the age of the oldest message that a store retains, in nanoseconds, or 0 if there is none.
// wall is the present time since 1970: the time of a quiet cluster stands still.
func (m *Machine) RetainedAge(v Store, wall int64) int64 {
	all := m.retained(v.s)
	if all == nil {
		return 0
	}
	first, _, some := all.pending.NextRun(0)
	b, there := v.s.index.get(first)
	if !some || !there {
		return 0
	}
	return max(m.now(v.s)-all.born(b), m.time-b.stamp) + max(0, wall-m.time)
}
