package messaging

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// defaultCreditBytes is the credit of a subscriber that names none. A single
	// message is always sent, even if it is larger.
	defaultCreditBytes = 16 << 20
	// maxCreditBytes is the largest credit that one frame can grant.
	maxCreditBytes = 1 << 40
)

// durableInfo is what a subscriber must know of a durable. It was copied on the
// group's loop.
type durableInfo struct {
	id       uint64
	name     string
	kind     durable.Kind
	matcher  string
	prefetch uint32
	rules    realm.Rules // in force
	expired  bool        // the subscriber has had an earlier one of this name

	template      string            // of a dynamic durable
	own           *statepb.OwnRules // not to be changed
	deletesFailed bool
}

// open finds or creates the durable and attaches the subscriber to it.
func (p *subscribeStream) open(ctx context.Context, open *perdurepb.SubscribeOpen) (*perdurepb.SubscribeOpened, error) {
	t := p.target
	name, mayCreate, err := durableName(t.Endpoint, open)
	if err != nil {
		return nil, err
	}
	d, created, err := p.durable(ctx, open, name, mayCreate)
	if err != nil {
		return nil, err
	}
	if d.kind.Keyed() {
		return nil, fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s is %v: subscribers follow its keys, with a client that knows them", name, d.kind)
	}
	credit := dispatch.Credit{Messages: open.GetCreditMessages(), Bytes: open.GetCreditBytes()}
	if credit.Messages == 0 {
		credit.Messages = uint64(d.prefetch)
	}
	credit.Messages = min(credit.Messages, service.MaxCredit)
	if credit.Bytes == 0 {
		credit.Bytes = defaultCreditBytes
	}
	credit.Bytes = min(credit.Bytes, maxCreditBytes)
	p.name = name
	p.sub = &service.Subscription{
		ID: p.messaging.Process.NextID(), Durable: d.id, Process: open.GetProcess(), Name: open.GetName(),
		Room:    min(open.GetNonpersistentBytes(), maxPassedCredit),
		Deliver: func(d service.Delivery) { p.out.Put(delivered{delivery: d}) },
		Ended:   func(why perdurepb.Reason) { p.ended(why, name) },
		Sent:    func() message.ID { return message.ID(p.sent.Load()) },
	}
	if p.noLocal = open.GetNoLocal(); p.noLocal {
		if err := p.mayRefuseLocal(d.kind); err != nil {
			return nil, err
		}
	}
	if err := p.supersede(ctx, open, created); err != nil {
		return nil, err
	}
	lineage, since, err := p.attachInTurn(ctx, open.GetTurn(), d, credit)
	if err != nil {
		p.end(ctx, err) // a turn may attach it after ctx has ended
		return nil, err
	}
	_, term := t.Service.Group.Leader()
	return &perdurepb.SubscribeOpened{
		Rejects: true, WaitsSince: since, Token: p.token, Resumed: p.sub.Resumes, Kept: p.sub.Kept,
		Warnings:     t.Warnings(guard.CallerOf(ctx), open.GetMatcher(), d.matcher),
		Subscription: p.sub.ID, DurableId: d.id, Durable: name, Kind: perdurepb.Kind(d.kind), Matcher: d.matcher, Rules: translate.RulesText(&d.rules),
		Term: term, CreditMessages: credit.Messages, CreditBytes: credit.Bytes, Created: created, Store: t.Store.Name, Lineage: lineage, LastingLineage: p.lasting, FromId: uint64(p.from), NoLocal: p.noLocal,
		HeartbeatMs: uint64(p.liveness.Heartbeat.Milliseconds()), TimeoutMs: uint64(p.liveness.Timeout.Milliseconds()), Expired: d.expired,
	}, nil
}

// durableName returns the name of the durable that a subscriber asks for: the one that
// it names, the one that the endpoint maps its subscriber name to, or the endpoint's
// default.
func durableName(e *catalog.EndpointView, open *perdurepb.SubscribeOpen) (name string, mayCreate bool, err error) {
	switch {
	case open.GetDurable() != "":
		if err := message.ValidName(open.GetDurable()); err != nil {
			return "", false, fmt.Errorf("durable name: %w", err)
		}
		return open.GetDurable(), true, nil
	case open.GetSubscriber() != "":
		if d, ok := e.Subscribers[open.GetSubscriber()]; ok {
			return d, false, nil
		}
		return "", false, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "endpoint %s maps no subscriber %q to a durable; add it under subscribers, or name a durable", e.Name, open.GetSubscriber())
	case e.DefaultDurable != "":
		return e.DefaultDurable, false, nil
	}
	return "", false, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "endpoint %s has no default durable; name a durable", e.Name)
}

// wish is what a subscriber says of its durable.
type wish struct {
	name    string
	parsed  *message.Matcher
	matcher string // canonical; "" if it names none
	text    string // of the rules
	rules   realm.Rules
}

// wishOf checks the forms of a request. It removes the mark that clients put before a matcher with rules.
func wishOf(open *perdurepb.SubscribeOpen, name string) (w wish, err error) {
	if w.name, w.text = name, open.GetRules(); w.text != "" {
		open.Matcher = strings.TrimPrefix(open.Matcher, "+")
		if w.rules, err = realm.ParseRules(w.text); err != nil {
			return w, badRules(err)
		}
	}
	if w.parsed, err = message.ParseMatcher(open.GetMatcher()); err != nil {
		return w, err
	}
	if open.GetMatcher() != "" {
		w.matcher = w.parsed.String()
	}
	if _, known := perdurepb.Kind_name[int32(open.GetKind())]; !known {
		return w, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "kind %d is not known", open.GetKind())
	}
	return w, nil
}

// temporary reports whether the subscriber expects a durable of a kind to expire. It then accepts a new one.
func (w *wish) temporary(t *route.Target, kind durable.Kind) bool {
	template, _ := t.Endpoint.Template(translate.RealmKind(kind))
	return template.DurableTTL != 0 || w.rules.DurableTTL != 0
}

// durable returns the existing durable of that name, or creates it from the endpoint's
// template for the requested kind.
func (p *subscribeStream) durable(ctx context.Context, open *perdurepb.SubscribeOpen, name string, mayCreate bool) (d durableInfo, created bool, err error) {
	t := p.target
	w, err := wishOf(open, name)
	if err != nil {
		return d, false, err
	}
	found, deleted, resumes := false, false, false
	look := func(svc *service.Core) {
		var v store.Durable
		if v, found = svc.DurableByName(t.Store.ID, name); found {
			d = durableInfo{
				id: v.ID(), name: v.Name(), kind: v.Kind(), matcher: v.Matcher(), prefetch: t.Prefetch(v), rules: t.Rules(svc, v),
				template: v.Template(), own: v.Own(), deletesFailed: svc.LetterStore(v) == 0,
			}
		}
		// In the same lineage, a durable that existed was deleted since. In another one, the
		// cluster has lost or replaced it. Another subscriber may have created one of the same name.
		// If the durable still exists, the endpoint may lead to another one now.
		_, exists := svc.Durable(open.GetResumesDurable())
		same := open.GetResumesLineage() != 0 && t.Lineage(svc, open.GetResumesDurable()) == open.GetResumesLineage()
		redirected := same && exists && d.id != open.GetResumesDurable()
		deleted = same && !exists
		resumes = open.GetResumesLineage() != 0 && !redirected && !deleted
	}
	err = t.Do(ctx, look)
	if err == nil && (!found || deleted || !resumes && w.differs(&d) != nil) { // a deposed leader may lack the durable, or a change
		if err = t.Confirm(ctx); err == nil {
			err = t.Do(ctx, look)
		}
	}
	if err != nil {
		return d, false, err
	}
	if found && deleted && !w.temporary(t, d.kind) {
		return d, false, fault.Newf(perdurepb.Reason_REASON_DURABLE_DELETED,
			"durable %s was deleted with its messages, and created again; subscribe again to use the new one", name)
	}
	if !found {
		if !mayCreate {
			return d, false, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %s yet", t.Store.Name, name)
		}
		r, err := p.create(ctx, open, &w, deleted)
		if err != nil {
			return d, false, err
		}
		created, p.from = r.Created, r.First
		if err := t.Do(ctx, look); err != nil {
			return d, false, err
		}
		if !found {
			return d, false, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "durable %s was deleted meanwhile", name)
		}
	}
	if k := open.GetKind(); open.GetTurn() == nil && k != perdurepb.Kind_KIND_UNSPECIFIED && durable.Kind(k) != d.kind {
		return d, false, fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s is %v, not %v; ask for its kind, or use another name", name, d.kind, durable.Kind(k))
	}
	if err := p.messaging.chooseOldest(ctx, t, &w, &d); err != nil {
		return d, false, err
	}
	d.expired = deleted
	if created || resumes { // matcher and rules may have changed since the subscriber began
		return d, created, nil
	}
	return d, false, w.differs(&d)
}

// differs returns an error if a durable has another matcher or other rules than the subscriber names.
func (w *wish) differs(d *durableInfo) error {
	const advice = "give the same or none, or use another name; perdure durable change or the call ChangeDurable changes a dynamic durable, " +
		"and the realm definition a listed one"
	if have := translate.OrAll(d.matcher); w.matcher != "" && !message.SameStored(w.parsed.Stored(have), have) {
		exists, _ := message.Readings(have)
		return fault.Newf(perdurepb.Reason_REASON_MATCHER_MISMATCH, "durable %s has the matcher %s, not %s; %s", w.name, cmp.Or(exists, have), w.matcher, advice)
	}
	if text := translate.Difference(&d.rules, d.deletesFailed, w.text); text != "" {
		return fault.Newf(perdurepb.Reason_REASON_RULES_MISMATCH, "durable %s has %s; %s", w.name, text, advice)
	}
	return nil
}

// builtinTemplates has a template that every store has, for each kind.
var builtinTemplates = map[durable.Kind]string{
	durable.KindStandard: realm.BuiltinStandard, durable.KindShared: realm.BuiltinShared,
	durable.KindLastValue: realm.BuiltinLastValue, durable.KindMap: realm.BuiltinMap,
}

// create proposes a durable that did not exist a moment ago. deleted says that the subscriber has had one of that name.
func (p *subscribeStream) create(ctx context.Context, open *perdurepb.SubscribeOpen, w *wish, deleted bool) (r store.Result, err error) {
	t, name := p.target, w.name
	if open.GetMustExist() {
		return r, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %s, and this subscriber does not create one", t.Store.Name, name)
	}
	if err := guard.MayCreate(ctx, t.Endpoint.Name); err != nil {
		return r, err
	}
	kind := durable.Kind(max(open.GetKind(), perdurepb.Kind_KIND_STANDARD))
	if deleted && !w.temporary(t, kind) {
		return r, fault.Newf(perdurepb.Reason_REASON_DURABLE_DELETED, "durable %s was deleted with its messages; subscribe again to create a new one", name)
	}
	template, ok := t.Endpoint.Template(translate.RealmKind(kind))
	if !ok {
		advice := fmt.Sprintf("add %s to its templates with \"perdure realm edit\", or create the durable in the realm", builtinTemplates[kind])
		if offered := t.Endpoint.Templates; len(offered) > 0 {
			advice = fmt.Sprintf("ask for the type %s, %s", offered[0].Kind, advice)
		}
		return r, fault.Newf(perdurepb.Reason_REASON_NO_TEMPLATE, "durable %s does not exist, and endpoint %s has no template to make a %v one; %s",
			name, t.Endpoint.Name, kind, advice)
	}
	if pairs := t.Store.Incoming; kind == durable.KindMap && len(pairs) > 0 && !t.Store.IndependentMaps {
		return r, fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s cannot be a map: link %s leads to store %s, and does not forward deletions of keys; "+
			"give the store maps: independent, or use a last-value durable", name, pairs[0].Link, t.Store.Name)
	}
	if f := t.Admit(route.NewDurable); f != nil && guard.CallerOf(ctx).Method != access.Keeper { // a gateway needs buffers for dead letters
		return r, f
	}
	own, err := p.messaging.ownRules(t, &template, w.text)
	start := translate.Start(open.GetFrom())
	if err == nil && !kind.Keyed() && !deleted { // a subscriber whose durable has expired is told of its gap
		start, err = t.CheckStart(ctx, open.GetFrom())
	}
	matcher := w.matcher
	if matcher != "" {
		matcher = t.StoredMatcher(w.parsed, "")
	}
	if err == nil {
		err = t.ReachLevel(ctx, max(store.LevelOfOwn(own), store.LevelOfMatcher(matcher)), "a rule or the matcher of durable "+name)
	}
	if err != nil {
		return r, err
	}
	create := &statepb.CreateDurable{
		Store: t.Store.ID, Name: name, Kind: uint32(kind), Matcher: matcher, Prefetch: uint32(template.Prefetch), Template: template.Name,
	}
	command := store.AppendCreateDurableFrom(nil, create, start)
	if len(own) > 0 {
		command = store.AppendCreateOwnDurable(nil, create, start, own)
	}
	r, err = p.messaging.budgets.propose(ctx, t, claimant{name: name, matcher: w.parsed}, command)
	if r.Code == store.MatcherMismatch {
		err = nil // another subscriber was faster, and the caller compares
	}
	return r, err
}

// attach registers the subscriber with dispatch, and returns the durable's lineage at
// that moment. For a standard durable it replicates the attachment first, so that the
// newest subscriber wins on every leader.
func (p *subscribeStream) attach(ctx context.Context, d durableInfo, credit dispatch.Credit) (lineage uint64, err error) {
	t := p.target
	var attachErr error
	var now uint64 // the lineage
	attach := func(svc *service.Core) {
		if now = p.lineage(svc, d.id); p.waitedIn != 0 && p.waitedIn != now {
			attachErr = cluster.ErrNotLeader // the client must learn the new lineage on another stream
			return
		}
		if p.resume(svc, now); p.sub.Resumes {
			credit = dispatch.Credit{} // no delivery overtakes the settlements that the client sends first
		}
		if p.idle {
			credit.Messages = 0
		}
		if attachErr = svc.Attach(p.sub, credit); attachErr == nil && p.sub.Group != "" {
			p.token = svc.Roster(store.RosterName{Name: p.sub.Group}).Token
		}
		if attachErr == nil && p.waitedIn != 0 {
			p.out.Put(delivered{opened: &perdurepb.SubscribeOpened{Token: p.token}})
		}
	}
	if d.kind == durable.KindStandard {
		defer t.Service.Group.Go(func(cluster.Now) { t.Service.Core.Unclaim(p.sub) })
		if p.sub.Attach, err = p.replicateAttachment(ctx, d); err != nil {
			return 0, err
		}
		if err := p.refuseLocal(ctx); err != nil {
			return 0, err
		}
	}
	if err := t.Do(ctx, attach); err != nil {
		return 0, err
	}
	return now, attachErr
}

// replicateAttachment claims a standard durable, and returns the number of the subscriber's attachment.
func (p *subscribeStream) replicateAttachment(ctx context.Context, d durableInfo) (uint64, error) {
	t := p.target
	if p.inTurn {
		return takeTurn(ctx, t, p.sub)
	}
	claimed := false
	if err := t.Do(ctx, func(svc *service.Core) { claimed = svc.Claim(p.sub) }); err != nil {
		return 0, err
	}
	if !claimed {
		return 0, fault.Newf(perdurepb.Reason_REASON_ALREADY_SUBSCRIBED, "this client already subscribes to durable %s, and a standard durable has only one subscriber; close the other subscription", d.name)
	}
	r, err := t.Propose(ctx, store.AppendAttach(nil, d.id, p.sub.Process, p.sub.ID))
	return r.Attach, err
}

// lineage returns the lineage of a durable, in a turn of the group. The first call also notes the lasting
// one, so that the client gets both of the same moment.
func (p *subscribeStream) lineage(svc *service.Core, durable uint64) uint64 {
	if d, ok := svc.Durable(durable); ok && p.lasting == 0 {
		p.lasting = svc.LastingLineage(p.target.Place(), d)
	}
	return p.target.Lineage(svc, durable)
}
