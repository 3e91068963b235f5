package guard

import (
	"context"

	"github.com/perdure/perdure/server/access"
)

// accessState returns the users and permissions of the newest view.
func (gd *Guard) accessState() access.State {
	v := gd.Realm.View()
	if v == nil || v.Realm == nil {
		return access.State{}
	}
	return access.State{Users: v.Users, OldPasswords: v.OldPasswords, Security: v.Realm.Security}
}

// fetchKeys reads the keys of each issuer when the definition names it, until ctx ends.
func (gd *Guard) fetchKeys(ctx context.Context) {
	for {
		_, changed := gd.Realm.Watch()
		gd.Access.FetchKeys(ctx)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// Secured reports whether the realm definition has the section security.
func (gd *Guard) Secured() bool {
	v := gd.Realm.View()
	return v != nil && v.Realm != nil && v.Realm.Security != nil
}
