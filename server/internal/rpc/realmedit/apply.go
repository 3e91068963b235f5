package realmedit

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// ApplyRealm implements perdurepb.AdminServer. It returns when every cluster of
// the new definition has applied it, unless no_wait is set.
func (ed *Editor) ApplyRealm(ctx context.Context, m *perdurepb.ApplyRealmRequest) (*perdurepb.ApplyRealmResponse, error) {
	return ed.applyExamined(ctx, m, false)
}

// ApplyRealmKeeping implements perdurepb.AdminServer.
func (ed *Editor) ApplyRealmKeeping(ctx context.Context, m *perdurepb.ApplyRealmRequest) (*perdurepb.ApplyRealmResponse, error) {
	return ed.applyExamined(ctx, m, true)
}

// applyExamined applies a definition on condition that the realm still has the revision against which
// this server has checked it. So an old view lets nothing through. With keep, it deletes no messages.
func (ed *Editor) applyExamined(ctx context.Context, m *perdurepb.ApplyRealmRequest, keep bool) (*perdurepb.ApplyRealmResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	c := readCandidate(ed.Realm.View(), m.GetFile(), m.GetDocument())
	for {
		doubt := ed.Realm.Confirm(ctx)
		v, changed := ed.Realm.Watch()
		examined := proto.CloneOf(m)
		if !m.GetCheck() {
			examined.Check, examined.ExpectedRevision = true, v.Revision
		}
		if doubt != nil && examined.GetExpectedRevision() > v.Revision {
			return nil, doubt
		}
		r, err := ed.apply(ctx, examined, c, keep)
		f, failed := errors.AsType[*fault.Fault](err)
		overtaken := failed && f.Reason == perdurepb.Reason_REASON_REVISION_CONFLICT && !m.GetCheck()
		if !overtaken && f != errReopened {
			return r, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-changed: // this server has not seen the newest revision yet
		case <-time.After(realmnode.Retry):
		}
	}
}

// errReopened means that the realm has refused a definition, because the stores that were closed for it may be open again.
var errReopened = fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT,
	"the realm has changed since the messages were counted, so nothing was applied; apply again")

// apply applies c if the realm has the revision that m expects. It ignores the document of m.
func (ed *Editor) apply(ctx context.Context, m *perdurepb.ApplyRealmRequest, c candidate, keep bool) (*perdurepb.ApplyRealmResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	v, f := ed.viewSince(ctx, m.GetExpectedRevision())
	if f != nil {
		return nil, f
	}
	if err := guard.StillMay(ctx); err != nil { // under the revision that the definition replaces
		return nil, err
	}
	c = c.replacing(v)
	if f := c.invalid(); f != nil {
		return nil, f
	}
	if v.Revision > m.GetExpectedRevision() {
		// The checks below would judge another change than the client means. The newest document may be
		// applied again, because its answer may have been lost.
		if newest, _ := v.At(0); !bytes.Equal(newest.Document, c.document) {
			return nil, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "the realm is at revision %v, not %v; look at what changed and apply again",
				usertext.Revision(v.Revision), usertext.Revision(m.GetExpectedRevision()))
		}
	}
	if f := wouldOpen(v, m, c.read); f != nil {
		return nil, f
	}
	var found findings
	var closed, applied bool // stores for the definition; the definition
	defer func() {
		if closed && !applied {
			ed.abandon(ctx, v)
		}
	}()
	planned, next := v.Judge(c.read)
	moves := realm.ChangesClusters(v.Realm, next)
	if planned.Code != catalog.OK {
		return nil, realmnode.Fault(planned)
	}
	if f := ed.refusesLevel(ctx, next); f != nil {
		return nil, f
	}
	if found, f = ed.checkDefinition(ctx, v, m.GetFile(), next); f != nil {
		return nil, f
	}
	if keep && v.Revision == m.GetExpectedRevision() { // otherwise the realm has the definition already
		if f := keepPasswords(v, m.GetFile(), next); f != nil {
			return nil, f
		}
		if closed, f = ed.keepMessages(ctx, v, m.GetFile(), planned.Changes, next, found.made); f != nil {
			return nil, f
		}
	}
	command := catalog.Apply{
		Document: c.document, File: m.GetFile(), Expected: m.GetExpectedRevision(), Check: m.GetCheck(), Moves: moves,
	}
	if closed {
		command.ClosedAt = v.Changes
	}
	r, err := ed.Realm.SubmitAs(ctx, m, command.EncodeRead(c.read), false)
	if r.Code == catalog.Conflict && r.Revision == m.GetExpectedRevision() {
		return nil, errReopened
	}
	if f := realmnode.ChangeFault(ctx, r, err, "the realm was not changed, or it is not known whether it was"); f != nil {
		return nil, f
	}
	applied = true
	return ed.finish(ctx, m, c, next, r, found)
}

// finish reports a definition that the realm has accepted with the result r, and waits for the clusters.
func (ed *Editor) finish(ctx context.Context, m *perdurepb.ApplyRealmRequest, c candidate, next *realm.Realm, r catalog.Result,
	found findings) (*perdurepb.ApplyRealmResponse, error) {
	ed.Process.Logger.Info("realm definition applied", "revision", r.Revision, "changes", len(r.Changes))
	if len(r.Changes) > 0 {
		ed.Process.Events.Add(eventlog.RealmApplied, "", "revision %v has %s%s",
			usertext.Revision(r.Revision), usertext.Count(len(r.Changes), "change"), guard.By(ctx))
	}
	if open := unsecuring(m.GetFile(), r.Changes); open != nil {
		ed.Process.Events.Add(eventlog.RealmUnsecured, "", "revision %v removes all permissions: everyone who can connect may do everything%s",
			usertext.Revision(r.Revision), guard.By(ctx))
		found.warnings = append(found.warnings, open...)
	}
	// The state machine sees neither the text of the document nor the warnings that are only for its author.
	typed := slices.DeleteFunc(slices.Clone(c.read.Warnings()), func(p realm.Problem) bool {
		return slices.ContainsFunc(r.Problems, func(other realm.Problem) bool { return other.Message == p.Message })
	})
	r.Problems = slices.Concat(r.Problems, typed, found.warnings)
	var unfinished []string
	if !m.GetNoWait() {
		if why := ed.unsaved(ctx, func(v *catalog.View) bool { return v.Revision >= r.Revision }); why != "" {
			r.Problems = append(r.Problems, realm.Problem{File: m.GetFile(), Path: "sites", Message: why, Warning: true})
		}
		waits, behind, err := ed.awaitDeployed(ctx, r.Revision)
		if err != nil {
			return nil, err
		}
		r.Problems, unfinished = append(r.Problems, waits...), behind
	}
	changes, _ := realm.Adoptions(r.Changes, next, found.made)
	return &perdurepb.ApplyRealmResponse{
		Revision: r.Revision, Changes: changesProto(changes), Warnings: translate.Problems(r.Problems), Unfinished: unfinished,
	}, nil
}

// viewTimeout is how long a server waits to see a revision that the client knows.
const viewTimeout = 2 * time.Second

// viewSince returns a view that has a revision, or a later one. The checks of a definition need the
// revision that it replaces.
func (ed *Editor) viewSince(ctx context.Context, revision uint64) (*catalog.View, *fault.Fault) {
	v, changed := ed.Realm.Watch()
	for late := time.After(viewTimeout); v.Revision < revision; v, changed = ed.Realm.Watch() {
		select {
		case <-changed:
			continue
		case <-late:
		case <-ctx.Done():
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "the realm is at revision %v, not %v, as far as server %s knows; "+
			"look at what changed and apply again",
			usertext.Revision(v.Revision), usertext.Revision(revision), ed.Process.Name)
	}
	return v, nil
}

func changesProto(cs []realm.Change) []*perdurepb.Change {
	out := make([]*perdurepb.Change, len(cs))
	for i, c := range cs {
		out[i] = &perdurepb.Change{Path: c.Path, Action: string(c.Action), Detail: c.Detail, Destroys: c.Destroys}
	}
	return out
}
