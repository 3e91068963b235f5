package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// SiteCommand returns perdure site.
func SiteCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "site",
		Short: "Watch the standby site, switch to it, or promote it after a disaster",
		Long: "A cluster with the key sites works in one site, and keeps a copy of all its state in the other.\n" +
			"A switch needs both sites, and loses nothing. A promotion continues without the active site.\n" +
			"Neither is automatic. perdure dev --sites 2 starts two sites for a rehearsal.",
		Example: "  perdure site ls\n" +
			"  perdure site switch west\n" +
			"  perdure site promote west --dry-run",
	})
	cmd.AddCommand(siteListCommand(p), siteSwitchCommand(p), sitePromoteCommand(p), siteLostCommand(p), siteReleaseCommand(p))
	return cmd
}

func siteListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the sites, with the active site and the lag of each cluster",
		Long: "The lag is what a majority of the standby services lacks. A protected cluster confirms only what\n" +
			"its standby site has. Any server answers, also one of a standby site whose other site is gone.",
		Example: "  perdure site ls\n  perdure site ls -o json",
		Args:    cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		all, err := c.Admin().Sites(ctx)
		if err != nil {
			return err
		}
		return p.Print(*output, all, func(w io.Writer) {
			l := &layout{w: w, width: p.Width()}
			defer l.end()
			printSites(l, all)
		})
	})
}

func printSites(l *layout, all *client.Sites) {
	if len(all.Sites) == 0 {
		l.say("the realm definition has no sites")
		return
	}
	var rows [][]any
	var notes []string
	for _, site := range all.Sites {
		var names []string
		up := 0
		for _, s := range site.Servers {
			if names = append(names, s.Name); s.Answers {
				up++
			}
			if s.Problem != "" && s.Problem != all.Conflict {
				notes = append(notes, "server "+s.Name+": "+s.Problem)
			}
		}
		realm, promotion := "-", "-"
		if site.KeepsRealm {
			realm = "here"
		} else if site.GetsRealm {
			realm = "moving"
		}
		if site.Promotion > 0 {
			promotion = fmt.Sprint(site.Promotion)
		}
		rows = append(rows, []any{cli.Cell(site.Name), cli.Cell(strings.Join(names, ",")), fmt.Sprintf("%d of %d", up, len(names)), realm, promotion})
	}
	l.table([]cli.Column{{Title: "site"}, {Title: "servers", Elastic: true}, {Title: "answer"}, {Title: "realm"}, {Title: "promotion"}}, rows)
	l.say("")
	printStandbys(l, all.Clusters)
	for _, c := range all.Clusters {
		if c.Leader == "" && !c.LastEntry.IsZero() {
			l.say("site %s has cluster %s up to %s", cli.Cell(c.Standby), cli.Cell(c.Cluster), entryText(c.LastEntry))
		}
		if c.Leader != "" && !c.Protected && (c.Copying || 2*c.StandbysUp <= c.Standbys) {
			l.say("in cluster %s, a promotion of site %s loses: %s", cli.Cell(c.Cluster), cli.Cell(c.Standby), usertext.Shown(c.Loses))
		}
	}
	if all.Conflict != "" {
		notes = append(notes, all.Conflict)
	}
	for _, note := range append(notes, all.Warnings...) {
		l.say("warning: %s", usertext.Shown(note))
	}
}

// printStandbys prints a row for each cluster with sites.
func printStandbys(l *layout, clusters []client.ClusterSites) {
	var rows [][]any
	for _, c := range clusters {
		row := []any{cli.Cell(c.Cluster), cli.Cell(c.Active), cli.Cell(c.Standby), c.State, "-", "-", "-", "-"}
		if c.Leader != "" {
			copy(row[4:], []any{fmt.Sprintf("%d of %d", c.StandbysUp, c.Standbys), cli.Grouped(c.LagMessages), cli.BytesText(c.LagBytes), fmt.Sprintf("%.1fs", c.Lag.Seconds())})
		}
		rows = append(rows, row)
	}
	l.table([]cli.Column{
		{Title: "cluster", Elastic: true}, {Title: "active"}, {Title: "standby"}, {Title: "state"},
		{Title: "standbys", Spare: 1}, {Title: "lag"}, {Title: "size", Spare: 2}, {Title: "behind"},
	}, rows)
	if slices.ContainsFunc(clusters, func(c client.ClusterSites) bool { return c.State == "no leader" }) {
		l.say("perdure status says why a cluster has no leader")
	}
}

// standbyText says the same as a row of printStandbys.
func standbyText(c *client.ClusterSites) string {
	text := fmt.Sprintf("active in site %s, standby in %s: %s", cli.Cell(c.Active), cli.Cell(c.Standby), c.State)
	if c.Leader == "" {
		return text
	}
	return fmt.Sprintf("%s; lag in messages %s, size %s, behind %.1fs", text, cli.Grouped(c.LagMessages), cli.BytesText(c.LagBytes), c.Lag.Seconds())
}

func entryText(at time.Time) string {
	return fmt.Sprintf("%s (%s ago)", at.Local().Format("2006-01-02 15:04:05.000"), cli.BriefTime(max(time.Since(at), 0)))
}

func warn(p *cli.Program, warnings ...string) {
	for _, warning := range warnings {
		fmt.Fprintf(p.Stderr, "perdure: warning: %s\n", usertext.Shown(warning))
	}
}

// switchPatience is how long site switch waits without --timeout.
const switchPatience = 2 * time.Minute

func siteSwitchCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "switch SITE",
		Short: "Make a site the active one, without a loss",
		Long: "Moves the votes of all clusters with sites, and then the core servers, to the site. The other site\n" +
			"stands by afterwards. A switch needs a majority in both sites. It loses and copies nothing: clients\n" +
			"see a change of leader. It is also the way back after a promotion. You can repeat the command.\n\n" +
			"It waits for 2 minutes, or for --timeout. If the switch has begun and is not finished, the exit\n" +
			"status is 3. Keep both sites running then.",
		Example: "  perdure site switch west\n  perdure site switch west --cluster main",
		Args:    cli.OneArg("SITE"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	cluster := cmd.Flags().String("cluster", "", "only this cluster; the core servers stay where they are")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		wait := cli.Wait{For: "the votes and the core servers to move to site " + cli.Cell(args[0]), Usual: switchPatience, Unfinished: switchUnfinished}
		wait.Lacks = func(ctx context.Context) []string {
			all, err := c.Admin().Sites(ctx)
			if err != nil {
				return nil
			}
			return switchLacks(all, args[0])
		}
		var done *admin.SiteSwitch
		if err := conn.Await(ctx, wait, func(ctx context.Context, _ *cli.Meter) (err error) {
			done, err = admin.New(c).SwitchSite(ctx, args[0], *cluster, owner.Options(p)...)
			return err
		}); err != nil {
			return err
		}
		if err := p.Print(*output, done, func(w io.Writer) {
			for _, name := range done.Clusters {
				fmt.Fprintf(w, "cluster %s is active in site %s\n", cli.Cell(name), cli.Cell(args[0]))
			}
			switch {
			case len(done.Warnings) > 0:
			case len(done.Core) > 0:
				fmt.Fprintf(w, "the core servers are %s\n", cli.Cell(strings.Join(done.Core, ",")))
			case len(done.Clusters) == 0:
				fmt.Fprintf(w, "site %s is active already\n", cli.Cell(args[0]))
			}
		}); err != nil {
			return err
		}
		return cli.Incomplete(switchUnfinished, done.Warnings)
	})
}

const switchUnfinished = "the switch is not finished"

// switchLacks says what a switch to a site waits for. It returns nothing if none is under way.
func switchLacks(all *client.Sites, site string) (lacks []string) {
	for _, c := range all.Clusters {
		if c.Switching && c.Active == site {
			lacks = append(lacks, "cluster "+c.Cluster+" has not moved its votes yet")
		}
	}
	if slices.ContainsFunc(all.Sites, func(s client.Site) bool { return s.Name == site && s.GetsRealm }) {
		lacks = append(lacks, "the core servers have not moved yet")
	}
	if len(lacks) == 0 {
		return nil
	}
	return append(append(lacks, all.Warnings...), "keep both sites running, and repeat the command to wait for it")
}

func siteReleaseCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release SITE",
		Short: "Let clusters with standby: sync continue without their standby site",
		Long: "A cluster with standby: sync confirms nothing while its standby site is away. After this command\n" +
			"it continues alone. It is protected again, by itself, when the site has caught up.\n\n" +
			"Make sure that nobody promotes the site meanwhile. A release in one site and a promotion in the\n" +
			"other split the brain: both sites confirm messages, and those of one are set aside later.",
		Example: "  perdure site release west\n  perdure site release west --cluster main",
		Args:    cli.OneArg("SITE"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cluster := cmd.Flags().String("cluster", "", "only this cluster")
	return conn.RunCall(func(ctx context.Context, c *client.Client, args []string) error {
		done, err := admin.New(c).ReleaseSite(ctx, args[0], *cluster)
		if err != nil {
			return err
		}
		if len(done.Clusters) > 0 {
			done.Warnings = append([]string{"this release and a promotion of site " + args[0] + " together split the brain"}, done.Warnings...)
		}
		if err := p.Print(*output, done, func(w io.Writer) {
			for _, name := range done.Clusters {
				if !slices.Contains(done.Unfinished, name) {
					fmt.Fprintf(w, "cluster %s continues without site %s until that has caught up\n", cli.Cell(name), cli.Cell(args[0]))
				}
			}
			if len(done.Clusters) == 0 {
				fmt.Fprintln(w, "no cluster has standby: sync, so none waits for the site")
			}
			warn(p, done.Warnings...)
		}); err != nil {
			return err
		}
		return cli.Incomplete("the release is recorded, but these clusters have not heard of it", done.Unfinished)
	})
}
