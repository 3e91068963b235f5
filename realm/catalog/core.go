package catalog

import (
	"fmt"
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// The core servers have the replicas of the realm group. When the realm is founded, they are
// those that the servers were started with. An operator may change them later. Then the
// group takes the new ones in while it runs. It may need the old ones until it has done so.

// ChangeCore makes other servers the core servers. The caller proposes it only if all of them
// know the command. Repeating it is harmless.
type ChangeCore struct {
	Revision uint64 // that begins: one more than View.CoreRevision
	Servers  []string
}

// Encode returns the command for the log.
func (c ChangeCore) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_ChangeCore{ChangeCore: &statepb.CatalogChangeCore{Revision: c.Revision, Servers: c.Servers}}})
}

// CoreChanged says that the realm group has exactly the core servers of a revision.
type CoreChanged struct{ Revision uint64 }

// Encode returns the command for the log.
func (c CoreChanged) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_CoreChanged{CoreChanged: &statepb.CatalogCoreChanged{Revision: c.Revision}}})
}

// MaxCore is the greatest number of core servers.
const MaxCore = 7

// CheckCoreNumber returns why a realm cannot have that many core servers, or "" if it can.
func CheckCoreNumber(n int) string {
	switch {
	case n == 0:
		return "a realm needs a core server"
	case n > MaxCore:
		return fmt.Sprintf("%d core servers are too many; use 1, 3, 5 or 7", n)
	case n%2 == 0:
		return fmt.Sprintf("%d core servers survive no more failures than %d, and more servers can fail; use 1, 3, 5 or 7", n, n-1)
	}
	return ""
}

func (m *Machine) changeCore(c *statepb.CatalogChangeCore) Result {
	names := slices.Sorted(slices.Values(c.GetServers()))
	if m.hasCore(names) {
		return m.result(OK, "") // the caller repeats the command, because the answer was lost
	}
	if c.GetRevision() != m.meta.GetCoreRevision()+1 {
		return m.result(Conflict, "another command has changed the core servers meanwhile; look at them and repeat the command")
	}
	if why := m.checkCore(names); why != "" {
		return m.result(Refused, why)
	}
	m.moveCore(names)
	return m.result(OK, "")
}

// hasCore reports whether exactly these are the core servers. names are sorted.
func (m *Machine) hasCore(names []string) bool {
	return slices.EqualFunc(m.meta.GetCore(), names, func(have *statepb.CatalogCore, name string) bool { return have.GetName() == name })
}

// moveCore begins the next revision of the core servers. names are sorted, and registered.
func (m *Machine) moveCore(names []string) {
	m.seatCore()
	known := slices.Concat(m.meta.GetCore(), m.meta.GetCoreLeaving())
	next := make([]*statepb.CatalogCore, 0, len(names))
	for _, name := range names {
		// A server that has not left yet keeps its seat.
		i := slices.IndexFunc(known, func(c *statepb.CatalogCore) bool { return c.GetName() == name })
		if i >= 0 {
			next = append(next, known[i])
			known = slices.Delete(known, i, i+1)
			continue
		}
		m.meta.LastSeat++
		next = append(next, &statepb.CatalogCore{Name: name, Peer: m.registered(name).GetPeer(), Seat: m.meta.GetLastSeat()})
	}
	m.meta.Core, m.meta.CoreLeaving = next, known
	m.meta.CoreRevision, m.meta.CoreChanging, m.meta.CoreFollows = m.meta.GetCoreRevision()+1, true, 0
	m.putCore()
}

// checkCore returns why these cannot be the core servers, or "" if they can.
func (m *Machine) checkCore(names []string) string {
	if len(m.meta.GetRealmId()) == 0 {
		return "the realm is not founded yet"
	}
	if why := CheckCoreNumber(len(names)); why != "" {
		return why
	}
	if len(slices.Compact(slices.Clone(names))) < len(names) {
		return "a server is named twice: " + strings.Join(names, ", ")
	}
	for _, name := range names {
		if m.registered(name) == nil {
			return fmt.Sprintf("no server %q is registered", name)
		}
	}
	if max(m.meta.GetLastSeat(), uint64(len(m.meta.GetCore())))+uint64(len(names)) > MaxReplica {
		return "the realm group has no replica ids left; restore a backup into a new realm"
	}
	return ""
}

func (m *Machine) coreChanged(c *statepb.CatalogCoreChanged) Result {
	if !m.meta.GetCoreChanging() || m.meta.GetCoreRevision() != c.GetRevision() {
		return m.result(OK, "") // a newer command changed the core servers again
	}
	m.meta.CoreChanging, m.meta.CoreLeaving = false, nil
	m.putCore()
	return m.result(OK, "")
}

// putCore writes the core servers, and marks the pages of the servers.
func (m *Machine) putCore() {
	m.putMeta()
	for _, s := range m.servers {
		if core := m.keepsRealm(s.GetName()); core != s.GetCore() {
			s.Core = core
			m.put(serverKey(s.GetId()), s)
		}
	}
}

// seatCore writes down the seats of the first core servers.
func (m *Machine) seatCore() {
	for i, c := range m.meta.GetCore() {
		c.Seat = seatOf(c, i)
	}
	m.meta.LastSeat = max(m.meta.GetLastSeat(), uint64(len(m.meta.GetCore())))
}

// seatOf returns the seat of the core server at position i.
func seatOf(c *statepb.CatalogCore, i int) uint64 {
	if seat := c.GetSeat(); seat != 0 {
		return seat
	}
	return uint64(i) + 1
}

// keepsRealm reports whether a server is a core server, or has not left them yet.
func (m *Machine) keepsRealm(name string) bool {
	return m.coreIndex(name) >= 0 || slices.ContainsFunc(m.meta.GetCoreLeaving(), func(c *statepb.CatalogCore) bool { return c.GetName() == name })
}

// registered returns the server of that name, or nil.
func (m *Machine) registered(name string) *statepb.CatalogServer {
	for _, s := range m.servers {
		if s.GetName() == name {
			return s
		}
	}
	return nil
}

func (m *Machine) viewCore(list []*statepb.CatalogCore) (out []CoreServer) {
	for i, c := range list {
		out = append(out, CoreServer{Name: c.GetName(), Peer: c.GetPeer(), Seat: seatOf(c, i), Server: m.serverID(c.GetName())})
	}
	return out
}
