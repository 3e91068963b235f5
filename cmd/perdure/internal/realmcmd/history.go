package realmcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// HistoryView is the output of `realm history -o json`.
type HistoryView struct {
	Revisions []admin.RealmRevision `json:"revisions"`
}

func historyCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history",
		Short: "List the revisions of the realm definition",
		Long: "Lists the newest revisions first: when each was applied, from which file, and how many changes it made.\n" +
			"perdure realm diff shows the changes, and perdure realm get --revision the document.",
		Example: "  perdure realm history\n" +
			"  perdure realm history --count 3 -o json",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	limit := cmd.Flags().Uint("count", 20, "how many revisions; 0 is all")
	cli.Alias(cmd, "count", "limit")
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		list, err := admin.New(c).RealmHistory(ctx, int(min(*limit, 1<<30)))
		if err != nil {
			return err
		}
		return p.Print(*output, HistoryView{append([]admin.RealmRevision{}, list...)}, func(w io.Writer) {
			rows := make([][]any, len(list))
			for i, r := range list {
				rows[i] = []any{usertext.Revision(r.Revision).String(), r.AppliedAt.Local().Format(time.DateTime), r.Changes, r.File}
			}
			cli.PrintTable(w, []string{"revision", "applied at", "changes", "file"}, rows)
		})
	})
}

// completeRevision completes the number of a revision, if a server answers in time.
func completeRevision(p *cli.Program) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return p.CompleteFrom(cmd, func(ctx context.Context, c *client.Client) ([]string, error) {
			list, err := admin.New(c).RealmHistory(ctx, 50)
			names := make([]string, len(list))
			for i, r := range list {
				names[i] = fmt.Sprintf("%v\t%s, %s", usertext.Revision(r.Revision), r.AppliedAt.Local().Format(time.DateTime), cli.Cell(r.File))
			}
			return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) }), err
		}), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	}
}

// before returns the revision before another one, or nil for the first revision.
func before(ctx context.Context, c *client.Client, revision uint64) (*admin.Realm, error) {
	list, err := admin.New(c).RealmHistory(ctx, 10) // somebody may apply another one just now
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(list, func(r admin.RealmRevision) bool { return r.Revision < revision }) // numbers have gaps after the realm group was formed again
	if at < 0 {
		return nil, nil
	}
	return admin.New(c).GetRealm(ctx, list[at].Revision)
}
