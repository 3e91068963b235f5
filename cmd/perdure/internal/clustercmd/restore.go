package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
)

// RestoreCommand returns perdure restore.
func RestoreCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Restore a backup of perdure backup",
		Long: "Checks every file in DIR, applies its realm definition to servers that have none, and loads the\n" +
			"clusters. It resumes them when all are loaded. The command changes nothing if servers are missing,\n" +
			"if they have another definition, or if a cluster has been used. After a failure, repeat it: it\n" +
			"continues. Clusters that were suspended again since then stay suspended.\n" +
			"If servers have only the definition of their setup, and never had a message, it replaces all they have.\n\n" +
			"DIR may be s3://BUCKET/PREFIX. If it holds a series, the command takes the newest good backup. If a\n" +
			"newer one with gaps has more, it changes nothing, and shows the choices: one backup, or --newest.\n" +
			bucketHelp + "\n\n" +
			"The definition names servers. If yours have other names, give --map-server.\n\n" +
			"--check proves without servers that DIR can be restored, and names the servers that it needs. It\n" +
			"ends with 1 if the backup is damaged or unfinished. It ends with 3 if the backup can be restored,\n" +
			"but has gaps, such as a missing cluster. With PERDURE_CHECK=true, give --check or --check=false.\n\n" +
			"The users of the backup get their passwords and rights back. So give --user, if the backup has users.\n" +
			"Empty servers with --tls-ca accept only client certificates. For them, give --tls-dir instead.",
		Example: "  perdure restore /backups/2026-11-22\n" +
			"  perdure restore /backups/2026-11-22 --check\n" +
			"  perdure restore s3://acme-backups/perdure\n" +
			"  perdure restore /backups/2026-11-22 --map-server s1=east,s2=west -o json",
		Args: cli.OneArg("DIR"),
	}
	check := cmd.Flags().Bool("check", false, "only prove that DIR can be restored; needs no server")
	cli.Alias(cmd, "check", "dry-run")
	newest := cmd.Flags().Bool("newest", false, "of a series, take the newest copy of each cluster, also from several backups")
	pairs := cmd.Flags().StringArray("map-server", nil, "OLD=NEW,...: server NEW gets the services of server OLD; repeatable")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		servers, err := parsePairs(cmd, "--map-server", "server", splitPairs(*pairs))
		if err == nil && !*check {
			err = conn.Check(cmd)
		}
		if err != nil {
			return err
		}
		place, err := statecli.PlacesOf(p, cmd, conn).Open(args[0])
		if err != nil {
			return err
		}
		defer place.Close()
		b, err := chooseBackup(cmd.Context(), p, place, *newest, *output)
		if err != nil {
			return statecli.BackupFailure(err)
		}
		defer b.Close()
		if err := verifyChoice(cmd.Context(), p, place, b, !*check); err != nil { // find damage before waiting for servers
			return statecli.BackupFailure(err)
		}
		result := BackupResult{Dir: b.Dir, Manifest: b.Manifest}
		result.messages = func(c backup.Cluster) string { return messagesText(cmd.Context(), b.File(c).Open) }
		needed, err := b.Servers(backup.WithServerMap(servers))
		if err != nil {
			return statecli.BackupFailure(err)
		}
		if *check {
			if err := printChecked(p, result, needed, *output); err != nil {
				return err
			}
			gaps := b.Manifest.Gaps()
			if b.Mixed != nil { // a store may have come to a cluster after its older copy
				gaps = append(gaps, b.Notes()...)
			}
			return cli.Incomplete("the backup is not complete", gaps)
		}
		notices := backup.WithNotices(func(text string) { fmt.Fprintf(p.Stderr, "perdure: %s\n", text) })
		if err := conn.Work(cmd.Context(), "restore", func(ctx context.Context, c *client.Client) (err error) {
			result.Left, err = b.Restore(ctx, c, backup.WithServerMap(servers), backup.WithProgress(backupMeter(p, "checked")), notices)
			return err
		}); err != nil {
			return choiceFailure(p, place, b, err)
		}
		return printBackup(p, "restored", result, *output)
	}
	return cmd
}

// printChecked prints the result of --check.
func printChecked(p *cli.Program, result BackupResult, servers []string, output cli.Format) error {
	result.Servers = servers
	what := "can be restored"
	if len(servers) > 0 {
		what += " to " + cli.Cell(strings.Join(servers, ", "))
	}
	return printBackup(p, what, result, output)
}

// choiceFailure is RestoreFailure for a backup that the command may have chosen.
func choiceFailure(p *cli.Program, place *backups.Place, b *backups.Choice, err error) error {
	if b.Mixed != nil {
		return RestoreFailure(err, "", b.Manifest)
	}
	if b.Dir != place.String() { // the series may have a newer one by then
		fmt.Fprintf(p.Stderr, "perdure: to repeat the command with the same backup, give %s\n", b.Dir)
	}
	return RestoreFailure(err, b.Dir, b.Manifest)
}

// RestoreFailure adds to the error of a failed restoration the commands that help. dir is empty if the files are of several backups.
func RestoreFailure(err error, dir string, m *backup.Manifest) error {
	var unfinished *backup.UnfinishedError
	var refused *backup.Error
	switch {
	case errors.As(err, &unfinished) && unfinished.Loaded:
		err = fmt.Errorf("cluster %s is loaded and not resumed; repeat the command: %w", unfinished.Cluster, unfinished.Err)
	case errors.As(err, &unfinished):
		err = fmt.Errorf("cluster %s: repeat the command to continue: %w", unfinished.Cluster, unfinished.Err)
	case m.Users != nil && (errors.Is(err, client.ErrUnauthenticated) || errors.Is(err, client.ErrPermissionDenied)):
		err = fmt.Errorf("the users of the backup are restored, and have their rights again; repeat the command with --user and one of them: %w", err)
	case errors.As(err, &refused) && refused.Reason == backup.NotEmpty && dir != "":
		for _, c := range m.Clusters {
			if c.Name == refused.Cluster {
				err = fmt.Errorf("%w, or delete its messages and replace them with perdure cluster suspend %[2]s and perdure cluster load %[2]s %[3]s --replace",
					err, cli.ShellQuote(c.Name), cli.ShellQuote(strings.TrimSuffix(dir, "/")+"/"+c.File.Name))
			}
		}
	}
	return statecli.BackupFailure(err)
}

// splitPairs splits the values that are lists of pairs, as --core takes them. Other commas belong to a name.
func splitPairs(values []string) (pairs []string) {
	for _, value := range values {
		parts := strings.Split(value, ",")
		if slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(part, "=") }) {
			parts = []string{value}
		}
		pairs = append(pairs, parts...)
	}
	return pairs
}
