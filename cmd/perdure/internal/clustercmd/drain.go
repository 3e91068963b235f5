package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

// MovedView is the output of `server drain -o json` and `server replace -o json`. Its JSON keys
// are stable.
type MovedView struct {
	Server   string         `json:"server"`
	Revision uint64         `json:"revision"`
	Moved    []MovedService `json:"moved"`
	Core     bool           `json:"core"` // the server also keeps the realm definition
}

// MovedService is a service that another server runs now.
type MovedService struct {
	Cluster string `json:"cluster"`
	Service string `json:"service"`
	To      string `json:"to"`
}

// DrainCommand returns perdure server drain.
func DrainCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain SERVER",
		Short: "Move all services off a server",
		Long: "Moves each service of the server to a server that has no other service of the same cluster, while\n" +
			"clients work. The command writes a new revision of the realm definition, prints the changed lines,\n" +
			"and waits until the server can be stopped. If no server is free, it changes nothing. If --timeout\n" +
			"ends the wait, the services continue to move, and the exit status is 3.",
		Example: "  perdure server drain s1\n" +
			"  perdure server drain s1 --to s4",
		Args: cli.OneArg("SERVER"),
	}
	to := cmd.Flags().String("to", "", "server that gets all services")
	return moveCommand(p, cmd, func(args []string) (string, string) { return args[0], *to })
}

// ReplaceCommand returns perdure server replace.
func ReplaceCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replace SERVER NEW",
		Short: "Move all services of a server to another, also if the old server is dead",
		Long: "Does what perdure server drain SERVER --to NEW does. The services on NEW copy their data from the\n" +
			"others, so SERVER need not run. If NEW is in no site, it also takes the place of SERVER in its site.",
		Example: "  perdure server replace s1 s4",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return cli.Usagef(cmd, "give the SERVER, and the NEW one")
			}
			return nil
		},
	}
	return moveCommand(p, cmd, func(args []string) (string, string) { return args[0], args[1] })
}

// moveCommand completes a command that moves services off a server.
func moveCommand(p *cli.Program, cmd *cobra.Command, names func(args []string) (from, to string)) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		from, to := names(args)
		var view *MovedView
		wait := cli.Wait{For: "the services to leave server " + cli.Cell(from), Unfinished: "the services are still moving"}
		wait.Lacks = func(ctx context.Context) []string { return moveLacks(ctx, c, from) }
		if err := conn.Await(ctx, wait, func(ctx context.Context, meter *cli.Meter) (err error) {
			var lines string // applying the definition waits for the clusters, too
			if view, lines, err = move(ctx, c, "perdure server "+cmd.Name()+" "+strings.Join(args, " "), from, to, owner.ApplyOptions(p)); err != nil {
				return err
			}
			if *output == cli.FormatTable {
				fmt.Fprint(p.Stdout, lines)
			}
			return awaitMoved(ctx, c, view, meter)
		}); err != nil {
			return err
		}
		return p.Printf(*output, view, "%v\n", view)
	})
}

func (v *MovedView) String() string {
	name := cli.Cell(v.Server)
	moved := fmt.Sprintf("server %s: %s moved", name, cli.CountOf(len(v.Moved), "service"))
	if len(v.Moved) == 0 {
		moved = fmt.Sprintf("server %s has no services", name)
	}
	if v.Core {
		return moved + "; it is a core server, which keeps the realm definition: perdure realm core gives its place to another server"
	}
	return moved + "; it can be stopped for good"
}

// move applies a definition in which the services of a server are elsewhere. It returns the
// changed lines.
func move(ctx context.Context, c *client.Client, why, from, to string, edit []client.ApplyOption) (*MovedView, string, error) {
	status, err := c.Admin().Status(ctx)
	if err != nil {
		return nil, "", err
	}
	current, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return nil, "", err
	}
	r, err := realm.ParseAccepted("realm", current.Document)
	if err != nil {
		return nil, "", err
	}
	moves, err := planMoves(r, status.Servers, from, to)
	if err != nil {
		return nil, "", err
	}
	view := &MovedView{Server: from, Revision: current.Revision, Moved: []MovedService{}}
	for _, s := range status.Servers {
		view.Core = view.Core || s.Name == from && s.Core
	}
	inSites := map[string]string{}
	if joinsSite(r, from, to) {
		inSites[from] = to
	}
	if len(moves)+len(inSites) == 0 {
		return view, "", nil
	}
	next, err := realm.ReplaceServers("realm", current.Document, moves, inSites)
	if err != nil {
		return nil, "", err
	}
	plan, err := c.Admin().ApplyRealm(ctx, next, why, append(edit, client.IfRevision(current.Revision))...)
	if err != nil {
		return nil, "", err
	}
	view.Revision = plan.Revision
	for _, m := range moves {
		view.Moved = append(view.Moved, MovedService{m.Cluster, m.Service, m.To})
	}
	return view, changedLines(current.Document, next), nil
}

// joinsSite reports whether the new server takes the place of the old one in its site.
func joinsSite(r *realm.Realm, from, to string) bool {
	return to != "" && r.SiteOf(from) != "" && r.SiteOf(to) == ""
}

// changedLines shows the lines that differ. Both documents have the same number of lines.
func changedLines(before, after []byte) string {
	var text strings.Builder
	old, lines := bytes.Split(before, []byte("\n")), bytes.Split(after, []byte("\n"))
	for i := range lines {
		if !bytes.Equal(old[i], lines[i]) {
			fmt.Fprintf(&text, "%d: -%s\n%d: +%s\n", i+1, cli.Cell(string(old[i])), i+1, cli.Cell(string(lines[i])))
		}
	}
	return text.String()
}

// planMoves chooses a server for each service on from. Without to, it takes the server with the
// fewest services among those that have none of the cluster. A service that votes or stands by stays in its site.
func planMoves(r *realm.Realm, servers []client.ServerStatus, from, to string) ([]realm.Move, error) {
	known := func(name string) bool {
		return slices.ContainsFunc(servers, func(s client.ServerStatus) bool { return s.Name == name })
	}
	for _, name := range []string{from, to} {
		if name != "" && !known(name) {
			return nil, fmt.Errorf("no server %q is registered; perdure status lists the servers", name)
		}
	}
	if from == to {
		return nil, errors.New("the old and the new server are the same")
	}
	load := map[string]int{}
	for _, c := range r.Clusters {
		for _, s := range c.Services {
			load[s.Server]++
		}
	}
	var moves []realm.Move
	for _, c := range r.Clusters {
		hosts := map[string]string{} // services of the cluster, by server
		for _, s := range c.Services {
			hosts[s.Server] = s.Name
		}
		for _, s := range c.Services {
			if s.Server != from {
				continue
			}
			target, site := "", ""
			if len(c.Sites) > 0 && !s.Reader && !joinsSite(r, from, to) {
				site = r.SiteOf(from)
			}
			for _, o := range servers {
				if o.Up && hosts[o.Name] == "" && (to == "" || to == o.Name) && (site == "" || r.SiteOf(o.Name) == site) && (target == "" || load[o.Name] < load[target]) {
					target = o.Name
				}
			}
			if target == "" && site != "" && (to == "" || r.SiteOf(to) != site) {
				return nil, fmt.Errorf("nothing was changed: service %s of cluster %s must stay in site %s, which has no free server; "+
					"start a server that is in no site, and run perdure server replace %s NEW", s.Name, c.Name, site, from)
			}
			if target == "" {
				return nil, fmt.Errorf("nothing was changed: service %s of cluster %s cannot move: %s", s.Name, c.Name, whyNoTarget(to, hosts[to]))
			}
			hosts[target] = s.Name
			load[target]++
			moves = append(moves, realm.Move{Cluster: c.Name, Service: s.Name, From: from, To: target})
		}
	}
	return moves, nil
}

// whyNoTarget says why no server can take a service. other is the service of the same cluster
// that runs on to, if there is one.
func whyNoTarget(to, other string) string {
	switch {
	case to == "":
		return "every other running server has a service of that cluster; start another server"
	case other != "":
		return fmt.Sprintf("server %s runs service %s of that cluster; name another server", to, other)
	}
	return fmt.Sprintf("server %s does not run; start it, or name another server", to)
}

// movedPoll is how often the command looks whether the services have moved.
const movedPoll = 200 * time.Millisecond

// isListed reports whether the status has a service on its new server. The server that described
// the cluster may not know the new definition yet.
func isListed(c *client.ClusterStatus, m MovedService) bool {
	return slices.ContainsFunc(c.Services, func(s client.ServiceStatus) bool { return s.Name == m.Service && s.Server == m.To })
}

// hasMoved reports whether a cluster has its new services. The realm records that only when all of
// them answer. So if servers are down, the running services suffice: the others learn of the change
// when they return.
func hasMoved(s *client.Status, c *client.ClusterStatus) bool {
	down := func(svc client.ServiceStatus) bool {
		return slices.ContainsFunc(s.Servers, func(o client.ServerStatus) bool { return o.Name == svc.Server && !o.Up })
	}
	running := 0
	for _, svc := range c.Voters() {
		if svc.Running() {
			running++
		}
	}
	return !c.Resizing || c.Leader != "" && 2*running > len(c.Voters()) && slices.ContainsFunc(c.Services, down) &&
		!slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return !svc.Running() && !down(svc) })
}

// copying says how much the first service that gets a new replica still lacks, or is empty.
func copying(s *client.Status) string {
	for _, c := range s.Clusters {
		for _, svc := range c.Services {
			if svc.State == "rejoining" && c.Leader != "" {
				return svc.Name + ": " + health.ToCome(svc.LagEntries, cmp.Or(svc.Returning, &client.Returning{}).ArrivedBytes)
			}
		}
	}
	return ""
}

// moveLacks says what the services that leave a server still need. It returns nothing if none is known to move.
func moveLacks(ctx context.Context, c *client.Client, from string) []string {
	s, err := c.Admin().Status(ctx)
	if err != nil {
		return nil
	}
	i := slices.IndexFunc(s.Clusters, func(c client.ClusterStatus) bool { return c.Resizing })
	if i < 0 {
		return nil
	}
	return []string{
		cmp.Or(copying(s), "cluster "+cli.Cell(s.Clusters[i].Name)+" does not have its new services yet; see perdure status"),
		fmt.Sprintf("keep the data of server %s; perdure server drain %[1]s waits again", cli.Cell(from)),
	}
}

// awaitMoved waits until the clusters have their new services.
func awaitMoved(ctx context.Context, c *client.Client, v *MovedView, meter *cli.Meter) error {
	for {
		s, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		if s.Revision >= v.Revision && !slices.ContainsFunc(s.Clusters, func(c client.ClusterStatus) bool {
			// An earlier command may have begun the move, and then the server may still have the only copy.
			return len(v.Moved) == 0 && !hasMoved(s, &c) || slices.ContainsFunc(v.Moved, func(m MovedService) bool {
				return (m.Cluster == c.Name || m.Cluster == c.PartOf) && !(isListed(&c, m) && hasMoved(s, &c))
			})
		}) {
			return nil
		}
		meter.Note(copying(s))
		if !cli.Sleep(ctx, movedPoll) {
			return fmt.Errorf("the services are still moving, and continue to do so: see perdure status: %w", context.Cause(ctx))
		}
	}
}
