package realmedit

import (
	"context"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// PlanRealm implements perdurepb.AdminServer.
func (ed *Editor) PlanRealm(ctx context.Context, m *perdurepb.PlanRealmRequest) (*perdurepb.PlanRealmResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	v := ed.Realm.View()
	r, next := v.Foresee(m.GetFile(), m.GetDocument())
	var adopted []realm.Deletion
	if r.Code == catalog.OK {
		r, adopted = ed.plan(ctx, v, m.GetFile(), r, next)
	}
	if r.Code != catalog.OK {
		return nil, realmnode.Fault(r)
	}
	if f := ed.refusesLevel(ctx, next); f != nil {
		return nil, f
	}
	plan := &perdurepb.PlanRealmResponse{
		Revision: r.Revision, Changes: ed.addHeldMessages(ctx, v, next, adopted, changesProto(r.Changes)),
		Warnings: translate.Problems(append(r.Problems, unsecuring(m.GetFile(), r.Changes)...)), Unadministered: unadministered(ctx, next),
	}
	if ed.canLogIn(next.Security, v.Users) {
		plan.LockedOut = lockedOutCaller(ctx, v, next)
	}
	return plan, nil
}

// plan completes r, which the realm's state machine would answer to a definition. It asks the
// clusters which durables subscribers created, and checks that the servers exist. It also returns what adoptions delete.
func (ed *Editor) plan(ctx context.Context, v *catalog.View, file string, r catalog.Result, next *realm.Realm) (_ catalog.Result, adopted []realm.Deletion) {
	made, silent := ed.dynamicDurables(ctx, v, next)
	tooCostly, costly := realm.CheckMatching(v.Realm, next, ed.matchingCosts(ctx, v))
	problems := slices.Concat(realm.CheckMade(next, made), tooCostly, ed.beginsAway(ctx, v, next), leftGrants(v, file, next))
	if len(problems) > 0 {
		return catalog.Result{Code: catalog.Invalid, Revision: v.Revision, Problems: problems, Detail: "the change is not possible; see the problems"}, nil
	}
	r.Changes, adopted = realm.Adoptions(r.Changes, next, made)
	notePasswords(v, next, r.Changes)
	r.Problems = slices.Concat(r.Problems, realm.CheckServers(next, v.Registered), realm.CheckDurability(v.Realm, next), realm.CheckReach(next),
		realm.CheckLinkReach(next), realm.CheckRerouting(v.Realm, next), undoes(v, next), unheard(silent), refusesNow(v, next),
		ed.movesLater(ctx, v, next), asWarnings(ed.lockedOut(ctx, v, next)), costly)
	return r, adopted
}

// moves reports whether a service of both definitions gets another server.
func moves(old, next *realm.Realm) bool {
	clusters := clustersOf(old)
	for _, c := range next.Clusters {
		before := clusters[c.Name]
		if before == nil {
			continue
		}
		for _, s := range c.Services {
			if slices.ContainsFunc(before.Services, func(o realm.Service) bool { return o.Name == s.Name && o.Server != s.Server }) {
				return true
			}
		}
	}
	return false
}

// undoes returns a warning if a command wrote the newest revision and next moves services
// again. Then next probably comes from an older file.
func undoes(v *catalog.View, next *realm.Realm) []realm.Problem {
	rev, ok := v.At(0)
	if !ok || !strings.HasPrefix(rev.File, "perdure server ") || !moves(v.Realm, next) {
		return nil
	}
	return []realm.Problem{{Path: "clusters", Warning: true, Message: fmt.Sprintf("revision %v was written by %q, "+
		"and this definition moves services again; if it is older, begin with the output of perdure realm get",
		usertext.Revision(rev.Number), rev.File)}}
}

// refusesNow returns a warning if the definition changes something that is read-only.
func refusesNow(v *catalog.View, next *realm.Realm) []realm.Problem {
	closed := v.Closed(next)
	if closed == nil {
		return nil
	}
	return []realm.Problem{{Path: "document", Warning: true, Message: "it cannot be applied now: " + closed.Why}}
}

// unheard returns a warning for each cluster that did not report which durables
// subscribers created.
func unheard(clusters []string) (warnings []realm.Problem) {
	for _, name := range clusters {
		warnings = append(warnings, realm.Problem{Path: "clusters[" + name + "]", Warning: true, Message: "its leader does not answer, " +
			"so it is not known whether subscribers made durables under the new names; perdure status says later if the definition cannot adopt one"})
	}
	return warnings
}

// findings are what checkDefinition has learnt about a definition.
type findings struct {
	made     []realm.Made // the durables that it is to adopt
	warnings []realm.Problem
}

// checkDefinition returns why a definition must not be applied although the realm's state
// machine would accept it, or nil if it may be applied. It is called once, before the
// realm changes.
func (ed *Editor) checkDefinition(ctx context.Context, v *catalog.View, file string, next *realm.Realm) (findings, *fault.Fault) {
	if f := ed.refusesResize(ctx, v, next); f != nil {
		return findings{}, f
	}
	if f := ed.losesSuspended(ctx, v, next); f != nil && !vacatesSetup(v, file) {
		return findings{}, f
	}
	if f := ed.refusesMoves(ctx, v, next); f != nil {
		f.Text = "nothing was changed: " + f.Text
		return findings{}, f
	}
	made, silent := ed.dynamicDurables(ctx, v, next)
	tooCostly, costly := realm.CheckMatching(v.Realm, next, nil)
	problems := slices.Concat(ed.lockedOut(ctx, v, next), realm.CheckMade(next, made), tooCostly, ed.beginsAway(ctx, v, next),
		leftGrants(v, file, next))
	if len(problems) > 0 {
		return findings{}, realmnode.Fault(catalog.Result{Code: catalog.Invalid, Problems: problems})
	}
	warnings := slices.Concat(realm.CheckReach(next), realm.CheckLinkReach(next), realm.CheckRerouting(v.Realm, next), unheard(silent), costly)
	if ed.Realm.AwaitsData(v) != "" && !restores(file) {
		warnings = append(warnings, realm.Problem{Path: "realm", Warning: true,
			Message: "this definition ends the wait for a restore: programs get an empty realm without the old users, and a restore then refuses it"})
	}
	return findings{made, warnings}, nil
}

// restores reports whether a file is a step of a restore, which replaces what the servers have set up.
func restores(file string) bool { return file == firstrealm.Vacated || file == firstrealm.Restored }

// leftGrants returns the grants that would outlive a virtual host, or that have done so.
func leftGrants(v *catalog.View, file string, next *realm.Realm) []realm.Problem {
	if restores(file) || plansRestore(v, next) {
		return nil
	}
	return realm.CheckGrants(v.Realm, next)
}

// plansRestore reports whether next removes all of a setup, or follows that step. A restore plans both under the name of its own file.
func plansRestore(v *catalog.View, next *realm.Realm) bool {
	if len(v.History) == 0 {
		return false
	}
	newest := v.History[len(v.History)-1].File
	if firstrealm.OnlySetUp(v.Revision, newest) {
		return len(next.Clusters) == 0
	}
	return firstrealm.IsVacated(v.Revision, newest)
}

// refusesLevel returns an error if the realm does not have the level that a definition needs.
func (ed *Editor) refusesLevel(ctx context.Context, next *realm.Realm) *fault.Fault {
	level, what := catalog.LevelOf(next)
	if level < catalog.LevelSafe && next.HasBuiltinLetters() {
		level, what = catalog.LevelSafe, "a built-in store for dead letters"
	}
	return ed.Realm.RefusesLevel(ctx, uint32(level), what)
}
