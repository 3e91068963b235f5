package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func clusterHealthCommand(p *cli.Program) *cobra.Command {
	wait := false
	cmd := &cobra.Command{
		Use:   "health [CLUSTER...]",
		Short: "Say whether clusters need attention, and what to do",
		Long: "A cluster is healthy if it has a leader, all its services have a vote and are up to date, and it\n" +
			"is not suspended. Without a CLUSTER, all are checked. The exit status is 4 if one needs attention.\n" +
			"perdure status --check also checks the core servers.",
		Example: "  perdure cluster health\n" +
			"  perdure cluster health main --wait --timeout 2m\n" +
			"  perdure cluster health -o json",
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all are healthy, for as long as --timeout says")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, args []string) error {
		meter := p.Meter(cli.Step{What: "checking the clusters"})
		defer meter.End()
		view, err := health.Check(ctx, c, health.Options{Clusters: args, Wait: wait, Progress: func(r *health.Report) { meter.Note(firstProblem(r)) }})
		if err != nil {
			return err
		}
		err = p.Print(*output, view, func(w io.Writer) { printReport(&layout{w: w, width: p.Width()}, view) })
		return errors.Join(err, needsAttention(view))
	})
}

// firstProblem says what the clusters are waiting for. It is empty if all is well.
func firstProblem(r *health.Report) string {
	for _, h := range r.Clusters {
		if len(h.Problems) > 0 {
			p := h.Problems[0]
			p.Do = ""
			return p.String()
		}
	}
	return ""
}

func printReport(l *layout, v *health.Report) {
	for i := range v.Clusters {
		h := &v.Clusters[i]
		l.say("cluster %s: %v", cli.Cell(h.Name), h)
		for _, problem := range h.Problems {
			l.say("  %v", problem)
		}
	}
	if len(v.Clusters) == 0 {
		l.say("no clusters yet: perdure realm apply FILE")
	}
}

// needsAttention returns the error that sets the exit status, or nil if all is well.
func needsAttention(view *health.Report) error {
	ill := 0
	for _, h := range view.Clusters {
		if !h.Healthy {
			ill++
		}
	}
	if ill == 0 {
		return nil
	}
	verb := "need"
	if ill == 1 {
		verb = "needs"
	}
	return &cli.NeedsAttention{What: fmt.Sprintf("%d of %s %s attention", ill, cli.CountOf(len(view.Clusters), "cluster"), verb)}
}
