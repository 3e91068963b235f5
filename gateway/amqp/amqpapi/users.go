package amqpapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// users returns the users that the definition lists or that have a password, by name. A realm without security has none.
func (c *call) users() ([]admin.User, error) {
	if err := c.currentRealm(); err != nil {
		return nil, err
	}
	own, err := c.client()
	if err != nil {
		return nil, err
	}
	all, err := admin.New(own).Users(c.ctx)
	if err != nil || !all.Secured {
		return nil, err
	}
	return all.Users, c.hold(len(all.Users) * itemBytes)
}

// user returns the user of the path, or nil.
func (c *call) user() (*admin.User, error) {
	all, err := c.users()
	if at := slices.IndexFunc(all, func(u admin.User) bool { return u.Name == c.names["user"] }); at >= 0 {
		return &all[at], err
	}
	return nil, err
}

func listUsers(c *call) (any, error) {
	all, err := c.users()
	if err != nil {
		return nil, err
	}
	r := c.host.Definition()
	security := cmp.Or(r.Security, &realm.Security{})
	unused := strings.HasSuffix(c.route.pattern, "/without-permissions")
	all = slices.DeleteFunc(all, func(u admin.User) bool {
		return !c.wants("user", u.Name) || unused && slices.ContainsFunc(r.VirtualHosts, func(v realm.VirtualHost) bool {
			_, has := rabbit.PermissionOf(security, u.Name, v.Name)
			return has
		})
	})
	return list(c, "user", all, func(u admin.User) object {
		tags := rabbit.TagsOf(security, realm.Subject{Name: u.Name})
		return object{{"name", u.Name}, {"tags", tags}, {"has_password", u.Password}, {"limits", object{}}}
	})
}

// putUser sets the tags and the password of a user. As in RabbitMQ, a request without a password removes the old one.
func putUser(c *call) (any, error) {
	b := c.readBody(maxBody)
	b.require("tags")
	tags := b.tags()
	given, err := rabbit.ReadUser(c.names["user"], b.text("password"), b.text("password_hash"), b.text("hashing_algorithm"))
	switch {
	case b.err != nil:
		return nil, b.err
	case err != nil:
		return nil, invalidf("nothing was changed: %v", err)
	}
	return c.provision("user.set", given.Name, func() (any, error) {
		had, err := c.user()
		present, old := c.host.PasswordHashes(given.Name)
		unchanged := present != "" && given.Matches(present) // a new hash would end the connections of the user
		switch {
		case err != nil:
			return nil, err
		case given.HasPassword() && !c.who.Private:
			return nil, invalidf("nothing was changed: a new password is only accepted over TLS, or from the server's own machine")
		case had == nil && given.Name == "guest":
			return nil, invalidf("nothing was changed: RabbitMQ confines guest to its own machine, and Perdure cannot; choose another name")
		case had != nil && had.Password && !given.HasPassword() && given.Name == c.who.Name:
			return nil, refusef(http.StatusConflict, "nothing was changed: the request would remove your own password; give a password")
		case !unchanged && old != "" && given.Matches(old):
			return nil, refusef(http.StatusConflict, "nothing was changed: that is the old password of user %q, which is being rotated; send the new one", given.Name)
		}
		if err := c.edit(func(r *realm.Realm) error { return rabbit.PutUser(r.Security, given.Name, tags) }); err != nil {
			return nil, err
		}
		switch {
		case !given.HasPassword():
			err = c.removePassword(had)
		case !unchanged:
			err = httpjson.Doubtful(admin.New(c.own).ImportUser(c.ctx, admin.UserHash{Name: given.Name, Hash: given.Hash()}))
		}
		return putStatus(had != nil), err
	})
}

// removePassword takes a user that may be nil.
func (c *call) removePassword(u *admin.User) error {
	if u == nil || !u.Password {
		return nil
	}
	return httpjson.Doubtful(admin.New(c.own).RemoveUser(c.ctx, u.Name))
}

// deleteUser begins with the definition. The realm refuses one that locks out the caller, so an administrator always remains.
func deleteUser(c *call) (any, error) {
	return c.provision("user.delete", c.names["user"], func() (any, error) {
		u, err := c.user()
		switch {
		case err != nil:
			return nil, err
		case u == nil:
			return nil, errNotFound
		case u.Name == c.who.Name:
			return nil, refusef(http.StatusConflict, "nothing was changed: you are user %q; let another administrator delete it", u.Name)
		}
		err = c.edit(func(r *realm.Realm) error {
			rabbit.DeleteUser(r, u.Name)
			return nil
		}, client.AllowDelete())
		if err != nil {
			return nil, err
		}
		if u, err = c.user(); err != nil { // the password remains if the definition did not list the user, and below level 5
			return nil, undecided(err)
		}
		return http.StatusNoContent, c.removePassword(u)
	})
}

// permission is what a user may do in a virtual host.
type permission struct {
	user string
	realm.Grant
}

func listPermissions(c *call) (any, error) {
	if err := c.currentRealm(); err != nil {
		return nil, err
	}
	r := c.host.Definition()
	var all []permission
	for _, u := range cmp.Or(r.Security, &realm.Security{}).Users {
		if !c.wants("user", u.Name) {
			continue
		}
		before := len(all)
		for _, v := range r.VirtualHosts {
			if !c.wants("vhost", v.Name) {
				continue
			}
			if g, has := rabbit.PermissionOf(r.Security, u.Name, v.Name); has {
				all = append(all, permission{u.Name, g})
			}
		}
		if err := cmp.Or(c.ctx.Err(), c.hold((len(all)-before)*itemBytes)); err != nil {
			return nil, err
		}
	}
	single := ""
	if c.has("vhost") {
		single = "user"
	}
	return list(c, single, all, func(p permission) object {
		return object{{"user", p.user}, {"vhost", p.VHost}, {"configure", p.Configure}, {"write", p.Write}, {"read", p.Read}}
	})
}

func putPermission(c *call) (any, error) {
	b := c.readBody(maxBody)
	b.require("configure", "write", "read")
	name, g := c.names["user"], realm.Grant{VHost: c.vhost.Name, Configure: b.text("configure"), Write: b.text("write"), Read: b.text("read")}
	if b.err != nil {
		return nil, b.err
	}
	return c.provision("permission.set", endpointOf(c.vhost)+"/"+name, func() (any, error) {
		if err := realm.CheckPatterns(g); err != nil {
			return nil, invalidf("nothing was changed: %v", err)
		}
		existed := false
		err := c.edit(func(r *realm.Realm) error {
			u, err := c.user() // after the definition was read, so a deletion meanwhile makes the revision fail
			if u == nil {
				return cmp.Or(asRefusal(err), invalidf("nothing was changed: there is no user %q; create it first", name))
			}
			_, existed = rabbit.PermissionOf(r.Security, name, g.VHost)
			return rabbit.PutPermission(r, name, g)
		})
		return putStatus(existed), err
	})
}

// asRefusal gives an error the form in which an edit passes it on. err may be nil.
func asRefusal(err error) error {
	if err == nil {
		return nil
	}
	return describe(err)
}

func deletePermission(c *call) (any, error) {
	return c.provision("permission.delete", endpointOf(c.vhost)+"/"+c.names["user"], func() (any, error) {
		return http.StatusNoContent, c.edit(func(r *realm.Realm) error { return rabbit.DeletePermission(r, c.names["user"], c.vhost.Name) })
	})
}
