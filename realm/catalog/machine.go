package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

const (
	// RealmGroup is the group id of the realm group itself.
	RealmGroup uint64 = 1
	// FirstCluster is the lowest id of a cluster. Those below are for groups
	// that no definition lists.
	FirstCluster uint64 = 16
	// MaxID is above every id that this package assigns.
	MaxID uint64 = 1 << 48
)

// maxAddress bounds an address in a registration, in bytes.
const maxAddress = 1024

// Machine is the state machine of the realm group. One goroutine owns it. The result of
// View may be shared.
//
// Invariants:
//
//  1. clusters, endpoints, servers and revisions ascend by id or number;
//  2. no id is above its counter in meta;
//  3. pages holds exactly the encoded state, and hash is the sum over it.
type Machine struct {
	meta         *statepb.CatalogMeta
	revisions    []Revision
	clusters     []*statepb.CatalogCluster
	endpoints    []*statepb.CatalogEndpoint
	servers      []*statepb.CatalogServer
	links        *statepb.CatalogLinks
	extended     *statepb.CatalogExtended
	access       *statepb.CatalogAccess // not changed, but replaced
	users        map[string]string      // name to hash of the password; not changed, but replaced
	oldPasswords map[string]OldPassword // the same for previous passwords, also those that have ended

	current *realm.Realm             // of the newest revision; nil if there is none
	defined *names                   // of current; nil if it must be computed again
	newest  *statepb.CatalogRevision // while loading: the newest so far
	view    *View                    // nil if it must be computed again

	pages map[string][]byte
	dirty map[string]struct{}
	hash  uint64
}

// New returns the machine of a realm that is not founded yet.
func New() *Machine {
	m := &Machine{}
	m.Reset()
	return m
}

// Apply applies the commands of the entry at index and appends one result for each to
// out. stamp is cluster time in nanoseconds since 1970. Apply does not keep the
// commands. After an error this replica must stop, and the results are void.
func (m *Machine) Apply(index, term uint64, stamp int64, commands [][]byte, out []Result) ([]Result, error) {
	for _, b := range commands {
		c, err := decode(b)
		if errors.Is(err, errUndecodable) {
			m.meta.Undecodable++
			m.putMeta()
			out = append(out, m.result(Undecodable, fmt.Sprintf("entry %d of term %d: %v; report this", index, term, err)))
			continue
		}
		if err != nil {
			return out, fmt.Errorf("entry %d of term %d: %w", index, term, err)
		}
		var r Result
		switch c := c.GetCommand().(type) {
		case *statepb.CatalogCommand_Found:
			r = m.found(c.Found)
		case *statepb.CatalogCommand_Apply:
			r = m.define(c.Apply, stamp, false)
		case *statepb.CatalogCommand_Resize:
			r = m.define(c.Resize, stamp, true)
		case *statepb.CatalogCommand_Resized:
			r = m.resized(c.Resized)
		case *statepb.CatalogCommand_ReserveEpochs:
			r = m.reserveEpochs(c.ReserveEpochs)
		case *statepb.CatalogCommand_Begun:
			r = m.begun(c.Begun)
		case *statepb.CatalogCommand_Skip:
			r = m.skip(stamp)
		case *statepb.CatalogCommand_Register:
			r = m.register(c.Register.GetServer())
		case *statepb.CatalogCommand_Claim:
			r = m.claim(c.Claim)
		case *statepb.CatalogCommand_Lock:
			r = m.setLock(c.Lock, stamp)
		case *statepb.CatalogCommand_Guarded:
			r = m.guarded(c.Guarded, stamp)
		case *statepb.CatalogCommand_FormAgain:
			r = m.formAgain(c.FormAgain)
		case *statepb.CatalogCommand_ChangeCore:
			r = m.changeCore(c.ChangeCore)
		case *statepb.CatalogCommand_CoreChanged:
			r = m.coreChanged(c.CoreChanged)
		case *statepb.CatalogCommand_Extended:
			r = m.define(c.Extended, stamp, true)
		case *statepb.CatalogCommand_PutUser:
			r = m.putUser(c.PutUser, stamp)
		case *statepb.CatalogCommand_RemoveUser:
			r = m.removeUser(c.RemoveUser)
		case *statepb.CatalogCommand_SetAccess:
			r = m.setAccess(c.SetAccess, stamp)
		case *statepb.CatalogCommand_Switch:
			r = m.switchAccess(c.Switch)
		case *statepb.CatalogCommand_PauseLink:
			r = m.pauseLink(c.PauseLink, stamp)
		case *statepb.CatalogCommand_EndMove:
			r = m.endMove(c.EndMove.GetStore())
		case *statepb.CatalogCommand_SwitchSite:
			r = m.switchSite(c.SwitchSite, stamp)
		case *statepb.CatalogCommand_Release:
			r = m.release(c.Release)
		case *statepb.CatalogCommand_RaiseTokens:
			r = m.raiseTokens(c.RaiseTokens.GetToken(), stamp)
		case *statepb.CatalogCommand_Raise:
			r = m.raise(c.Raise)
		case *statepb.CatalogCommand_SetUp:
			r = m.setUp(c.SetUp, stamp)
		case *statepb.CatalogCommand_EndSetUp:
			r = m.endSetUp()
		case *statepb.CatalogCommand_Abandon:
			r = m.abandon(c.Abandon)
		default:
			return out, fmt.Errorf("entry %d of term %d: %w", index, term, ErrUnknownCommand)
		}
		out = append(out, r)
	}
	return out, nil
}

func (m *Machine) result(c Code, detail string) Result {
	return Result{Code: c, Revision: m.meta.GetRevision(), Detail: detail}
}

func (m *Machine) found(c *statepb.CatalogFound) Result {
	if len(c.GetRealmId()) != 16 {
		return m.result(Refused, fmt.Sprintf("a realm id has 16 bytes, not %d", len(c.GetRealmId())))
	}
	if have := m.meta.GetRealmId(); len(have) > 0 {
		if !slices.Equal(have, c.GetRealmId()) {
			return m.result(Refused, fmt.Sprintf("the realm is founded as %x, not %x; this server belongs to another realm", have, c.GetRealmId()))
		}
		return m.result(OK, "")
	}
	names := map[string]bool{}
	for _, s := range c.GetCore() {
		if err := realm.ValidName(s.GetName()); err != nil || names[s.GetName()] || len(s.GetPeer()) > maxAddress {
			return m.result(Refused, fmt.Sprintf("the core list names %q twice or not validly; correct it on every core server", s.GetName()))
		}
		names[s.GetName()] = true
	}
	m.meta.RealmId = slices.Clone(c.GetRealmId())
	for _, s := range c.GetCore() {
		m.meta.Core = append(m.meta.Core, &statepb.CatalogCore{Name: s.GetName(), Peer: s.GetPeer()})
		p := m.server(s.GetName())
		p.Core = true
		if p.Peer == "" {
			p.Peer = s.GetPeer()
		}
		m.put(serverKey(p.GetId()), p)
	}
	m.putMeta()
	return m.result(OK, "")
}

// server returns the server of that name, with a new id if there is none.
func (m *Machine) server(name string) *statepb.CatalogServer {
	for _, s := range m.servers {
		if s.GetName() == name {
			return s
		}
	}
	m.meta.LastServer++
	s := &statepb.CatalogServer{Id: m.meta.GetLastServer(), Name: name, Core: m.coreIndex(name) >= 0}
	m.servers = append(m.servers, s)
	return s
}

func (m *Machine) coreIndex(name string) int {
	return slices.IndexFunc(m.meta.GetCore(), func(c *statepb.CatalogCore) bool { return c.GetName() == name })
}

func (m *Machine) register(s *statepb.CatalogServer) Result {
	if err := realm.ValidName(s.GetName()); err != nil {
		return m.result(Refused, fmt.Sprintf("server name: %v; start the server with another --name", err))
	}
	for _, text := range []string{s.GetClient(), s.GetPeer(), s.GetOps(), s.GetRegion()} {
		if len(text) > maxAddress {
			return m.result(Refused, fmt.Sprintf("server %q: an address or region of %d bytes; use at most %d", s.GetName(), len(text), maxAddress))
		}
	}
	p := m.server(s.GetName())
	was := serverOf(p)
	p.Client, p.Peer, p.Ops, p.Region = s.GetClient(), s.GetPeer(), s.GetOps(), s.GetRegion()
	// Earlier versions register what --core says. It does not count once the realm has changed
	// its core servers.
	p.Core = s.GetCore() && m.meta.GetCoreRevision() == 0 || m.keepsRealm(s.GetName())
	if serverOf(p) != was || m.pages[serverKey(p.GetId())] == nil {
		m.putMeta()
		m.put(serverKey(p.GetId()), p)
	}
	r := m.result(OK, "")
	r.ServerID = p.GetId()
	return r
}

func (m *Machine) claim(c *statepb.CatalogClaim) Result {
	if c.GetTag() == 0 {
		return m.result(Refused, "a claim needs a tag that is not 0")
	}
	claims, server, detail := m.claimable(c.GetCluster(), c.GetReplica())
	if detail != "" {
		return m.result(Refused, detail)
	}
	if server == 0 || server != c.GetServer() {
		return m.result(Refused, fmt.Sprintf("replica %d of cluster %d is to be hosted by server %d, not %d; wait for the newest definition",
			c.GetReplica(), c.GetCluster(), server, c.GetServer()))
	}
	for _, have := range *claims {
		switch {
		case have.GetReplica() != c.GetReplica():
		case have.GetTag() == c.GetTag() && have.GetServer() == c.GetServer():
			return m.result(OK, "")
		default:
			return m.result(Refused, fmt.Sprintf("replica %d of cluster %d is claimed by another data directory of server %d; this one is empty or foreign",
				c.GetReplica(), c.GetCluster(), have.GetServer()))
		}
	}
	*claims = append(*claims, &statepb.CatalogClaimed{Replica: c.GetReplica(), Server: c.GetServer(), Tag: c.GetTag()})
	m.putClaims(c.GetCluster())
	return m.result(OK, "")
}

// claimable returns the list with the claims on a replica, and the id of the server
// that is to host it (0 if that server is not registered). If there is no such replica,
// it returns the reason.
func (m *Machine) claimable(cluster, replica uint64) (claims *[]*statepb.CatalogClaimed, server uint64, detail string) {
	if cluster == RealmGroup {
		for i, c := range m.meta.GetCore() {
			if seatOf(c, i) == replica {
				return &m.meta.Claims, m.serverID(c.GetName()), ""
			}
		}
		return nil, 0, fmt.Sprintf("the realm group has no replica %d", replica)
	}
	c := m.clusterByID(cluster)
	if c == nil {
		return nil, 0, fmt.Sprintf("there is no cluster %d; it was deleted, or is not yet known here", cluster)
	}
	for _, r := range c.GetReplicas() {
		if r.GetId() != replica {
			continue
		}
		if s := service(m.names().clusters[c.GetName()], r.GetService()); s != nil {
			return &c.Claims, m.serverID(s.Server), ""
		}
	}
	return nil, 0, fmt.Sprintf("cluster %q has no replica %d", c.GetName(), replica)
}

func (m *Machine) serverID(name string) uint64 {
	for _, s := range m.servers {
		if s.GetName() == name {
			return s.GetId()
		}
	}
	return 0
}

// clusterByID finds a cluster; see invariant 1.
func (m *Machine) clusterByID(id uint64) *statepb.CatalogCluster {
	i, ok := slices.BinarySearchFunc(m.clusters, id, func(c *statepb.CatalogCluster, id uint64) int { return cmp.Compare(c.GetId(), id) })
	if !ok {
		return nil
	}
	return m.clusters[i]
}

// names returns the elements of the current definition by name.
func (m *Machine) names() *names {
	if m.defined == nil {
		n := newNames(m.current)
		m.defined = &n
	}
	return m.defined
}
