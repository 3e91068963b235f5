package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// BackupCommand returns perdure backup.
func BackupCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup DIR",
		Short: "Copy the realm definition and all clusters",
		Long: "Writes the realm definition and a state file of each cluster into DIR, while clients continue.\n" +
			"Each file has the state of the cluster's leader at one entry of its log. DIR must be new or\n" +
			"empty, or hold an unfinished backup. The command writes the list of the files and their sums\n" +
			"last, after it has proved that they can be restored. Without that list, DIR is not a backup. Use\n" +
			"perdure restore to load it. perdure cluster backup copies a single cluster.\n\n" +
			"If a cluster has no leader, the command copies one of its services. If none of its services\n" +
			"runs, the command omits the cluster. It reports both, and ends with 3.\n\n" +
			"The command pauses links that form a cycle, while it copies their clusters. If it is\n" +
			"killed, repeat it with the same DIR, or resume the links in DIR/" + backup.PausedLinksFile + ".",
		Example: "  perdure backup /backups/2026-11-22\n" +
			"  perdure backup /backups/2026-11-22 -o json",
		Args: cli.OneArg("DIR"),
	}
	cmd.Flags().Bool("all", true, "has no effect")
	cmd.Flags().Lookup("all").Hidden = true
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := conn.Check(cmd); err != nil {
			return err
		}
		if err := backup.Prepare(args[0]); err != nil {
			return backupFailure(err)
		}
		var made *backup.Manifest
		failed := conn.Work(cmd.Context(), "backup", func(ctx context.Context, c *client.Client) (err error) {
			made, err = backup.Create(ctx, c, args[0], backup.WithVersion(cli.ReadVersion().Version), backup.WithProgress(backupMeter(p, "saved")))
			return err
		})
		if made != nil { // the backup may have gaps; then failed names them
			if err := printBackup(p, "backed up", args[0], made, nil, *output); err != nil {
				return err
			}
		}
		return backupFailure(failed)
	}
	return cmd
}

// backupFailure adds the command line's reason to an error of package backup.
func backupFailure(err error) error {
	var e *backup.Error
	if !errors.As(err, &e) {
		return err
	}
	switch e.Reason {
	case backup.Different, backup.Incomplete, backup.NotEmpty:
		return cli.Failuref(string(e.Reason), "%w", err)
	}
	return cli.Failuref(cli.ReasonFailed, "%w", err)
}

// backupMeter returns a function that shows the progress of one state file after the other.
func backupMeter(p *cli.Program, what string) func(backup.Progress) {
	var meter *StateMeter
	return func(now backup.Progress) {
		switch {
		case now.Ended:
			meter.End()
			meter = nil
		case meter == nil:
			meter = NewStateMeter(p, what)
		default:
			meter.Of(now.Cluster)(now.StateProgress)
		}
	}
}

// BackupResult is the output of `backup -o json` and `restore -o json`.
type BackupResult struct {
	Dir string `json:"dir"`
	*backup.Manifest
	Left    []string `json:"left_as_is,omitempty"`
	Servers []string `json:"servers,omitempty"` // that a restoration needs; only of restore --check
}

// printBackup prints the clusters that were backed up or restored. left are the clusters that a
// restoration did not change.
func printBackup(p *cli.Program, what, dir string, m *backup.Manifest, left []string, output cli.Format) error {
	return p.Print(output, BackupResult{Dir: dir, Manifest: m, Left: left}, func(w io.Writer) {
		var rows [][]any
		for _, c := range m.Clusters {
			rows = append(rows, []any{c.Name, c.File.Name, cli.BytesText(c.Bytes), cli.Grouped(c.Messages), cli.Grouped(c.Applied), c.StateHash[:min(16, len(c.StateHash))]})
		}
		if len(rows) > 0 {
			cli.PrintTable(w, []string{"cluster", "file", "size", "messages", "entry", "state hash"}, rows)
		}
		for _, name := range left {
			fmt.Fprintf(w, "cluster %s: was %s and resumed before, so it is not changed\n", cli.Cell(name), what)
		}
		if done := len(m.Clusters) - len(left); done > 0 || len(left) == 0 {
			fmt.Fprintf(w, "%s: realm %s, revision %v, and %s: %s\n", dir, cli.Cell(m.Realm), usertext.Revision(m.Revision), cli.CountOf(done, "cluster"), what)
		} else {
			fmt.Fprintf(w, "%s: nothing is %s\n", dir, what)
		}
	})
}
