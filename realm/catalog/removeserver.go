package catalog

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// RemoveServer forgets a server that the realm does not need. If a server of that name registers
// later, it gets a new id. The command needs [LevelRemoveServer], and always respects the edit
// lock. Repeating it is harmless.
type RemoveServer struct {
	Name       string
	Owner      string // who removes the server
	IgnoreLock bool
}

// Encode returns the command for the log.
func (c RemoveServer) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Guarded{Guarded: &statepb.CatalogGuarded{
		Command: &statepb.CatalogCommand{Command: &statepb.CatalogCommand_RemoveServer{RemoveServer: &statepb.CatalogRemoveServer{Name: c.Name}}},
		Owner:   c.Owner, IgnoreLock: c.IgnoreLock,
	}}})
}

// removeServer returns the id of the server in the result, or 0 if the realm did not know it.
func (m *Machine) removeServer(name string) Result {
	if m.level() < LevelRemoveServer {
		return m.result(Refused, fmt.Sprintf("removing a server needs level %d of the realm, which has level %d", LevelRemoveServer, m.level()))
	}
	s := m.registered(name)
	if s == nil {
		return m.result(OK, "")
	}
	if why := m.View().Needs(name); why != "" {
		return m.result(Refused, why)
	}
	m.servers = slices.DeleteFunc(m.servers, func(other *statepb.CatalogServer) bool { return other == s })
	m.remove(serverKey(s.GetId()))
	m.extend() // the count of changes orders the views, because the number of servers falls
	r := m.result(OK, "")
	r.ServerID = s.GetId()
	return r
}

// Needs returns why the realm needs a server and what an operator can do, or "" if it does not.
func (v *View) Needs(server string) string {
	named := func(c CoreServer) bool { return c.Name == server }
	switch {
	case slices.ContainsFunc(v.Core, named):
		return fmt.Sprintf("server %s is a core server; give its place to another server with perdure realm core", server)
	case slices.ContainsFunc(v.CoreLeaving, named):
		return fmt.Sprintf("server %s is still leaving the core servers; wait until perdure realm core does not show it", server)
	}
	hosted := func(s ServiceView) bool { return s.ServerName == server }
	for i := range v.Clusters {
		c := &v.Clusters[i]
		present := c.Present()
		if at := slices.IndexFunc(present, hosted); at >= 0 {
			return fmt.Sprintf("server %s hosts service %s of cluster %s; move its services with perdure server drain", server, present[at].Name, c.Name)
		}
		if slices.ContainsFunc(c.Leaving, hosted) {
			return fmt.Sprintf("server %s is still leaving cluster %s; wait until the cluster has its new services, and see perdure status", server, c.Name)
		}
	}
	if site := v.SiteOf(server); site != nil {
		return fmt.Sprintf("server %s belongs to site %s; apply a definition in which the site does not list it", server, site.Name)
	}
	return ""
}
