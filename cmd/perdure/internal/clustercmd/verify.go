package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func clusterVerifyCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify [CLUSTER...]",
		Short: "Read all stored messages on all replicas, and repair damage",
		Long: "Each replica reads its data from the disk, more slowly while clients write, and gets damaged entries from the others.\n" +
			"Its server also checks the files that its next start needs, and writes a missing or damaged one again if it can.\n" +
			"Clients continue meanwhile. Servers do the same by themselves, slowly, about once a week.\n" +
			"Without a CLUSTER, all are verified. The exit status is 4 if damage remains, or a replica was not read.",
		Example: "  perdure cluster verify\n" +
			"  perdure cluster verify main -o json",
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, names []string) (err error) {
		if len(names) == 0 {
			if names, err = cli.RealmNames(ctx, c, cli.ClusterNames); err != nil {
				return err
			}
		}
		all := admin.Verification{Whole: true, Replicas: []admin.VerifiedReplica{}}
		for _, name := range names {
			v, err := verifyCluster(ctx, p, c, name)
			if err != nil {
				return err
			}
			all.Whole, all.Replicas = all.Whole && v.Whole, append(all.Replicas, v.Replicas...)
		}
		err = p.Print(*output, all, func(w io.Writer) { printVerification(&layout{w: w, width: p.Width()}, all.Replicas) })
		if !all.Whole {
			err = errors.Join(err, &cli.NeedsAttention{What: "not all replicas are known to be whole"})
		}
		return err
	})
}

func verifyCluster(ctx context.Context, p *cli.Program, c *client.Client, name string) (*admin.Verification, error) {
	meter := p.Meter(cli.Step{What: "verifying " + cli.Cell(name)})
	defer meter.End()
	return admin.New(c).VerifyCluster(ctx, name, func(v *admin.Verification) {
		meter.Update(func(s *cli.Step) { s.Done, s.Total = v.Bytes() })
	})
}

func printVerification(l *layout, replicas []admin.VerifiedReplica) {
	for _, r := range replicas {
		found := fmt.Sprintf("%s read, %s repaired", cli.BytesText(r.Bytes), cli.Grouped(r.Repaired))
		switch {
		case r.Unverified != "":
			found = "not verified: " + r.Unverified
		case len(r.Problems) > 0:
			found = "damaged; " + found
		case r.InMemory && r.Repaired == 0:
			found = "in memory, nothing to read"
		default:
			found = "whole; " + found
		}
		l.say("cluster %s, service %s on server %s: %s", cli.Cell(r.Cluster), cli.Cell(r.Service), cli.Cell(r.Server), found)
		for _, problem := range r.Problems {
			l.say("  %s", problem)
		}
	}
	if len(replicas) == 0 {
		l.say("no clusters yet: perdure realm apply FILE")
	}
}
