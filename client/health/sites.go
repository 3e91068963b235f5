package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
)

// wayOut says why a cluster with sites confirms nothing, and names the next step. It returns nil for any other cluster, and
// if the servers need no operator. The search in server/internal/sitemodel follows these steps from each state of its model.
func wayOut(s *client.Status, c *client.ClusterStatus) *Problem {
	sites := c.Sites
	if sites == nil || sites.Leader != "" && !sites.Waiting {
		return nil
	}
	active, standby := siteOf(s, c, sites.Active), siteOf(s, c, sites.Standby)
	switch {
	case sites.Waiting && slices.Contains(standby.servers, sites.Leader): // a switch has not moved the votes yet
		return release(standby, active)
	case sites.Waiting:
		return release(active, standby)
	case standby.awaited:
		return standby.finish()
	case active.awaited || sites.Beginning && active.answers():
		return active.finish()
	case active.runs() && (!sites.Switching || standby.runs()):
		return nil // an election
	}
	what := active.trouble()
	if active.runs() {
		what = "the switch of the cluster is not finished, and " + standby.trouble()
	}
	best, other := active, standby
	if standby.worth() > active.worth() {
		best, other = standby, active
	}
	switch {
	case !active.keepsRealm && !standby.keepsRealm:
		return best.promote(what, other)
	case !active.answers() && (!standby.hasData() || sites.Beginning || c.Forming):
		return active.start(what)
	case sites.Switching && best.lacksServers():
		return best.start(what)
	case sites.Switching || !active.answers():
		command := "perdure site promote " + best.quoted() + " --cluster " + usertext.ShellQuote(cmp.Or(c.PartOf, c.Name))
		return &Problem{What: what, Do: "if they are lost, " + command + " continues without them"}
	case active.hasData():
		return nil // the services say why they do not run
	case !sites.Sync || standby.answers():
		return forceQuorum(s, c, what)
	case best == standby || standby.keepsRealm: // it has the better data, or the realm's leader there would prevent a promotion
		return standby.start(what)
	}
	return active.promote(what, standby)
}

// release advises how a leader continues without the other site.
func release(own, other *site) *Problem {
	what := "the cluster confirms nothing without site " + usertext.Cell(other.name)
	if !own.keepsRealm && !other.keepsRealm {
		return own.promote(what+", and a release needs a leader of the realm", other)
	}
	return &Problem{What: what, Do: "if that site is lost and nobody promotes it, perdure site release " + other.quoted() + " continues without it"}
}

// forceQuorum advises to form a cluster again without the services that do not answer.
func forceQuorum(s *client.Status, c *client.ClusterStatus, what string) *Problem {
	var missing []string
	for _, svc := range c.Services {
		if isDown(s, svc.Server) {
			missing = append(missing, svc.Name)
		}
	}
	first, command := "see whether a disk is not mounted", "perdure cluster force-quorum "+usertext.ShellQuote(c.Name)
	if len(missing) > 0 {
		first, command = "start the servers that do not run, and "+first, command+" --missing "+usertext.ShellQuote(strings.Join(missing, ","))
	} else if !slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return svc.State == "fenced" }) {
		return nil // the cluster forms again by itself
	}
	return &Problem{What: what, Do: first + "; if the data is gone for good, " + command + " continues with the data that is left"}
}

// site is what a status says of one site of a cluster.
type site struct {
	s          *client.Status
	name       string
	servers    []string // of the cluster's services there, without plain read replicas
	core       []string
	awaited    bool // servers wait for its promotion
	keepsRealm bool // a server there knows a leader of the realm
	// These count the services: their servers answer, they have a copy, that copy seems whole, their replicas run.
	up, copies, whole, running int
}

func siteOf(s *client.Status, c *client.ClusterStatus, name string) *site {
	at := &site{s: s, name: name}
	for _, server := range s.Servers {
		at.awaited = at.awaited || server.Up && server.AwaitsPromotion == name
		at.keepsRealm = at.keepsRealm || server.Site == name && server.Up && server.Core && server.Problem == "" && !server.NoRealmLeader
		if server.Site == name && server.SiteCore {
			at.core = append(at.core, server.Name)
		}
	}
	for _, svc := range c.Services {
		if name == c.Sites.Active && svc.Reader || name != c.Sites.Active && !svc.Standby {
			continue
		}
		if at.servers = append(at.servers, svc.Server); isDown(s, svc.Server) {
			continue
		}
		at.up++
		if svc.Running() {
			at.running++
		}
		if svc.Running() || svc.HasCopy {
			at.copies++
		}
		if svc.Running() || svc.HasCopy && svc.State == "waiting" {
			at.whole++
		}
	}
	return at
}

func (at *site) answers() bool  { return 2*at.up > len(at.servers) }
func (at *site) hasData() bool  { return 2*at.whole > len(at.servers) }
func (at *site) runs() bool     { return 2*at.running > len(at.servers) }
func (at *site) quoted() string { return usertext.ShellQuote(at.name) }

// lacksServers reports whether a promotion needs more services. It counts those without data only if all answer.
func (at *site) lacksServers() bool { return 2*at.copies <= len(at.servers) && at.up < len(at.servers) }

// worth ranks the sites for a promotion: by their data, and then by their servers.
func (at *site) worth() int {
	switch {
	case at.hasData():
		return 4
	case at.copies > 0 && at.answers():
		return 3
	case at.copies > 0:
		return 2
	case at.answers():
		return 1
	}
	return 0
}

// trouble says why no majority of the site's services runs.
func (at *site) trouble() string {
	name := usertext.Cell(at.name)
	switch {
	case at.up == 0:
		return "no server of the cluster in site " + name + " answers"
	case !at.answers():
		return "a majority of the cluster's servers in site " + name + " does not answer"
	case !at.hasData():
		return "no majority of the cluster's services in site " + name + " has its data"
	}
	return "the cluster's services in site " + name + " do not run"
}

// promote advises to continue in the site without the other one, or to start the servers that this needs.
func (at *site) promote(what string, other *site) *Problem {
	if at.lacksServers() || at.lacksCore() {
		return at.start(what)
	}
	condition := "if site " + usertext.Cell(other.name) + " is lost"
	if other.up > 0 {
		condition += " or cannot be repaired"
	}
	return &Problem{What: what, Do: condition + ", perdure site promote " + at.quoted() + " continues without it"}
}

// finish advises to repeat the promotion of the site, or to start the servers that this needs.
func (at *site) finish() *Problem {
	what := "the promotion of site " + usertext.Cell(at.name) + " is not finished"
	if at.lacksServers() || at.lacksCore() {
		return at.start(what)
	}
	return &Problem{What: what, Do: "if that command was interrupted, perdure site promote " + at.quoted() + " finishes it"}
}

// lacksCore reports whether a promotion needs more core servers.
func (at *site) lacksCore() bool { return len(at.core) > 0 && 2*len(at.down(at.core)) >= len(at.core) }

// start advises to start the servers that the cluster and the realm lack in the site.
func (at *site) start(what string) *Problem {
	down := at.down(slices.Concat(at.servers, at.core))
	return &Problem{What: what, Do: fmt.Sprintf("start %s %s; if a disk is lost, first start all servers that have theirs, "+
		"and then an empty one at the old addresses, with a server that runs in --core",
		usertext.Plural(len(down), "server"), usertext.Shown(strings.Join(down, ", ")))}
}

// down returns those of some servers that do not answer, sorted.
func (at *site) down(servers []string) []string {
	down := slices.DeleteFunc(slices.Clone(servers), func(name string) bool { return !isDown(at.s, name) })
	slices.Sort(down)
	return slices.Compact(down)
}

// standbyProblem says that a cluster with standby: async lacks its standby site, or returns nil. With standby: sync, the leader says more itself.
func standbyProblem(sites *client.ClusterSites) *Problem {
	if sites == nil || sites.Leader == "" || sites.Sync || 2*sites.StandbysUp > sites.Standbys {
		return nil
	}
	return &Problem{
		What: fmt.Sprintf("the leader reaches %d of %s in the standby site %s",
			sites.StandbysUp, usertext.Count(sites.Standbys, "service"), usertext.Cell(sites.Standby)),
		Do: "start them, or repair the network; perdure site ls shows what a promotion would lose",
	}
}
