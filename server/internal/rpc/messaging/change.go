package messaging

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// ChangeDurable implements perdurepb.AdminServer.
func (msg *Messaging) ChangeDurable(ctx context.Context, m *perdurepb.ChangeDurableRequest) (*perdurepb.ChangeDurableResponse, error) {
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := message.ValidName(m.GetDurable()); err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "durable name: %v", err)
	}
	d, err := msg.change(ctx, t, m)
	if err != nil {
		return nil, t.Fault(err)
	}
	return &perdurepb.ChangeDurableResponse{Durable: d, Warnings: t.Warnings(guard.CallerOf(ctx), m.GetMatcher(), d.GetMatcher())}, nil
}

// change judges a request, proposes it, and describes the durable afterwards.
func (msg *Messaging) change(ctx context.Context, t *route.Target, m *perdurepb.ChangeDurableRequest) (*perdurepb.DurableInfo, error) {
	matcher, err := message.ParseMatcher(m.GetMatcher())
	if err != nil {
		return nil, err
	}
	if err := t.Confirm(ctx); err != nil { // a deposed leader may lack the durable, or a change
		return nil, err
	}
	id, before, err := changeable(ctx, t, m.GetDurable())
	if err != nil || m.GetMatcher() == "" && m.GetRules() == "" {
		return before, err
	}
	c, claim := &statepb.ChangeDurable{Durable: id}, claimant{name: m.GetDurable(), changes: true}
	if m.GetMatcher() != "" {
		// A matcher chooses which messages of the store the user reads. Only an endpoint with a template lets users choose.
		kind := durable.Kind(before.Kind)
		if _, ok := t.Endpoint.Template(translate.RealmKind(kind)); !ok {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_TEMPLATE, "endpoint %s has no template for %v durables, so it cannot give durable %s "+
				"another matcher; add one under templates, or use an endpoint that has one", t.Endpoint.Name, kind, before.Name)
		}
		if c.Matcher = new(t.StoredMatcher(matcher, before.Matcher)); *c.Matcher != translate.OrAll(before.Matcher) {
			claim.matcher = matcher
		}
	}
	if m.GetRules() != "" {
		if c.Own, err = msg.changedRules(t, before, m.GetRules()); err != nil {
			return nil, err
		}
	}
	level := max(store.LevelOfOwn(c.Own), store.LevelOfMatcher(c.GetMatcher()))
	if m.GetPolicies() != 0 {
		c.Condition, err = msg.Virtual.OnPolicies(ctx, t, m.GetPolicies())
		if err != nil {
			return nil, err
		}
	}
	if err := t.ReachLevel(ctx, level, "a change of durable "+before.Name); err != nil {
		return nil, err
	}
	if c.Own == nil || mayDelete(ctx, m) {
		_, err = msg.budgets.propose(ctx, t, claim, store.AppendChangeDurable(nil, c))
	} else {
		err = msg.proposeKeeping(ctx, t, claim, c)
	}
	if err != nil {
		return nil, err
	}
	_, after, err := changeable(ctx, t, m.GetDurable())
	if err == nil && (after.Matcher != before.Matcher || after.OwnRules != before.OwnRules) {
		msg.Process.Logger.Info("durable changed", "cluster", t.Cluster.Name, "store", t.Store.Name, "durable", after.Name,
			"matcher", after.Matcher, "rules", after.OwnRules)
		msg.Process.Events.Add(eventlog.DurableChanged, t.Cluster.Name, "durable %s of store %s is changed%s", after.Name, t.Store.Name, guard.By(ctx))
	}
	return after, err
}

// changeable describes a durable, or returns why no program can change it.
func changeable(ctx context.Context, t *route.Target, name string) (id uint64, d *perdurepb.DurableInfo, err error) {
	err = t.Do(ctx, func(svc *service.Core) {
		if v, ok := svc.DurableByName(t.Store.ID, name); ok {
			id, d = v.ID(), t.Describe(svc, v)
		}
	})
	switch {
	case err != nil:
		return 0, nil, err
	case d == nil:
		err = fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %s", t.Store.Name, name)
	case !d.Dynamic:
		err = fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "durable %s of store %s belongs to the realm definition; change it there: perdure realm edit",
			name, t.Store.Name)
	case durable.Kind(d.Kind).Keyed():
		err = fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s is %v: only standard and shared durables change; create another one",
			name, durable.Kind(d.Kind))
	}
	return id, d, err
}

// changedRules returns the encoded own rules that are to replace those of d. The result is empty for none, and never nil.
// The template must be one of the endpoint, so that a user gets only the rules that the user's endpoint offers.
func (msg *Messaging) changedRules(t *route.Target, d *perdurepb.DurableInfo, text string) ([]byte, error) {
	given, err := realm.ParseRules(text)
	if err != nil {
		return nil, badRules(err)
	}
	if !given.Any() && !realm.NamesOldest(text) {
		return []byte{}, nil
	}
	at := slices.IndexFunc(t.Endpoint.Templates, func(x realm.Template) bool {
		return x.Name == d.Template && x.Kind == translate.RealmKind(durable.Kind(d.Kind))
	})
	if at < 0 {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_TEMPLATE, "durable %s is made from template %s, which endpoint %s does not have; "+
			"add it under templates, or use an endpoint that has it", d.Name, d.Template, t.Endpoint.Name)
	}
	own, err := msg.ownRules(t, &t.Endpoint.Templates[at], text)
	return append([]byte{}, own...), err
}
