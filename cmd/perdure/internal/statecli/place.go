package statecli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// Places opens the directories, buckets and state files that a command names.
type Places struct {
	p        *cli.Program
	cmd      *cobra.Command
	patience func() time.Duration
}

// PlacesOf is for a command that connects to servers. Its --timeout also limits the wait for a bucket.
func PlacesOf(p *cli.Program, cmd *cobra.Command, conn *cli.Connection) Places {
	return Places{p, cmd, func() time.Duration { return conn.Patience(backups.Patience) }}
}

// PlacesFlag declares --timeout for a command that needs no server.
func PlacesFlag(p *cli.Program, cmd *cobra.Command) Places {
	timeout := cmd.Flags().Duration("timeout", backups.Patience, "how long to wait for a bucket that makes no progress")
	return Places{p, cmd, func() time.Duration { return *timeout }}
}

// Open returns a place that says what it waits for. The caller closes it.
func (s Places) Open(name string) (*backups.Place, error) {
	patience := s.patience()
	if patience <= 0 && backups.InBucket(name) {
		return nil, cli.Usagef(s.cmd, "--timeout %v: it must be positive", patience)
	}
	place, err := backups.Open(name, s.p.Environ)
	if err != nil {
		return nil, cli.Usagef(s.cmd, "%w", err)
	}
	place.SetPatience(patience, func(cause error) {
		if output := s.cmd.Flags().Lookup("output"); output == nil || output.Value.String() != "json" || s.cmd.Name() == "export" {
			fmt.Fprintf(s.p.Stderr, "perdure: waiting for the bucket, for %v at most (--timeout): %s\n", patience, usertext.Shown(cause.Error()))
		}
	})
	return place, nil
}

// WarnOfDownloads explains an error with which a download is not kept.
func WarnOfDownloads(p *cli.Program, err error) {
	if err != nil {
		fmt.Fprintf(p.Stderr, "perdure: warning: each state is downloaded several times, unless TMPDIR names a directory with room: %v\n", err)
	}
}

// BackupFailure adds the command line's reason to an error of package backup.
func BackupFailure(err error) error {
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

// WarnOfOthers names the backups that the operator may want instead of a choice.
func WarnOfOthers(ctx context.Context, p *cli.Program, place *backups.Place, choice *backups.Choice) error {
	for _, e := range choice.Passed {
		if !slices.ContainsFunc(choice.Mixed, func(c backups.Copy) bool { return c.In == e }) {
			fmt.Fprintf(p.Stderr, "perdure: warning: the newer backup %s is not used: %s\n", e.Dir, usertext.Shown(e.Why))
		}
	}
	for _, c := range choice.Mixed {
		if c.In.Dir != choice.Dir {
			fmt.Fprintf(p.Stderr, "perdure: warning: cluster %s comes from %s, which is %s old\n", cli.Cell(c.Name), c.In.Dir, AgeOfBackup(c.In))
		}
	}
	e, err := place.OtherRealm(ctx, choice.Dir)
	if e != nil {
		fmt.Fprintf(p.Stderr, "perdure: warning: two realms have used the place, as after an earlier restore or a rehearsal; "+
			"to restore the other one, give %s\n", e.Dir)
	}
	return err
}

func AgeOfBackup(e *backups.Entry) string {
	return max(0, time.Since(e.Made)).Round(time.Second).String()
}
