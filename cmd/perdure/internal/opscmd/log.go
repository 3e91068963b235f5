package opscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/internal/usertext"
)

func logCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:     "log",
		Short:   "Show and change what the servers log",
		Example: "  perdure log level raft=debug --for 5m",
	})
	cmd.AddCommand(levelCommand(p))
	return cmd
}

func levelCommand(p *cli.Program) *cobra.Command {
	var change admin.LogLevelsChange
	cmd := &cobra.Command{
		Use:   "level [LEVEL | COMPONENT=LEVEL]...",
		Short: "Show or change the log levels of running servers",
		Long: "Without arguments, it shows the levels and when they revert. A LEVEL alone applies to all\n" +
			"components. A change lasts until the server restarts, or as long as --for says.\n\n" +
			"Levels:      debug, info, warn, error\n" +
			"Components:  server, raft, storage, peers, realm, clients, states",
		Example: "  perdure log level\n" +
			"  perdure log level raft=debug --for 5m\n" +
			"  perdure log level warn clients=debug --server s2\n" +
			"  perdure log level --reset",
		ValidArgsFunction: func(_ *cobra.Command, _ []string, prefix string) (words []string, _ cobra.ShellCompDirective) {
			for _, level := range loglevel.Names {
				words = append(words, level)
				for _, c := range loglevel.Components {
					if level == "debug" || strings.Contains(prefix, "=") {
						words = append(words, string(c)+"="+level)
					}
				}
			}
			return words, cobra.ShellCompDirectiveNoFileComp
		},
	}
	cmd.Flags().DurationVar(&change.For, "for", 0, "revert to the levels of the start after this time")
	cmd.Flags().StringVar(&change.Server, "server", "", "only this server; all unless given")
	cmd.Flags().BoolVar(&change.Reset, "reset", false, "revert to the levels of the start now")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		change.Levels = strings.Join(strings.FieldsFunc(usertext.OneLineList(strings.Join(args, ",")), func(r rune) bool { return r == ',' }), ",")
		_, err := loglevel.Parse(change.Levels)
		switch timed := cmd.Flags().Changed("for"); {
		case change.Reset && (len(args) > 0 || timed):
			return cli.Usagef(cmd, "--reset takes neither levels nor --for")
		case timed && len(args) == 0:
			return cli.Usagef(cmd, "--for needs a level, such as raft=debug")
		case timed && change.For <= 0:
			return cli.Usagef(cmd, "--for %v: it must be positive", change.For)
		case len(args) > 0 && err != nil:
			return cli.Usagef(cmd, "%w", err)
		}
		if err := conn.Check(cmd); err != nil {
			return err
		}
		return conn.Call(cmd.Context(), "log level", func(ctx context.Context, c *client.Client) (err error) {
			var levels *admin.LogLevels
			what := "some servers are missing"
			if len(args) > 0 || change.Reset {
				what = "some servers may not have the change"
				levels, err = admin.New(c).SetLogLevels(ctx, change)
			} else {
				levels, err = admin.New(c).LogLevels(ctx, change.Server)
			}
			if err != nil {
				return err
			}
			return errors.Join(printLevels(p, levels, *output), unreached(what, levels.Unreachable))
		})
	}
	return cmd
}

// printLevels prints a row for the components of a server that have the same level and revert together.
func printLevels(p *cli.Program, levels *admin.LogLevels, output cli.Format) error {
	return p.Print(output, levels, func(w io.Writer) {
		var rows [][]any
		for _, s := range levels.Servers {
			var order [][2]string
			names := map[[2]string][]string{}
			for _, c := range s.Components {
				key := [2]string{c.Level, revertsText(c)}
				if names[key] == nil {
					order = append(order, key)
				}
				names[key] = append(names[key], c.Component)
			}
			var rest []any
			for _, key := range order {
				switch n := len(names[key]); {
				case n == len(s.Components):
					rest = []any{s.Server, "all", key[0], key[1]}
				case 2*n > len(s.Components):
					rest = []any{s.Server, "all others", key[0], key[1]}
				default:
					rows = append(rows, []any{s.Server, strings.Join(names[key], ", "), key[0], key[1]})
				}
			}
			if rest != nil {
				rows = append(rows, rest)
			}
		}
		cli.PrintTable(w, []string{"server", "components", "level", "reverts"}, rows)
	})
}

func revertsText(c admin.LogLevel) string {
	switch {
	case !c.Until.IsZero():
		return fmt.Sprintf("to %s in %v", c.Start, max(0, time.Until(c.Until)).Round(time.Second))
	case c.Level != c.Start:
		return "to " + c.Start + " at a restart"
	}
	return "-"
}
