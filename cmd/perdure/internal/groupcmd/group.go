package groupcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// groupView is a group. Its JSON keys are stable.
type groupView struct {
	Name       string       `json:"name"`
	Token      uint64       `json:"token"`
	TokenText  uint64       `json:"token_text,string"` // JavaScript and jq round large numbers
	Sticky     bool         `json:"sticky"`
	Members    []memberView `json:"members"`
	Unfinished uint64       `json:"unfinished"`
	Work       []workView   `json:"work"`
}

type workView struct {
	Store    string `json:"store"`
	Durable  string `json:"durable"`
	Messages uint64 `json:"messages"`
}

// GroupCommand returns perdure group.
func GroupCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "group",
		Short: "Show fault-tolerant groups, and release their work",
		Long: "A group has one active member, and others that stand by. It lives in the cluster of an endpoint.\n" +
			"Programs join groups with the Go client, or with perdure sub --group.",
		Example: "  perdure group ls default",
	})
	cmd.AddCommand(groupListCommand(p), groupShowCommand(p), groupReleaseCommand(p))
	return cmd
}

func groups(ctx context.Context, c *client.Client, endpoint string) ([]groupView, error) {
	list, err := c.Admin().Groups(ctx, endpoint)
	views := make([]groupView, len(list))
	for i, g := range list {
		views[i] = groupView{Name: g.Name, Token: g.Token, TokenText: g.Token, Sticky: g.Sticky, Members: viewsOf(g.Members), Work: []workView{}}
		for _, w := range g.Work {
			views[i].Unfinished += w.Messages
			views[i].Work = append(views[i].Work, workView(w))
		}
	}
	return views, err
}

func group(ctx context.Context, c *client.Client, endpoint, name string) (groupView, error) {
	list, err := groups(ctx, c, endpoint)
	if err != nil {
		return groupView{}, err
	}
	at := slices.IndexFunc(list, func(g groupView) bool { return g.Name == name })
	if at < 0 {
		return groupView{}, cli.Failuref("INVALID_ARGUMENT", "group %q has no members and no unfinished messages; perdure group ls %s lists the groups", name, cli.ShellQuote(endpoint))
	}
	return list[at], nil
}

func groupListCommand(p *cli.Program) *cobra.Command {
	return calling(&cobra.Command{
		Use:     "ls ENDPOINT",
		Short:   "List the groups in the cluster of an endpoint",
		Long:    "Lists the groups that have members, or unfinished messages that wait for them.",
		Example: "  perdure group ls default\n  perdure group ls default -o json",
	}, func(ctx context.Context, c *client.Client, args []string, output cli.Format) error {
		list, err := groups(ctx, c, args[0])
		switch {
		case err != nil:
			return err
		case output == cli.FormatJSON:
			return p.WriteJSON(p.Stdout, map[string]any{"groups": list})
		case len(list) == 0:
			fmt.Fprintln(p.Stdout, "no groups")
			return nil
		}
		var rows [][]any
		for _, g := range list {
			active := "-"
			if len(g.Members) > 0 {
				active = g.Members[0].name()
			}
			rows = append(rows, []any{cli.Cell(g.Name), len(g.Members), active, g.Unfinished})
		}
		cli.PrintTable(p.Stdout, []string{"GROUP", "MEMBERS", "ACTIVE", "UNFINISHED"}, rows)
		return nil
	})
}

func groupShowCommand(p *cli.Program) *cobra.Command {
	return calling(&cobra.Command{
		Use:     "show ENDPOINT GROUP",
		Short:   "Show the members of a group, and its unfinished messages",
		Long:    "Shows the members by ordinal. The one with ordinal 1 is active, and has the fencing token.",
		Example: "  perdure group show jobs M1",
	}, func(ctx context.Context, c *client.Client, args []string, output cli.Format) error {
		g, err := group(ctx, c, args[0], args[1])
		switch {
		case err != nil:
			return err
		case output == cli.FormatJSON:
			return p.WriteJSON(p.Stdout, g)
		case len(g.Members) == 0:
			fmt.Fprintf(p.Stdout, "group %s has no members\n", cli.Cell(g.Name))
		default:
			fmt.Fprintf(p.Stdout, "group %s, token %d, sticky: %v\n", cli.Cell(g.Name), g.Token, g.Sticky)
			var rows [][]any
			for _, m := range g.Members {
				lease := time.Duration(m.LeaseMs) * time.Millisecond
				rows = append(rows, []any{m.Ordinal, m.name(), m.Weight, lease.String(), m.Since.Format(time.RFC3339), cli.Cell(m.Descriptor)})
			}
			cli.PrintTable(p.Stdout, []string{"ORDINAL", "CLIENT", "WEIGHT", "LEASE", "SINCE", "DESCRIPTOR"}, rows)
		}
		for _, w := range g.Work {
			fmt.Fprintf(p.Stdout, "durable %s of store %s keeps %s for the group\n", cli.Cell(w.Durable), cli.Cell(w.Store), cli.CountOf(w.Messages, "unfinished message"))
		}
		return nil
	})
}

func groupReleaseCommand(p *cli.Program) *cobra.Command {
	return calling(&cobra.Command{
		Use:   "release ENDPOINT GROUP",
		Short: "Give the unfinished messages of a group to other subscribers",
		Long: "With redelivery: group, unfinished messages wait until their group returns. Use this command if it\n" +
			"never will. The group must have no members. No message is deleted.",
		Example: "  perdure group release jobs M1",
	}, func(ctx context.Context, c *client.Client, args []string, output cli.Format) error {
		if _, err := group(ctx, c, args[0], args[1]); err != nil {
			return err
		}
		n, err := c.Admin().ReleaseGroup(ctx, args[0], args[1])
		if err != nil {
			return err
		}
		return p.Printf(output, map[string]any{"group": args[1], "messages": n}, "released %s of group %s\n", cli.CountOf(n, "message"), cli.Cell(args[1]))
	})
}
