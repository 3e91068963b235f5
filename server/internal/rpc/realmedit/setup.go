package realmedit

import (
	"context"
	"slices"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// SetUp gives a new realm its first definition and users, after the checks of every definition. applied is false if the realm had a definition.
func (ed *Editor) SetUp(ctx context.Context, first catalog.SetUp) (applied bool, _ error) {
	v := *ed.Realm.View()
	if v.Realm != nil {
		return false, nil
	}
	v.Users = first.Hashes // they come with the definition, so it does not lock them out
	planned, next := v.Judge(first.Realm)
	if planned.Code != catalog.OK {
		return false, realmnode.Fault(planned)
	}
	found, f := ed.checkDefinition(ctx, &v, first.File, next)
	if f != nil {
		return false, f
	}
	r, err := ed.Realm.Submit(ctx, first.Encode(), true)
	if err != nil || r.Code == catalog.Conflict {
		return false, err
	}
	if r.Code != catalog.OK {
		return false, realmnode.Fault(r)
	}
	ed.Process.Logger.Info("realm definition applied", "revision", r.Revision, "changes", len(r.Changes))
	ed.Process.Events.Add(eventlog.RealmApplied, "", "revision %v has %s", usertext.Revision(r.Revision), usertext.Count(len(r.Changes), "change"))
	for _, p := range slices.Concat(r.Problems, found.warnings) {
		ed.Process.Logger.Warn("the first definition has a warning", "path", p.Path, "why", p.Message)
	}
	return true, nil
}

// vacatesSetup reports whether a restore removes the first definition of a setup. It has suspended the clusters itself, and found them unused.
func vacatesSetup(v *catalog.View, file string) bool {
	newest, _ := v.At(0)
	return file == firstrealm.Vacated && firstrealm.OnlySetUp(v.Revision, newest.File)
}
