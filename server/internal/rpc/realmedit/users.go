package realmedit

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// PutUser implements perdurepb.AdminServer. It answers when all servers that run know the password.
func (ed *Editor) PutUser(ctx context.Context, m *perdurepb.PutUserRequest) (*perdurepb.PutUserResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	v := ed.Realm.View()
	if f := ed.refusesUser(ctx, v, m); f != nil {
		return nil, f
	}
	name, hash := m.GetName(), m.GetHash()
	if f := ed.Realm.RefusesLevel(ctx, cluster.MinimumLevel, "a password"); f != nil {
		return nil, f
	}
	keepOld := time.Duration(m.GetKeepOldMs()) * time.Millisecond
	if keepOld > 0 {
		if f := ed.Realm.RefusesLevel(ctx, uint32(catalog.LevelPasswords), "a second password"); f != nil {
			return nil, f
		}
	}
	done := func(v *catalog.View) bool { return v.Users[name] == hash }
	if f := ed.changeUsers(ctx, catalog.PutUser{Name: name, Hash: hash, KeepOld: int64(keepOld)}.Encode(), done); f != nil {
		return nil, f
	}
	ed.Process.Logger.Info("an operator set the password of a user", "user", name, "keep_old", keepOld)
	if replaces := v.Users[name] != "" && !m.GetCreate(); replaces {
		if why := ed.unsaved(ctx, done); why != "" {
			return nil, fault.SiteRefused("user %q has the new password, but %s", name, why)
		}
	}
	return &perdurepb.PutUserResponse{Defined: slices.Contains(definedUsers(v), name)}, nil
}

// mostKeepOld bounds how long a user has two passwords.
const mostKeepOld = 30 * 24 * time.Hour

// refusesUser returns why a user cannot get a password, or nil.
func (ed *Editor) refusesUser(ctx context.Context, v *catalog.View, m *perdurepb.PutUserRequest) *fault.Fault {
	refuse := func(format string, args ...any) *fault.Fault {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed: "+format, args...)
	}
	name, had := m.GetName(), v.Users[m.GetName()]
	if err := realm.ValidName(name); err != nil {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "user: %v", err)
	}
	if strings.Contains(name, ":") {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "user %q: a user with a password cannot have a colon in its name, because clients send a colon between the two", name)
	}
	if err := passwords.CheckHash(m.GetHash()); err != nil {
		return refuse("the hash of the password cannot be used: %v", err)
	}
	switch {
	case !guard.CallerOf(ctx).Private:
		return refuse("the hash of a password is only accepted over TLS, or from a client on the same machine; "+inContainer, "user passwd NAME")
	case m.GetCreate() && had != "" && had != m.GetHash(): // it is equal if the client repeats the call
		return refuse("user %q has a password already; perdure user passwd changes it", name)
	case m.GetKeepOldMs() > uint64(mostKeepOld.Milliseconds()):
		return refuse("an old password can stay valid for at most 30 days; choose a shorter time")
	case m.GetChange() && had == "":
		return refuse("user %q has no password yet%s; perdure user create gives it one", name, fault.Suggest(name, v.UserNames()))
	}
	return nil
}

// RemoveUser implements perdurepb.AdminServer. It answers when all servers that run know it.
func (ed *Editor) RemoveUser(ctx context.Context, m *perdurepb.RemoveUserRequest) (*perdurepb.RemoveUserResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	v, name := ed.Realm.View(), m.GetName()
	if v.Users[name] == "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "there is no user %q with a password%s", name, fault.Suggest(name, v.UserNames()))
	}
	left := maps.Clone(v.Users)
	delete(left, name)
	if v.Realm != nil && ed.canLogIn(v.Realm.Security, v.Users) && !ed.canLogIn(v.Realm.Security, left) {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed: user %q is the last one who can log in and change the realm; give a password to another one first", name)
	}
	done := func(v *catalog.View) bool { return v.Users[name] == "" }
	if f := ed.changeUsers(ctx, catalog.RemoveUser{Name: name}.Encode(), done); f != nil {
		return nil, f
	}
	ed.Process.Logger.Info("an operator removed the password of a user", "user", name)
	if why := ed.unsaved(ctx, done); why != "" {
		return nil, fault.SiteRefused("the password of user %q is removed, but %s", name, why)
	}
	return &perdurepb.RemoveUserResponse{}, nil
}

// ListUsers implements perdurepb.AdminServer.
func (ed *Editor) ListUsers(context.Context, *perdurepb.ListUsersRequest) (*perdurepb.ListUsersResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	v := ed.Realm.View()
	defined := definedUsers(v)
	names := slices.Concat(v.UserNames(), defined)
	slices.Sort(names)
	r := &perdurepb.ListUsersResponse{Secured: ed.Guard.Secured()}
	for _, name := range slices.Compact(names) {
		u := &perdurepb.User{Name: name, Password: v.Users[name] != "", Defined: slices.Contains(defined, name)}
		if until := v.OldPasswords[name].Until; until > time.Now().UnixNano() {
			u.OldUntil = until
		}
		r.Users = append(r.Users, u)
	}
	return r, nil
}

// ExportUsers implements perdurepb.AdminServer.
func (ed *Editor) ExportUsers(ctx context.Context, _ *perdurepb.ExportUsersRequest) (*perdurepb.ExportUsersResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	if len(ed.Realm.View().Users) > 0 && !ed.Guard.Secured() { // the realm may have got its permissions without this server
		if err := ed.Realm.Confirm(ctx); err != nil {
			return nil, err
		}
	}
	v, r := ed.Realm.View(), &perdurepb.ExportUsersResponse{}
	if err := guard.StillMay(ctx); err != nil {
		return nil, err
	}
	for _, name := range v.UserNames() {
		r.Users = append(r.Users, &perdurepb.UserHash{Name: name, Hash: v.Users[name]})
	}
	if len(r.Users) > 0 && !guard.CallerOf(ctx).Private {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
			"the hashes of passwords are only sent over TLS, or to a client on the same machine; "+inContainer, "backup /var/lib/perdure/backup")
	}
	return r, nil
}

func definedUsers(v *catalog.View) (names []string) {
	if v.Realm == nil || v.Realm.Security == nil {
		return nil
	}
	for _, u := range v.Realm.Security.Users {
		names = append(names, u.Name)
	}
	return names
}

// lostPasswords returns the users whose passwords a definition removes.
func lostPasswords(v *catalog.View, next *realm.Realm) []string {
	if v.Level < catalog.LevelPasswords {
		return nil
	}
	return slices.DeleteFunc(realm.RemovedUsers(v.Realm, next), func(name string) bool { return v.Users[name] == "" })
}

// notePasswords adds to the changes of a plan which users lose a password.
func notePasswords(v *catalog.View, next *realm.Realm, changes []realm.Change) {
	paths := map[string]bool{}
	for _, name := range lostPasswords(v, next) {
		paths[realm.UserPath(name)] = true
	}
	for i, c := range changes {
		if paths[c.Path] {
			changes[i].Detail = realm.WithPassword
		}
	}
}

// keepPasswords returns a fault if a definition removes a password. An older file may just lack the user, and nothing could bring its password back.
func keepPasswords(v *catalog.View, file string, next *realm.Realm) *fault.Fault {
	names := lostPasswords(v, next)
	if len(names) == 0 || restores(file) {
		return nil
	}
	lost := fmt.Sprintf("the user %q with its password", names[0])
	if len(names) > 1 {
		lost = fmt.Sprintf("%d users with their passwords, such as %q", len(names), names[0])
	}
	return fault.Newf(perdurepb.Reason_REASON_WOULD_DELETE, "%s would remove %s, so nothing was applied; "+
		"add what is missing to the section security, or allow the deletion", cmp.Or(file, "the definition"), lost)
}

// changeUsers carries out a command, and waits until the servers that run know its result.
func (ed *Editor) changeUsers(ctx context.Context, command []byte, done func(*catalog.View) bool) *fault.Fault {
	r, err := ed.Realm.Submit(ctx, command, true)
	f := realmnode.ChangeFault(ctx, r, err, "it is not known whether the user was changed")
	if f != nil && (err != nil || !done(ed.Realm.View())) { // an earlier attempt may have succeeded
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
	defer cancel()
	if changes, ok := ed.awaitView(ctx, done); ok { // a server that is not told learns it soon
		usersCall.Tell(ctx, ed.Peers, changes)
	}
	return nil
}

// usersTimeout bounds the wait until other servers know a user.
const usersTimeout = 2 * time.Second

// awaitView waits until the view of this server fulfils a condition. It returns the number of changes
// in that view.
func (ed *Editor) awaitView(ctx context.Context, done func(*catalog.View) bool) (changes uint64, ok bool) {
	for {
		v, changed := ed.Realm.Watch()
		if v != nil && done(v) {
			return v.Changes, true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, false
		}
	}
}

// onUsers answers another server when this one knows the users as of a number of changes.
func (ed *Editor) onUsers(ctx context.Context, changes uint64) (peers.None, error) {
	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
	defer cancel()
	ed.awaitView(ctx, func(v *catalog.View) bool { return v.Changes >= changes })
	return peers.None{}, nil
}

// canLogIn reports whether someone can log in and change the realm.
func (ed *Editor) canLogIn(rights *realm.Security, users map[string]string) bool {
	if rights == nil || ed.ClientCertificates || len(rights.Issuers) > 0 {
		return true // an operator can issue a certificate or token for every user
	}
	for name := range users {
		if rights.Allows(realm.Subject{Name: name}, realm.MayWriteRealm, realm.Object{}) {
			return true
		}
	}
	return false
}

// asWarnings is for a plan: the users can get their passwords before the definition is applied.
func asWarnings(problems []realm.Problem) []realm.Problem {
	for i := range problems {
		problems[i].Warning = true
	}
	return problems
}

// lockedOutCaller returns the user of a call if a definition takes away its permission to change the realm. Otherwise it returns "".
func lockedOutCaller(ctx context.Context, v *catalog.View, next *realm.Realm) string {
	who := guard.CallerOf(ctx)
	mayWrite := func(r *realm.Realm) bool {
		return r == nil || r.Security.Allows(who.Subject, realm.MayWriteRealm, realm.Object{})
	}
	if who.Name == "" || mayWrite(next) || !mayWrite(v.Realm) {
		return ""
	}
	return who.Name
}

// lockedOut returns a problem if no one could log in and change the realm after a definition was
// applied, or if the client of the call could not.
func (ed *Editor) lockedOut(ctx context.Context, v *catalog.View, next *realm.Realm) []realm.Problem {
	if ed.canLogIn(next.Security, v.Users) {
		user := lockedOutCaller(ctx, v, next)
		if user == "" {
			return nil
		}
		text := fmt.Sprintf("you are user %q, and could not change the realm any more; grant that user write-realm, or let another user apply this", user)
		return []realm.Problem{{Path: "security", Message: text}}
	}
	name := "NAME"
	for _, u := range next.Security.Users {
		if next.Security.Allows(realm.Subject{Name: u.Name}, realm.MayWriteRealm, realm.Object{}) {
			name = u.Name
			break
		}
	}
	return []realm.Problem{{Path: "security", Message: "no one could log in and change the realm any more: no user with the permission write-realm has a password, " +
		"and there are neither client certificates (--tls-ca of the servers) nor issuers of tokens; run this first: perdure user create " + name}}
}

// unadministered returns the clusters of a definition on which it does not give administer to the client of a call.
func unadministered(ctx context.Context, next *realm.Realm) (names []string) {
	if next == nil || next.Security == nil {
		return nil
	}
	who := guard.CallerOf(ctx).Subject
	for _, c := range next.Clusters {
		if name := c.Defined(); !slices.Contains(names, name) && !next.Security.Allows(who, realm.MayAdminister, realm.Object{Cluster: name}) {
			names = append(names, name)
		}
	}
	return names
}

// inContainer ends a refusal. Through a published port, a server in a container sees even its host as another machine.
const inContainer = "for a server in a container, run the command there, as in: docker exec -it CONTAINER perdure %s --user USER"
