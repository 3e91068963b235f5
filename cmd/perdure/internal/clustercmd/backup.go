package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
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
			"With --keep-last, DIR holds a series: each backup gets a new folder there. After a good one, the\n" +
			"command deletes all but the newest. DIR may be s3://BUCKET/PREFIX, which always holds a series.\n" +
			bucketHelp + "\n\n" +
			"If a cluster has no leader, the command copies one of its services. If none of its services\n" +
			"runs, the command omits the cluster. It reports both, and ends with 3.\n\n" +
			"The command pauses links that form a cycle, while it copies their clusters. If it is\n" +
			"killed, they continue within 30 seconds.",
		Example: "  perdure backup /backups/2026-11-22\n" +
			"  perdure backup /backups/2026-11-22 -o json\n" +
			"  perdure backup s3://acme-backups/perdure --keep-last 14",
		Args: cli.OneArg("DIR"),
	}
	cmd.Flags().Bool("all", true, "has no effect")
	cmd.Flags().Lookup("all").Hidden = true
	keep := cmd.Flags().Int("keep-last", 0, "add the backup to a series in DIR, and keep this many good ones")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := conn.Check(cmd); err != nil {
			return err
		}
		if *keep < 0 || *keep == 0 && cmd.Flags().Changed("keep-last") {
			return cli.Usagef(cmd, "--keep-last %d: it must be at least 1", *keep)
		}
		places := statecli.PlacesOf(p, cmd, conn)
		place, err := places.Open(args[0])
		if err != nil {
			return err
		}
		defer place.Close()
		series := *keep > 0 || backups.InBucket(args[0])
		if series {
			err = place.Prepare(cmd.Context())
		} else {
			err = backup.Prepare(args[0])
		}
		if errors.Is(err, backup.Occupied) && !series {
			if recent, _ := place.Recent(cmd.Context()); len(recent) > 0 { // it only improves the advice
				return cli.Failuref(cli.ReasonFailed, "%s holds a series of backups; give --keep-last to add one", place)
			}
		}
		if err != nil {
			return statecli.BackupFailure(err)
		}
		made := &backups.Added{Dir: args[0]}
		failed := conn.Work(cmd.Context(), "backup", func(ctx context.Context, c *client.Client) (err error) {
			opts := []backup.Option{backup.WithVersion(cli.ReadVersion().Version), backup.WithProgress(backupMeter(p, "saved"))}
			if series {
				made, err = place.Add(ctx, c, *keep, opts...)
			} else {
				made.Manifest, err = backup.Create(ctx, c, args[0], opts...)
			}
			if errors.Is(err, client.ErrPermissionDenied) {
				return fmt.Errorf("this user needs the permission backup: %w", err)
			}
			return err
		})
		if made != nil && made.Manifest != nil { // the backup may have gaps; then failed names them
			for _, warning := range []error{made.Remains, made.Untidy} {
				if warning != nil {
					fmt.Fprintln(p.Stderr, "perdure: warning: "+usertext.Shown(warning.Error()))
				}
			}
			result := BackupResult{Dir: made.Dir, Manifest: made.Manifest, Deleted: made.Deleted, messages: messagesIn(places, made.Dir)}
			if err := printBackup(p, "backed up", result, *output); err != nil {
				return err
			}
		}
		return statecli.BackupFailure(failed)
	}
	cmd.AddCommand(backupListCommand(p))
	return cmd
}

// bucketHelp names the usual settings of a bucket.
const bucketHelp = "A bucket needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and outside AWS also AWS_ENDPOINT_URL.\n" +
	"The command waits five minutes for a bucket that makes no progress, or as long as --timeout says."

// BackupList is the output of `backup ls -o json`.
type BackupList struct {
	Backups  []*backups.Entry `json:"backups"`
	LastGood string           `json:"last_good,omitempty"` // its name
}

func backupListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls DIR",
		Short: "List the backups in a directory or a bucket",
		Long: "Lists the backups in DIR or s3://BUCKET/PREFIX, the oldest first, and names the last good one. It\n" +
			"needs no server. A good backup has no gaps, has passed its check, and still has all its files.\n" +
			"The command compares only their sizes; perdure restore --check reads them.\n" + bucketHelp,
		Example: "  perdure backup ls /backups\n" +
			"  perdure backup ls s3://acme-backups/perdure -o json",
		Args: cli.OneArg("DIR"),
	}
	places := statecli.PlacesFlag(p, cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		place, err := places.Open(args[0])
		if err != nil {
			return err
		}
		defer place.Close()
		found, err := place.List(cmd.Context())
		if err != nil {
			return statecli.BackupFailure(err)
		}
		list := BackupList{Backups: append([]*backups.Entry{}, found...)}
		var unread []string // newer than the last good one
		summary := args[0] + " holds no good backup"
		for _, e := range found {
			if e.State == backups.Good {
				list.LastGood, summary, unread = e.Name, "the last good backup is "+e.Dir, nil
			} else if e.State == backups.Unreadable {
				unread = append(unread, e.Name)
			}
		}
		if err := p.Print(*output, list, func(w io.Writer) {
			printBackups(cmd.Context(), w, found)
			if len(unread) == 0 {
				fmt.Fprintln(w, usertext.Shown(summary))
			}
		}); err != nil {
			return err
		}
		return cli.Incomplete("the last good backup is not known, because these cannot be read", unread)
	}
	return cmd
}

// printBackups prints a table of backups, and what is wrong with them.
func printBackups(ctx context.Context, w io.Writer, found []*backups.Entry) {
	var rows [][]any
	for _, e := range found {
		made := "-"
		if !e.Made.IsZero() {
			made = e.Made.UTC().Format(time.RFC3339)
		}
		rows = append(rows, []any{e.Name, string(e.State), made, e.Realm, cli.BytesText(e.Bytes), messagesOfBackup(ctx, e)})
	}
	if len(rows) > 0 {
		cli.PrintTable(w, []string{"name", "state", "made", "realm", "size", "messages"}, rows)
	}
	for _, e := range found {
		if e.Why != "" {
			fmt.Fprintln(w, usertext.Shown(e.Name+": "+e.Why))
		}
	}
}

// backupMeter returns a function that shows the progress of one state file after the other.
func backupMeter(p *cli.Program, what string) func(backup.Progress) {
	var meter *statecli.Meter
	return func(now backup.Progress) {
		switch {
		case now.Ended:
			meter.End()
			meter = nil
		case meter == nil:
			meter = statecli.NewMeter(p, what)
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
	Deleted []string `json:"deleted,omitempty"` // the older backups of a series

	messages func(backup.Cluster) string // only in the table
}

// printBackup prints the clusters that were backed up or restored.
func printBackup(p *cli.Program, what string, r BackupResult, output cli.Format) error {
	dir, m, left := r.Dir, r.Manifest, r.Left
	return p.Print(output, r, func(w io.Writer) {
		var rows [][]any
		for _, c := range m.Clusters {
			hash := c.StateHash[:min(16, len(c.StateHash))]
			rows = append(rows, []any{c.Name, c.File.Name, cli.BytesText(c.Bytes), r.messages(c), cli.Grouped(c.Applied), hash})
		}
		if len(rows) > 0 {
			cli.PrintTable(w, []string{"cluster", "file", "size", "messages", "entry", "state hash"}, rows)
		}
		for _, name := range left {
			fmt.Fprintf(w, "cluster %s: was %s and resumed before, so it is not changed\n", cli.Cell(name), what)
		}
		for _, name := range r.Deleted {
			fmt.Fprintf(w, "%s: deleted\n", name)
		}
		if done := len(m.Clusters) - len(left); done > 0 || len(left) == 0 {
			fmt.Fprintf(w, "%s: realm %s, revision %v, and %s: %s\n", dir, cli.Cell(m.Realm), usertext.Revision(m.Revision), cli.CountOf(done, "cluster"), what)
		} else {
			fmt.Fprintf(w, "%s: nothing is %s\n", dir, what)
		}
	})
}
