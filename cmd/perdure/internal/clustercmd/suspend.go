package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// SuspendResult says what `cluster suspend` or `cluster resume` did to a cluster. Its JSON keys are
// stable.
type SuspendResult struct {
	Name      string `json:"name"`
	Suspended bool   `json:"suspended"`
	Recalled  uint64 `json:"recalled"`
}

func (d SuspendResult) String() string {
	switch {
	case !d.Suspended:
		return "resumed"
	case d.Recalled > 0:
		return "suspended; " + cli.CountOf(d.Recalled, "message") + " not acknowledged in time"
	}
	return "suspended"
}

// Suspend suspends a cluster, and waits until its messages are settled or the grace has ended. If the time
// is too short for that, the error names the cluster's suspend_grace.
func Suspend(ctx context.Context, c *client.Client, name string) (SuspendResult, error) {
	s, err := admin.New(c).SuspendCluster(ctx, name)
	if errors.Is(err, context.DeadlineExceeded) {
		err = suspending(ctx, c, name, err)
	}
	if err != nil {
		return SuspendResult{}, err
	}
	return SuspendResult{Name: name, Suspended: true, Recalled: s.Recalled}, nil
}

// suspending returns a better error than err if the cluster is suspended already and only the wait
// for acknowledgements took too long. Otherwise it returns err.
func suspending(ctx context.Context, c *client.Client, name string, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cli.LastLook)
	defer cancel()
	status, failed := StatusOf(ctx, c, name)
	if failed != nil || !status.Suspended {
		return err
	}
	r, failed := cli.Definition(ctx, c, 0, "")
	if failed != nil || r.Cluster(name) == nil {
		return err
	}
	grace := r.Cluster(name).Tuning.SuspendGrace
	return fmt.Errorf("cluster %s accepts no messages any more, and waits for acknowledgements; its suspend_grace is %v: repeat the command, or give it --timeout %v: %w",
		name, grace, grace+cli.DefaultTimeout, context.DeadlineExceeded)
}

func resumeCluster(ctx context.Context, c *client.Client, name string) (SuspendResult, error) {
	return SuspendResult{Name: name}, admin.New(c).ResumeCluster(ctx, name)
}

// clustersAtOnce limits how many clusters --all suspends or resumes at a time. Suspending one can
// take as long as its suspend_grace.
const clustersAtOnce = 32

// clusterVerb completes a command that suspends or resumes one cluster or all.
func clusterVerb(p *cli.Program, cmd *cobra.Command, do func(context.Context, *client.Client, string) (SuspendResult, error)) *cobra.Command {
	return oneOrAll(p, cmd, do, func(done []SuspendResult, output cli.Format) error { return printClusters(p, done, output) })
}

// oneOrAll completes a command that calls do for one cluster or for all, and then show with the
// results of those that succeeded.
func oneOrAll[R any](p *cli.Program, cmd *cobra.Command, do func(context.Context, *client.Client, string) (R, error), show func([]R, cli.Format) error) *cobra.Command {
	all := false
	cmd.Args = cli.OptionalArg("CLUSTER")
	cmd.Flags().BoolVar(&all, "all", false, "every cluster of the realm")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if all == (len(args) == 1) {
			return cli.Usagef(cmd, "give a CLUSTER, or --all%s", p.VariableHint(cmd, "all"))
		}
		if err := conn.Check(cmd); err != nil {
			return err
		}
		var done []R
		failed := conn.Call(cmd.Context(), "cluster "+cmd.Name(), func(ctx context.Context, c *client.Client) (err error) {
			names := args
			if all {
				if names, err = cli.RealmNames(ctx, c, cli.ClusterNames); err != nil {
					return err
				}
			}
			step := cli.Step{What: "cluster " + cmd.Name(), Noun: "cluster"}
			if len(names) > 1 {
				step.Total = uint64(len(names))
			}
			meter := p.Meter(step)
			defer meter.End()
			done, err = eachCluster(names, func(name string) (R, error) {
				defer meter.Update(func(s *cli.Step) { s.Done++ })
				return do(ctx, c, name)
			})
			return err
		})
		if len(done) == 0 && failed != nil {
			return failed
		}
		return errors.Join(failed, show(done, *output))
	}
	return cmd
}

// eachCluster calls do for clusters, several at a time. It returns the results of those that
// succeeded, in order, even if others failed.
func eachCluster[R any](names []string, do func(name string) (R, error)) ([]R, error) {
	results, errs := make([]R, len(names)), make([]error, len(names))
	slots := make(chan struct{}, clustersAtOnce)
	var wg sync.WaitGroup
	for i, name := range names {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			var err error
			if results[i], err = do(name); err != nil {
				errs[i] = fmt.Errorf("cluster %s: %w", name, err)
			}
		})
	}
	wg.Wait()
	done := []R{}
	for i, d := range results {
		if errs[i] == nil {
			done = append(done, d)
		}
	}
	return done, errors.Join(errs...)
}

// SuspendView is the output of `cluster suspend -o json` and `cluster resume -o json`.
type SuspendView struct {
	Clusters []SuspendResult `json:"clusters"`
}

func printClusters(p *cli.Program, done []SuspendResult, output cli.Format) error {
	return p.Print(output, SuspendView{done}, func(w io.Writer) {
		for _, d := range done {
			fmt.Fprintf(w, "cluster %s: %v\n", cli.Cell(d.Name), d)
		}
	})
}
