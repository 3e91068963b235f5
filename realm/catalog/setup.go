package catalog

import (
	"fmt"
	"maps"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// SetUp gives a new realm its first definition and passwords, all or nothing. It has no effect on a realm with a definition.
// So any server may propose it at any time: a late one cannot bring back a password that an operator has changed.
type SetUp struct {
	File     string
	Document []byte // with Realm, the results of [realm.Read]
	Realm    *realm.Realm
	Hashes   map[string]string // of the passwords, by user
	// Importing says that virtual hosts still need their content, which is in the logs of their clusters.
	Importing bool
}

// EndSetUp records that the virtual hosts have their content. Repeating it is harmless.
type EndSetUp struct{}

// Encode returns the command for the log.
func (c SetUp) Encode() []byte {
	first := &statepb.CatalogSetUp{
		Apply: &statepb.CatalogApply{Document: c.Document, File: c.File, Definition: definitionPage(c.Realm.Split())}, Importing: c.Importing,
	}
	for _, name := range slices.Sorted(maps.Keys(c.Hashes)) {
		first.Users = append(first.Users, &statepb.CatalogUser{Name: name, Hash: c.Hashes[name]})
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_SetUp{SetUp: first}})
}

// Encode returns the command for the log.
func (EndSetUp) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_EndSetUp{EndSetUp: &statepb.CatalogEndSetUp{}}})
}

// IsSetUp reports whether the realm has a definition, and waits for no import. v may be nil.
func (v *View) IsSetUp() bool { return v != nil && v.Realm != nil && !v.Importing }

func (m *Machine) setUp(c *statepb.CatalogSetUp, stamp int64) Result {
	switch {
	case m.current != nil:
		return m.result(Conflict, "the realm has a definition already")
	case m.level() < LevelSetUp:
		return m.result(Refused, fmt.Sprintf("a setup needs level %d, and the realm has level %d", LevelSetUp, m.level()))
	case len(c.GetUsers()) > maxPasswords:
		return m.result(Refused, fmt.Sprintf("a realm may have %d users with passwords; remove some", maxPasswords))
	}
	for _, u := range c.GetUsers() {
		if why := unfitUser(u); why != "" {
			return m.result(Refused, why)
		}
	}
	r := m.define(c.GetApply(), stamp, true)
	if r.Code != OK {
		return r
	}
	// Anyone may have set a password at a server without the settings. It must not gain the permissions of the definition.
	for _, name := range slices.Sorted(maps.Keys(m.users)) {
		m.removeUser(&statepb.CatalogRemoveUser{Name: name})
	}
	for _, u := range c.GetUsers() {
		m.putUser(u, stamp) // it has passed all checks above
	}
	m.extended.Importing = c.GetImporting()
	m.extend()
	return r
}

func (m *Machine) endSetUp() Result {
	if m.extended.GetImporting() {
		m.extended.Importing = false
		m.extend()
	}
	return m.result(OK, "")
}
