package realmcmd

import (
	"bytes"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

func rollbackCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollback REV",
		Short: "Apply an earlier revision again",
		Long: "Shows what would change, asks, and applies the document of the earlier revision as a new one. As with\n" +
			"perdure realm apply, stored messages are deleted only with --allow-delete. Messages that were deleted\n" +
			"since that revision do not return. The section security is removed only with --allow-open.",
		Example: "  perdure realm rollback 3\n" +
			"  perdure realm rollback 3 --yes",
		Args:              cli.OneArg("REV"),
		ValidArgsFunction: oneRevision(p),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cli.YesFlag(cmd)
	how := applyFlags(cmd)
	owner := cli.EditFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		revision, ok := parseRevision(args[0])
		if !ok {
			return cli.Usagef(cmd, "%q is not a revision; they count from 1, and perdure realm history lists them", args[0])
		}
		if err := conn.Check(cmd); err != nil {
			return err
		}
		if err := p.CheckYes(cmd, *yes); err != nil {
			return err
		}
		how.edit = owner.ApplyOptions(p)
		r := review{p: p, conn: conn, output: *output, yes: *yes, how: *how}
		var f *File
		same := false
		err := conn.Call(cmd.Context(), "realm rollback", func(ctx context.Context, c *client.Client) error {
			old, err := admin.New(c).GetRealm(ctx, revision)
			if err != nil {
				return err
			}
			newest, err := admin.New(c).GetRealm(ctx, 0)
			if err != nil {
				return err
			}
			if err := owner.Check(p, newest.Lock); err != nil {
				return err
			}
			same, r.base = bytes.Equal(newest.Document, old.Document), newest.Revision
			status, err := c.Admin().BriefStatus(ctx, true)
			if err != nil {
				return err
			}
			document := old.Document
			if status.Level >= safeLevel {
				document = realm.SpellOutMatchers(document)
			}
			f, err = ParseFile(fmt.Sprintf("rollback to revision %v", usertext.Revision(revision)), document)
			return err
		})
		switch {
		case err != nil:
			return err
		case same:
			return r.unchanged(fmt.Sprintf("revision %v has the same document as the newest one", usertext.Revision(revision)))
		}
		if err := r.plan(cmd.Context(), f); err != nil {
			return err
		}
		if !r.yes && p.Ask("Apply this? [y/N]") != "y" {
			return errDeclined
		}
		return r.apply(cmd.Context(), f)
	}
	return cmd
}

// errDeclined means that the user does not want to apply the definition.
var errDeclined = cli.Failuref(cli.ReasonInterrupted, "nothing was changed")

// oneRevision completes a single revision.
func oneRevision(p *cli.Program) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completeRevision(p)(cmd, args, prefix)
	}
}

// review shows a definition to the user before it applies it.
type review struct {
	p      *cli.Program
	conn   *cli.Connection
	output cli.Format
	yes    bool
	how    ApplyOptions
	base   uint64 // the revision that the definition replaces
}

// plan shows what a definition would change. It returns an error if the options do not allow
// that. Scripts get the changes with the result.
func (r *review) plan(ctx context.Context, f *File) error {
	return r.conn.Call(ctx, "realm plan", func(ctx context.Context, c *client.Client) error {
		seen, err := planImpact(ctx, c, f)
		if err != nil {
			return err
		}
		if !r.yes {
			shown := *r.p
			shown.Stdout = r.p.Stderr
			if err := printChanges(&shown, f.Name, "the plan starts from", seen, cli.FormatTable); err != nil {
				return err
			}
		}
		return r.how.refuses(seen, f.Name)
	})
}

// apply applies a definition, if the revision that the user has seen is still the newest.
func (r *review) apply(ctx context.Context, f *File) error {
	how := r.how
	how.revision = &r.base
	return r.conn.Call(ctx, "realm apply", func(ctx context.Context, c *client.Client) error {
		applied, err := Apply(ctx, c, f, how)
		if err != nil {
			return err
		}
		return printChanges(r.p, f.Name, "applied as", applied, r.output)
	})
}

// unchanged reports that there is nothing to do.
func (r *review) unchanged(why string) error {
	return r.p.Printf(r.output, (&Impact{Plan: &client.Plan{Revision: r.base}}).view(), "%s; nothing was changed\n", why)
}
