package messaging

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/store"
)

// ownRules judges the rules that a program gives to a durable of a template, and encodes them. It returns nil if there are none.
func (msg *Messaging) ownRules(t *route.Target, template *realm.Template, text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	own, err := template.Own(text)
	if err != nil {
		return nil, badRules(err)
	}
	all, upgraded := template.With(own), t.Store.BuiltinLetters != ""
	if all.LeavesFailedOpen() && !upgraded {
		return nil, badRule("max_deliveries", realm.NoBuiltinLetters)
	}
	encoded := translate.OwnRules(template, own)
	switch {
	case !all.Limited():
	case realm.NamesOldest(text):
		encoded.DiscardOldest = template.DiscardRefuse || t.HasSafeDefaults()
	case !upgraded, template.Limited(), !all.DropsOldest():
	case !template.Allows("discard"):
		return nil, badRule("discard", "is missing, and template "+template.Name+" does not allow refuse; "+
			"give discard: oldest to drop messages at the limit, or add discard to the template's own_rules")
	}
	if !own.Any() && !encoded.DiscardOldest {
		return nil, nil
	}
	return store.EncodeOwn(encoded), nil
}

// chooseOldest gives discard: oldest to a durable that refuses only because no program has named a discard, if the subscriber
// names it and agrees with all other rules. So a ring buffer needs only that rule in its program. It updates d,
// and fails if the durable has more than its limit.
func (msg *Messaging) chooseOldest(ctx context.Context, t *route.Target, w *wish, d *durableInfo) error {
	if !d.rules.DiscardRefuse || d.own.GetRules().GetDiscardRefuse() || !realm.NamesOldest(w.text) {
		return nil
	}
	offers := func(x realm.Template) bool { return x.Name == d.template && (x.Allows("discard") || !x.Limited()) }
	chosen := *d
	chosen.rules.DiscardRefuse = false
	if !slices.ContainsFunc(t.Endpoint.Templates, offers) || w.differs(&chosen) != nil || guard.MayCreate(ctx, t.Endpoint.Name) != nil {
		return nil // the caller reports the difference
	}
	own := proto.CloneOf(cmp.Or(d.own, new(statepb.OwnRules)))
	own.DiscardOldest = true
	if err := t.ReachLevel(ctx, store.LevelSafe, "discard: oldest in place of refuse"); err != nil {
		return err
	}
	change := &statepb.ChangeDurable{Durable: d.id, Own: store.EncodeOwn(own)}
	if err := msg.proposeKeeping(ctx, t, claimant{name: d.name, changes: true}, change); err != nil {
		return err
	}
	*d = chosen
	return nil
}

// badRules returns the refusal of rules, with the place of each problem.
func badRules(err error) error {
	f := fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%s", strings.ReplaceAll(err.Error(), "\n", ". "))
	if problems, ok := errors.AsType[*realm.Problems](err); ok {
		f.Problems = translate.Problems(*problems)
	}
	return f
}

func badRule(key, problem string) error {
	return badRules(&realm.Problems{{Path: "rules." + key, Message: problem}})
}
