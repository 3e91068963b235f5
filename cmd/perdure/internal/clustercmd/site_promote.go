package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/usertext"
)

func sitePromoteCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "promote SITE",
		Short: "Continue in the standby site after the active site was lost",
		Long: "Makes the site the active one of the realm and of all clusters with sites. A cluster loses the\n" +
			"changes that this site lacks, unless it was protected by standby: sync, and not released. All locks\n" +
			"are lost. The other site stops at its first contact, and sets its data aside for perdure site lost.\n\n" +
			"The command first shows what each cluster continues with, and asks you to type the name of the\n" +
			"realm. It refuses while a leader in the other site answers. Repeat it after an interruption.\n" +
			"If only the servers of one cluster are lost, and the realm has a leader, give --cluster.\n\n" +
			"Make sure that the other site is down. If it is only cut off, it continues for its own clients\n" +
			"with standby: async, or after perdure site release. That splits the brain.",
		Example: "  perdure site promote west --dry-run\n" +
			"  perdure site promote west --yes-lose-data shop\n" +
			"  perdure site promote west --cluster main",
		Args: cli.OneArg("SITE"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cmd.Flags().String("yes-lose-data", "", "name of the realm, for scripts: do not ask")
	release := cmd.Flags().Bool("release", false, "also promote clusters that may lose confirmed messages in spite of standby: sync, or have no log")
	cluster := cmd.Flags().String("cluster", "", "only this cluster; the realm and the other clusters stay where they are")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what each cluster would continue with")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		site := args[0]
		plan, err := admin.New(c).PlanClusterPromotion(ctx, site, *cluster)
		switch {
		case err != nil:
			return err
		case plan.Already:
			return p.Printf(*output, plan, "site %s is active already; nothing was changed\n", cli.Cell(site))
		case *dryRun || *output == cli.FormatTable:
			if err := p.Print(*output, plan, func(w io.Writer) { printPromotion(&layout{w: w, width: p.Width()}, site, plan) }); err != nil || *dryRun {
				return err
			}
		}
		if i := slices.IndexFunc(plan.Clusters, func(c admin.PromotedCluster) bool { return c.NeedsRelease != "" }); i >= 0 && !*release {
			return cli.Failuref("SITE_REFUSED", "nothing was changed: cluster %s: %s; start the other site if you can, or add --release to accept that",
				cli.Cell(plan.Clusters[i].Cluster), usertext.Shown(plan.Clusters[i].NeedsRelease))
		}
		if err := cli.Consent(p, cmd, "realm", plan.Realm, *yes); err != nil {
			return err
		}
		var done *admin.Promotion
		wait := cli.Wait{For: "the clusters to serve in site " + cli.Cell(site), Usual: time.Hour}
		if err := conn.Await(ctx, wait, func(ctx context.Context, _ *cli.Meter) (err error) {
			done, err = admin.New(c).PromoteCluster(ctx, site, *cluster, plan.Realm, *release)
			return err
		}); err != nil {
			return partlyPromoted(err, site, *cluster)
		}
		return p.Print(*output, done, func(w io.Writer) {
			if done.Cluster != "" {
				fmt.Fprintf(w, "cluster %s is active in site %s; start its other servers when you can\n", cli.Cell(done.Cluster), cli.Cell(site))
			} else {
				fmt.Fprintf(w, "site %s is active, with promotion %d; start the other site with its data when you can\n", cli.Cell(site), done.Number)
			}
			warn(p, slices.DeleteFunc(done.Warnings, func(text string) bool { return slices.Contains(plan.Warnings, text) })...)
		})
	})
}

// partlyPromoted makes a partial result of a promotion after which a cluster does not serve.
func partlyPromoted(err error, site, cluster string) error {
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok || refusal.Cause != cause.PartlyPromoted {
		return err
	}
	done := "site " + site + " is promoted"
	if cluster != "" {
		done = "cluster " + cluster + " is promoted"
	}
	return cli.Incomplete(done, []string{strings.TrimPrefix(refusal.Message, done+", but ")})
}

// printPromotion says what a promotion would keep and lose.
func printPromotion(l *layout, site string, plan *admin.Promotion) {
	defer l.end()
	var rows [][]any
	for _, c := range plan.Clusters {
		source, last := cli.Cell(c.Source), "-"
		if !c.LastEntry.IsZero() {
			last = entryText(c.LastEntry)
		}
		switch {
		case c.Continues:
			source = "its own data"
		case c.Source == "":
			source = "no data"
		case c.File != "":
			source = "a file of " + source
		}
		rows = append(rows, []any{cli.Cell(c.Cluster), source, last, usertext.Shown(c.Loses)})
	}
	l.table([]cli.Column{{Title: "cluster", Elastic: true}, {Title: "continues with"}, {Title: "last change"}, {Title: "loses"}}, rows)
	l.say("")
	for _, c := range plan.Clusters {
		if c.NeedsRelease != "" {
			l.say("cluster %s needs --release: %s", cli.Cell(c.Cluster), usertext.Shown(c.NeedsRelease))
		} else if c.Doubt != "" {
			l.say("cluster %s: %s", cli.Cell(c.Cluster), usertext.Shown(c.Doubt))
		}
	}
	if len(plan.Missing) > 0 {
		l.say("these servers of site %s take no part: %s", cli.Cell(site), cli.Cell(strings.Join(plan.Missing, ",")))
	}
	for _, warning := range plan.Warnings {
		l.say("warning: %s", usertext.Shown(warning))
	}
	if slices.ContainsFunc(plan.Clusters, func(c admin.PromotedCluster) bool { return !c.UnlessReleasedAfter.IsZero() }) {
		l.say("warning: a site that is cut off does not learn of perdure site release; after one, all later changes are lost")
	}
	l.say("warning: if the other site still runs, with standby: async or after perdure site release, this splits the brain")
}
