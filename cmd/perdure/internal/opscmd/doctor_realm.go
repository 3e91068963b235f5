package opscmd

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
)

// maxSkew is how far clocks may differ, beyond the error of the measurement.
const maxSkew = time.Second

// judge checks what the servers say. version is that of this command.
func (r *report) judge(e *examination, version string, now time.Time) {
	var answered []admin.Diagnosis
	r.problems(e.status)
	for _, d := range e.servers {
		if r.reach(e.status, d) {
			answered = append(answered, d)
			r.machine(d.Report, now)
		}
	}
	r.otherwise("reach", "this machine reaches %s", cli.CountOf(len(e.servers), "server"))
	r.quorums(e.status)
	r.warnings(e.status)
	if e.realm != nil {
		r.production(e.realm, e.status, e.backsUp(), e.ordered)
		r.defaults(e.realm)
		r.sites(e)
	}
	if len(answered) == 0 {
		return
	}
	r.peers(answered)
	r.versions(answered, version)
	r.clocks(answered)
	if e.realm != nil {
		r.doors(len(e.realm.VirtualHosts), answered)
	}
	for _, d := range answered {
		for _, why := range d.Report.Unready {
			if slices.Contains(e.status.Problems, why) {
				continue
			}
			r.add("ready", warning, d.Server, "perdure cluster health and perdure events say more", "%s", why)
		}
		if e.realm != nil && e.realm.Security == nil && exposed(d.Report.Listeners[0].GetAddress()) {
			r.add("security", warning, d.Server, "add a section security to the realm definition", "other machines can connect, and every client may do everything")
		}
	}
	r.otherwise("ready", "%s ready", isAre(len(answered), "server"))
	r.otherwise("security", "all listeners use TLS")
}

// doors checks that clients can reach the virtual hosts.
func (r *report) doors(virtualHosts int, answered []admin.Diagnosis) {
	for _, d := range answered {
		for _, l := range d.Report.Listeners {
			if l.Name == "amqp" {
				return
			}
		}
	}
	if virtualHosts > 0 {
		r.add("config", warning, "", "start the servers with --listen-amqp; until then no AMQP client can connect, and no dead letter moves",
			"the realm has %s, but none of the checked servers listens for AMQP", cli.CountOf(virtualHosts, "virtual host"))
	}
}

func isAre(n int, noun string) string {
	if n == 1 {
		return cli.CountOf(n, noun) + " is"
	}
	return cli.CountOf(n, noun) + " are"
}

// reach checks the way from this machine to a server, and reports whether the server has described itself.
func (r *report) reach(s *client.Status, d admin.Diagnosis) bool {
	switch {
	case d.Problem == nil && d.Relayed && strings.HasSuffix(d.Address, ":0"): // a standalone server has chosen that
		r.add("reach", note, d.Server, "for faster calls, set PERDURE_ADVERTISE_CLIENT to the address at which clients reach the server",
			"does not know its published address, so it relays the calls of clients to itself")
	case d.Problem == nil && d.Relayed:
		r.add("reach", note, d.Server, "if programs run on this machine, open the way to that address, or correct --advertise-client; relayed calls are slower",
			"%s accepts no connection from this machine; another server relays the calls", d.Address)
	case d.Problem == nil:
	case d.Problem.Reason == "PERMISSION_DENIED":
		r.add("security", warning, d.Server, "run doctor as a user with the permission administer on all clusters", "the machine is not checked: permission denied")
	case !needed(s, d.Server):
		r.add("reach", note, d.Server, "start it only if you want to give it services", "does not answer, and the realm does not need it")
	default:
		r.add("reach", broken, d.Server, "start the server; if it runs, check its --advertise-client and the firewall", "%s", d.Problem.Message)
	}
	return d.Problem == nil && len(d.Report.Listeners) > 0
}

// needed reports whether a server is a core server or has a service.
func needed(s *client.Status, server string) bool {
	return slices.ContainsFunc(s.Servers, func(x client.ServerStatus) bool { return x.Name == server && x.Core }) ||
		slices.ContainsFunc(s.Clusters, func(c client.ClusterStatus) bool {
			return slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return svc.Server == server })
		})
}

// peers checks the connections between the servers that answer.
func (r *report) peers(answered []admin.Diagnosis) {
	var slowest time.Duration
	for _, d := range answered {
		for _, p := range d.Report.Peers {
			if !slices.ContainsFunc(answered, func(o admin.Diagnosis) bool { return o.Server == p.Name }) {
				continue // the check reach reports it
			}
			if slowest = max(slowest, time.Duration(p.RoundTrip)); !p.Outgoing {
				r.add("peers", broken, d.Server, "check the firewall, --core, --advertise-peer and the peer certificates", "%s",
					strings.TrimSuffix("has no connection to "+p.Name+" at "+p.Address+": "+p.Problem, ": "))
			}
		}
	}
	if len(answered) > 1 {
		r.otherwise("peers", "%d servers reach each other; longest round trip %v", len(answered), rounded(slowest))
	}
}

func (r *report) versions(answered []admin.Diagnosis, own string) {
	servers, versions := map[string][]string{}, map[string]bool{}
	for _, d := range answered {
		version := d.Report.Version
		build := cli.BuildText(version, d.Report.BuildRevision)
		servers[build], versions[version] = append(servers[build], d.Server), true
	}
	var list []string
	for _, version := range slices.Sorted(maps.Keys(servers)) {
		list = append(list, version+" on "+strings.Join(servers[version], ", "))
	}
	switch {
	case len(servers) > 1:
		r.add("versions", warning, "", "finish the upgrade: new features wait until all servers have them", "the servers differ: %s", strings.Join(list, "; "))
	case !versions[own]:
		r.add("versions", note, "", "use the command of the servers' version to have all their features", "this command is %s; %s", own, list[0])
	}
	r.otherwise("versions", "%s; this command is %s", list[0], own)
}

// clocks compares the servers with each other, and with this machine.
func (r *report) clocks(answered []admin.Diagnosis) {
	// first is certainly ahead of this machine by the most, and last by the least.
	first, last, doubt := answered[0], answered[0], time.Duration(0)
	for _, d := range answered {
		if d.Skew-d.SkewError > first.Skew-first.SkewError {
			first = d
		}
		if d.Skew+d.SkewError < last.Skew+last.SkewError {
			last = d
		}
		doubt = max(doubt, d.SkewError)
	}
	const advice = "synchronize the clocks, as with NTP: stamps, delivery times, tokens and the order of events depend on them"
	ahead, behind := first.Skew-first.SkewError, last.Skew+last.SkewError
	switch {
	case ahead-behind > maxSkew && -behind > ahead: // name first the one that differs more from this machine
		r.add("clock", warning, "", advice, "the clock of %s is %v behind that of %s", last.Server, rounded(first.Skew-last.Skew), first.Server)
	case ahead-behind > maxSkew:
		r.add("clock", warning, "", advice, "the clock of %s is %v ahead of that of %s", first.Server, rounded(first.Skew-last.Skew), last.Server)
	case ahead > maxSkew:
		r.add("clock", warning, "", advice, "the clock of this machine is %v behind that of %s", rounded(first.Skew), first.Server)
	case behind < -maxSkew:
		r.add("clock", warning, "", advice, "the clock of this machine is %v ahead of that of %s", rounded(-last.Skew), last.Server)
	default:
		r.add("clock", fine, "", "", "all clocks are within %v of this machine's", rounded(max(ahead, -behind, 0)+2*doubt))
	}
}

// rounded returns a duration with three digits at most.
func rounded(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d/unit >= 1000 && unit < time.Second {
		unit *= 10
	}
	return d.Round(unit)
}

const seeStatus = "perdure status and perdure events say more"

// problems adds those of the realm as a whole, such as a site that has missed a promotion.
func (r *report) problems(s *client.Status) {
	for _, f := range s.Findings {
		if !f.Problem {
			continue
		}
		check := "status"
		if f.Kind == findings.VirtualHost {
			check = "queues"
		}
		r.add(check, warning, "", usertext.Shown(cmp.Or(f.Advice, seeStatus)), "%s", usertext.Shown(f.Text))
		r.diskHangs = r.diskHangs || f.Kind == findings.DiskHung
	}
}

// warnings adds the warnings of perdure status, except its problems and those that the checks ready and quorum report.
// An old state that has nothing to recover is no finding.
func (r *report) warnings(s *client.Status) {
	add := func(prefix string, f client.Finding) {
		if !f.Problem && f.Kind != findings.NothingToRecover {
			r.add("status", warning, "", usertext.Shown(cmp.Or(f.Advice, seeStatus)), "%s%s", prefix, usertext.Shown(f.Text))
		}
	}
	for _, f := range s.Findings {
		add("", f)
	}
	for _, c := range s.Clusters {
		for _, f := range c.Findings {
			if f.Kind != findings.SharedServer || votersOn(&c, f.Server) < 2 {
				add("cluster "+c.Name+": ", f)
			}
		}
	}
}

func votersOn(c *client.ClusterStatus, server string) (n int) {
	for _, svc := range c.Voters() {
		if svc.Server == server {
			n++
		}
	}
	return n
}

// quorums checks how many failures the realm and each cluster survive.
func (r *report) quorums(s *client.Status) {
	core, up := 0, 0
	for _, server := range s.Servers {
		if server.Core {
			core++
			if server.Up && server.Problem == "" {
				up++
			}
		}
	}
	if core > 0 {
		r.quorum("the realm", "core server", core, up)
	}
	if s.Revision == 0 && s.RealmID == "" {
		r.add("quorum", note, "", "start all core servers; if the realm has existed before, they have its definition", "no server that answers knows the realm")
	} else if s.Revision == 0 {
		r.add("quorum", note, "", "run perdure realm apply FILE", "there is no realm definition yet")
	}
	for i := range s.Clusters {
		r.cluster(&s.Clusters[i])
	}
	r.otherwise("quorum", "the realm and %s survive the loss of a server", cli.CountOf(len(s.Clusters), "cluster"))
	if len(s.Clusters) > 0 && !slices.ContainsFunc(s.Clusters, func(c client.ClusterStatus) bool { return c.Leader == "" }) {
		r.otherwise("durability", "every confirmed message is on the disks of a majority")
	}
}

func (r *report) cluster(c *client.ClusterStatus) {
	voters, running, on := c.Voters(), 0, map[string]string{}
	for _, svc := range voters {
		cutOff := svc.State == "candidate" && c.Leader != ""
		if svc.Running() && !cutOff {
			running++
		}
		if other, ok := on[svc.Server]; ok {
			r.add("quorum", warning, svc.Server, "move one to another server in the realm definition", "has the services %s and %s of cluster %s, so one failure takes both", other, svc.Name, c.Name)
		}
		on[svc.Server] = svc.Name
	}
	r.quorum("cluster "+c.Name, "service", len(voters), running)
	for _, text := range c.Problems {
		r.add("ready", warning, "", "perdure cluster health and perdure events say more", "cluster %s: %s", c.Name, text)
	}
	const advice = "if these messages must not be lost, use durability sync"
	switch c.Durability {
	case "memory":
		r.add("durability", note, "", advice, "cluster %s has durability memory: it loses all messages if its servers restart together", c.Name)
	case "async":
		r.add("durability", note, "", advice, "cluster %s has durability async: it loses its last messages if its machines lose power together", c.Name)
	}
}

// quorum checks a group of n members, of which some run.
func (r *report) quorum(what, member string, n, running int) {
	majority := n/2 + 1
	restore := "start the servers that are down"
	if r.diskHangs {
		restore = "repair the disk that hangs"
	}
	switch {
	case running < majority:
		r.add("quorum", broken, "", restore+"; perdure status says what to do about a fenced service",
			"%s has no majority: it has %d of %s, and needs %d", what, running, cli.CountOf(n, member), majority)
	case running < n && running == majority:
		r.add("quorum", warning, "", restore+" before you stop another", "%s has %d of %s, and stops at the next failure", what, running, cli.CountOf(n, member))
	case running < n:
		r.add("quorum", warning, "", restore, "%s has %d of %s", what, running, cli.CountOf(n, member))
	case n == 1:
		r.add("quorum", note, "", "use three in production", "%s has 1 %s, and survives no failure", what, member)
	case n%2 == 0:
		r.add("quorum", warning, "", "use an odd number", "%s has %s, and survives no more failures than with %d", what, cli.CountOf(n, member), n-1)
	}
}
