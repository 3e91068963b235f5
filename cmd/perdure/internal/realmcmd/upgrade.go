package realmcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// UpgradeView is the output of `realm upgrade -o json`.
type UpgradeView struct {
	Raised []admin.Raised `json:"raised"`
	// Defaults have got their safe value, or would get it with --dry-run.
	Defaults []OldDefault `json:"defaults"`
	Matchers []OldMatcher `json:"matchers"`
}

const closesWayBack = "This closes the way back: releases that lack the level then refuse the data directories and saved states."

// upgradeCommand returns perdure realm upgrade.
func upgradeCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Raise the realm to the newest level, and make its defaults safe",
		Long: closesWayBack + "\n\n" +
			"A level says which corrections of replicated behaviour are in force. A new realm begins at the newest one.\n" +
			"After an upgrade, this command raises it everywhere. All servers must run this release.\n\n" +
			"It then gives the safe default to each element of release 0.6, also in a restored backup: limits refuse,\n" +
			"retentions keep their time, maps are independent, and failed messages are kept. If the old behaviour of\n" +
			"an element is in use, it changes no default, and prints the line for either choice. It deletes no message\n" +
			"and no value. You can repeat the command.\n\n" +
			"A matcher of 0.6 with true or false keeps its meaning. The command lists each, with the spelling for either meaning.",
		Example: "  perdure realm upgrade --dry-run\n" +
			"  perdure realm upgrade --yes -o json",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cli.YesFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only list the defaults that would change, and those that need your choice")
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		if err := p.CheckYes(cmd, *yes || *dryRun); err != nil {
			return err
		}
		if !*yes && !*dryRun {
			fmt.Fprintln(p.Stderr, closesWayBack)
			if p.Ask("Continue? [y/N]") != "y" {
				return errDeclined
			}
		}
		return conn.Call(cmd.Context(), "realm upgrade", func(ctx context.Context, c *client.Client) error {
			return upgrade(ctx, p, c, *output, *dryRun)
		})
	})
}

// upgrade raises the levels first, because some choices need the newest one.
func upgrade(ctx context.Context, p *cli.Program, c *client.Client, output cli.Format, dryRun bool) (err error) {
	view := UpgradeView{Raised: []admin.Raised{}}
	if !dryRun {
		view.Raised, err = admin.New(c).RaiseLevels(ctx)
	}
	if output == cli.FormatTable {
		printRaised(p, view.Raised)
	}
	if err != nil && len(view.Raised) > 0 {
		return fmt.Errorf("the realm has level %d, but not all clusters have; repeat the command: %w", view.Raised[0].Level, err)
	}
	if err != nil {
		return err
	}
	s, err := takeSurvey(ctx, admin.New(c))
	if err != nil {
		return err
	}
	if !dryRun {
		if err := s.undecided(p, output); err != nil {
			return err
		}
		if err := s.makeSafe(ctx, admin.New(c)); err != nil {
			return err
		}
	}
	view.Defaults, view.Matchers = s.defaults, s.matchers
	if dryRun && s.levelWaits != "" {
		fmt.Fprintf(p.Stderr, "perdure: %s\nperdure: the upgrade raises the level even if it then stops for your choice. %s\n", s.levelWaits, closesWayBack)
	}
	noteUnlisted(ctx, p, admin.New(c))
	if output == cli.FormatJSON {
		return p.WriteJSON(p.Stdout, view)
	}
	printDefaults(p, s.defaults, dryRun)
	printMatchers(p, s.matchers)
	return nil
}

// noteUnlisted names the passwords without a user. Release 0.6 has kept those of removed users, and they would open a later user of the same name.
func noteUnlisted(ctx context.Context, p *cli.Program, a *admin.Client) {
	all, err := a.Users(ctx)
	if err != nil || !all.Secured { // a dry run needs no permission to list users
		return
	}
	for _, u := range all.Users {
		if !u.Defined {
			const format = "perdure: the definition does not list a user who has a password; unless you will add that user, run perdure user delete %s\n"
			fmt.Fprintf(p.Stderr, format, cli.ShellQuote(u.Name))
		}
	}
}

func printDefaults(p *cli.Program, list []OldDefault, dryRun bool) {
	if len(list) == 0 && dryRun {
		fmt.Fprintln(p.Stdout, "all defaults are safe")
	}
	for _, d := range list {
		switch {
		case d.InUse != "":
			fmt.Fprintln(p.Stdout, d.choices())
		case dryRun:
			fmt.Fprintf(p.Stdout, "%s would become safe: %s\n", usertext.Shown(d.Element), d.Becomes)
		default:
			fmt.Fprintf(p.Stdout, "%s is safe now: %s\n", usertext.Shown(d.Element), d.Becomes)
		}
	}
}

func printRaised(p *cli.Program, list []admin.Raised) {
	for _, r := range list {
		group := "the realm"
		if r.Cluster != "" {
			group = "cluster " + usertext.Shown(r.Cluster)
		}
		if r.Before < r.Level {
			fmt.Fprintf(p.Stdout, "%s rose from level %d to %d\n", group, r.Before, r.Level)
		} else {
			fmt.Fprintf(p.Stdout, "%s has level %d already\n", group, r.Level)
		}
	}
}
