package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/internal/usertext"
)

// mixedLinks says what copies from several times mean for links.
const mixedLinks = "the older copy of a link's destination lacks what has crossed since, unless the source retains it"

// chooseBackup returns what perdure restore reads, or tells the operator how to choose.
func chooseBackup(ctx context.Context, p *cli.Program, place *backups.Place, newest bool, output cli.Format) (*backups.Choice, error) {
	choose := place.Choose
	if newest {
		choose = place.Newest
	}
	choice, err := choose(ctx)
	undecided, ok := errors.AsType[*backups.UndecidedError](err)
	if !ok {
		return choice, err
	}
	if undecided.TwoRealms {
		return nil, cli.Failuref(cli.ReasonFailed, "nothing was changed: %w; perdure backup ls shows their messages", err)
	}
	commands := []string{"perdure restore " + cli.ShellQuote(place.String()) + " --newest"}
	for _, e := range undecided.Backups {
		if e.State != backups.Damaged {
			commands = append(commands, "perdure restore "+cli.ShellQuote(e.Dir))
		}
	}
	if output == cli.FormatJSON {
		return nil, cli.Failuref(cli.ReasonFailed, "nothing was changed: %w; run %s", err, strings.Join(commands, ", or "))
	}
	var rows [][]any
	for _, e := range undecided.Backups {
		if len(e.Copies()) == 0 {
			rows = append(rows, []any{e.Name, statecli.AgeOfBackup(e), "-", "-", string(e.State)})
		}
		for _, c := range e.Copies() {
			rows = append(rows, []any{e.Name, statecli.AgeOfBackup(e), c.Name, messagesText(ctx, c.Open), stateOfCopy(c)})
		}
		for _, c := range e.Missing() {
			rows = append(rows, []any{e.Name, statecli.AgeOfBackup(e), c.Name, "-", "missing"})
		}
	}
	cli.PrintTable(p.Stderr, []string{"backup", "age", "cluster", "messages", "copy"}, rows)
	fmt.Fprintln(p.Stderr, usertext.Shown(undecided.Backups[0].Name+": "+undecided.Backups[0].Why))
	fmt.Fprintf(p.Stderr, "\nTo take the newest copy of each cluster:\n  %s\nThen %s.\n--check names such links.\n\n", commands[0], mixedLinks)
	fmt.Fprintf(p.Stderr, "To take one backup, whose missing clusters begin empty:\n  %s\n\n", strings.Join(commands[1:], "\n  "))
	return nil, cli.Failuref(cli.ReasonFailed, "nothing was changed: %w; run one of these commands, with your other flags", err)
}

func stateOfCopy(c backups.Copy) string {
	switch {
	case !c.Whole():
		return "damaged"
	case c.Service != "":
		return "made without a leader"
	}
	return "whole"
}

// verifyChoice verifies a backup, and prints its warnings. Before a restoration, these include its gaps.
func verifyChoice(ctx context.Context, p *cli.Program, place *backups.Place, b *backups.Choice, restores bool) error {
	if err := statecli.WarnOfOthers(ctx, p, place, b); err != nil {
		return err
	}
	if restores {
		size, _ := backups.Totals(b.Manifest)
		statecli.WarnOfDownloads(p, b.KeepDownloads(size))
	}
	meter := p.Meter(cli.Step{What: "checking " + b.Dir})
	err := b.Verify(ctx)
	meter.End()
	if err != nil && b.Dir != place.String() {
		return fmt.Errorf("%s: %w; perdure backup ls shows the other backups", b.Dir, err)
	} else if err != nil {
		return err
	}
	if restores {
		for _, gap := range b.Manifest.Gaps() {
			fmt.Fprintf(p.Stderr, "perdure: warning: the backup is not complete: %s\n", gap)
		}
		for _, c := range b.Manifest.Missing {
			fmt.Fprintf(p.Stderr, "perdure: warning: cluster %s begins empty\n", cli.Cell(c.Name))
		}
	}
	for _, note := range b.Notes() {
		fmt.Fprintf(p.Stderr, "perdure: warning: %s\n", note)
	}
	return nil
}
