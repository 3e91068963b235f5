package catalog

import (
	"fmt"
	"maps"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

const (
	maxPasswords = realm.MaxUsers
	maxHash      = 1024 // bytes
)

// PutUser gives a user a password, or another one. Users with passwords are state of the
// realm beside its definition, which says what they may do.
type PutUser struct {
	Name string
	Hash string // argon2id in the PHC string format
	// KeepOld is for how many nanoseconds the present password stays valid. It needs [LevelPasswords].
	KeepOld int64
}

// OldPassword is the password that a user had before a PutUser with KeepOld.
type OldPassword struct {
	Hash  string
	Until int64 // when it ends, in Unix nanoseconds
}

// RemoveUser removes the password of a user.
type RemoveUser struct{ Name string }

// Encode returns the command for the log.
func (c PutUser) Encode() []byte {
	user := &statepb.CatalogUser{Name: c.Name, Hash: c.Hash, KeepOld: c.KeepOld}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_PutUser{PutUser: user}})
}

// Encode returns the command for the log.
func (c RemoveUser) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_RemoveUser{RemoveUser: &statepb.CatalogRemoveUser{Name: c.Name}}})
}

func userKey(name string) string { return "u" + name }

// unfitUser returns why no realm takes a user, or "".
func unfitUser(c *statepb.CatalogUser) string {
	if err := realm.ValidName(c.GetName()); err != nil {
		return fmt.Sprintf("user %q: %v", c.GetName(), err)
	}
	if len(c.GetHash()) > maxHash || c.GetHash() == "" {
		return fmt.Sprintf("user %q: the hash of the password has %d bytes; use 1 to %d", c.GetName(), len(c.GetHash()), maxHash)
	}
	return ""
}

func (m *Machine) putUser(c *statepb.CatalogUser, stamp int64) Result {
	if why := unfitUser(c); why != "" {
		return m.result(Refused, why)
	}
	if c.GetKeepOld() != 0 {
		return m.rotatePassword(c, stamp)
	}
	if m.users[c.GetName()] == "" && len(m.users) >= maxPasswords {
		return m.result(Refused, fmt.Sprintf("there are %d users with passwords, and no more are possible; remove some", len(m.users)))
	}
	return m.storeUser(c.GetName(), c.GetHash(), OldPassword{})
}

// rotatePassword is putUser for a command that keeps the present password. A user has at most two passwords.
func (m *Machine) rotatePassword(c *statepb.CatalogUser, stamp int64) Result {
	name, present := c.GetName(), m.users[c.GetName()]
	switch {
	case m.level() < LevelPasswords:
		return m.result(Refused, fmt.Sprintf("a second password needs level %d, and the realm has level %d", LevelPasswords, m.level()))
	case present == c.GetHash(): // the caller has repeated the command
		return m.result(OK, "")
	case present == "":
		return m.result(Refused, fmt.Sprintf("there is no user %q with a password", name))
	case m.oldPasswords[name].Until > stamp:
		return m.result(Refused, fmt.Sprintf("the previous password of user %q is still valid, and programs may use it; "+
			"wait until the time that perdure user ls shows, or end both passwords with a change that keeps none", name))
	}
	return m.storeUser(name, c.GetHash(), OldPassword{Hash: present, Until: stamp + c.GetKeepOld()})
}

func (m *Machine) storeUser(name, hash string, old OldPassword) Result {
	m.users, m.oldPasswords = replaced(m.users, name, hash), replaced(m.oldPasswords, name, old)
	m.put(userKey(name), &statepb.CatalogUser{Name: name, Hash: hash, OldHash: old.Hash, OldUntil: old.Until})
	m.extend()
	return m.result(OK, "")
}

func (m *Machine) removeUser(c *statepb.CatalogRemoveUser) Result {
	if m.users[c.GetName()] == "" {
		return m.result(Refused, fmt.Sprintf("there is no user %q with a password", c.GetName()))
	}
	m.users, m.oldPasswords = replaced(m.users, c.GetName(), ""), replaced(m.oldPasswords, c.GetName(), OldPassword{})
	m.remove(userKey(c.GetName()))
	m.extend()
	return m.result(OK, "")
}

// removePasswords removes those of the users that the present definition has lost. Otherwise they would open a later user of the same name.
func (m *Machine) removePasswords(before *realm.Realm) {
	if m.level() < LevelPasswords {
		return
	}
	for _, name := range realm.RemovedUsers(before, m.current) {
		if m.users[name] != "" {
			m.removeUser(&statepb.CatalogRemoveUser{Name: name})
		}
	}
}

// replaced returns a table with another value for a name, or without the name for the zero value. It changes no table, because views share them.
func replaced[V comparable](table map[string]V, name string, value V) map[string]V {
	if table[name] == value {
		return table
	}
	next := make(map[string]V, len(table)+1)
	maps.Copy(next, table)
	next[name] = value
	if value == *new(V) {
		delete(next, name)
	}
	return next
}

// UserNames returns the users with passwords, in ascending order.
func (v *View) UserNames() []string { return slices.Sorted(maps.Keys(v.Users)) }
