package messaging

import (
	"context"
	"fmt"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// New rules apply to the backlog too, and may delete some of it. The leader counts that before it proposes them.
// But a publish may enter the log between the count and the change. So the command says which backlog the new rules
// keep, and the state machine refuses it if the durable has more. For example, a message_ttl is proposed for an empty
// durable, right behind a publish. The machine answers with a conflict, and the leader's second count finds the message.

// mayDelete reports whether a request names its deletions. A policy of AMQP does, as that protocol defines it.
func mayDelete(ctx context.Context, m *perdurepb.ChangeDurableRequest) bool {
	return m.GetAllowDelete() || m.GetPolicies() != 0 || guard.CallerOf(ctx).Method == access.Keeper
}

// changeTries bounds how often the leader counts again, because the durable has changed meanwhile.
const changeTries = 4

// proposeKeeping proposes new rules, unless they would delete messages.
func (msg *Messaging) proposeKeeping(ctx context.Context, t *route.Target, claim claimant, c *statepb.ChangeDurable) error {
	for try := 1; ; try++ {
		var refused error
		if err := t.Do(ctx, func(svc *service.Core) { c.Judged, refused = judgeChange(svc, t, c) }); err != nil {
			return err
		}
		if refused != nil {
			return refused
		}
		r, err := msg.budgets.propose(ctx, t, claim, store.AppendChangeDurable(nil, c))
		if r.Code != store.Conflict || try == changeTries {
			return err
		}
	}
}

// judgeChange returns the condition under which a change deletes nothing, or an error if it deletes messages now.
func judgeChange(svc *service.Core, t *route.Target, c *statepb.ChangeDurable) (*statepb.Judged, error) {
	d, ok := svc.Durable(c.Durable)
	if !ok {
		return nil, nil // the state machine reports it
	}
	rules, letters, err := svc.RulesWith(d, c.Own)
	if err != nil {
		return nil, err
	}
	was, next := translate.RealmRules(t.Cluster, d.Rules()), translate.RealmRules(t.Cluster, rules)
	// Rules of the state machine lack discard_failed, and the built-in store.
	was.DeadLetter, next.DeadLetter = storeName(svc, svc.LetterStore(d)), storeName(svc, letters)
	loss := was.Loss(&next)
	lost := loss.Loses(realm.Backlog{
		Pending: d.Pending().Len(), Leaving: d.Condemned().Len(), Rejected: svc.Rejected(d.ID()), Failed: t.Describe(svc, d).GetFailed(),
	})
	if lost == 0 {
		return svc.Judged(d, uint64(loss.Keeps)), nil
	}
	detail := strings.Join(was.Deletions(&next), ", ")
	f := fault.Newf(perdurepb.Reason_REASON_WOULD_DELETE, "the new rules would delete up to %s of durable %s, so nothing was changed: %s; "+
		"consume the messages first, or allow the deletion with allow_delete", usertext.Count(int(lost), "message"), d.Name(), detail)
	f.Deletes = []*perdurepb.Change{{
		Path:   fmt.Sprintf("clusters[%s].stores[%s].durables[%s]", t.Cluster.Defined(), t.Store.Name, d.Name()),
		Action: string(realm.Update), Detail: detail, Destroys: true, Holds: &perdurepb.Held{Pending: lost},
	}}
	return nil, f
}

// storeName names a store for dead letters, or returns "" for 0.
func storeName(svc *service.Core, id uint64) string {
	if s, ok := svc.Store(id); ok {
		return s.Name()
	}
	if id != 0 {
		return "that the template offers"
	}
	return ""
}
