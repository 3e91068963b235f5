package route

import (
	"cmp"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Rules returns the rules in force for a durable of the target's store, in a turn of the group.
func (t *Target) Rules(svc *service.Core, d store.Durable) realm.Rules {
	r, to := translate.RealmRules(t.Cluster, d.Rules()), d.Rules().GetDeadLetter()
	if to == 0 {
		deletes := svc.LetterStore(d) == 0
		r.DiscardFailed = deletes && (r.MaxDeliveries > 0 || d.Own().GetDiscardFailed() || t.discardsFailed(d))
		return r
	}
	if st, ok := svc.Store(to); ok { // the view may be older than the log
		r.DeadLetter = st.Name()
	}
	r.DeadLetter = cmp.Or(r.DeadLetter, d.Own().GetDeadLetter()) // the messages wait for that store
	return r
}

// discardsFailed reports whether the definition gives a durable the rule discard_failed. The state machine may not have it.
func (t *Target) discardsFailed(d store.Durable) bool {
	if d.Dynamic() {
		template, _ := (&realm.Store{Templates: t.Store.Templates}).Template(d.Template())
		return template.DiscardFailed
	}
	listed := t.Store.Durable(d.Name())
	return listed != nil && listed.DiscardFailed
}

// Describe returns the properties and the backlog of a durable of the target's store, in a turn of the group.
func (t *Target) Describe(svc *service.Core, d store.Durable) *perdurepb.DurableInfo {
	rules := t.Rules(svc, d)
	failed, why := svc.Failed(d.ID())
	var stamp int64
	if st, ok := svc.Store(t.Store.ID); ok && d.Pending().Len() > 0 {
		stamp = st.Stamp(d.Pending().Floor())
	}
	return &perdurepb.DurableInfo{
		Store: t.Store.Name, Name: d.Name(), Kind: perdurepb.Kind(d.Kind()), Matcher: d.Matcher(), Prefetch: uint64(t.Prefetch(d)),
		Dynamic: d.Dynamic(), Template: d.Template(), Paused: d.Paused(), Rules: translate.RulesText(&rules), OwnRules: translate.OwnText(d.Own()),
		Pending: d.Pending().Len(), Levels: d.Priorities(), Leaving: svc.Leaving(d), Failed: failed, FailedWhy: why,
		FirstStamp: stamp, FirstExpires: d.Expiring(), ReplayLeft: svc.Machine.ReplayLeft(d), Suspended: svc.Suspended(),
	}
}
