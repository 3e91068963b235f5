package messagecmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// ClientCommand returns perdure client.
func ClientCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:     "client",
		Short:   "List and disconnect clients",
		Example: "  perdure client ls\n  perdure client disconnect worker --for 10m",
	})
	cmd.AddCommand(clientListCommand(p), clientDisconnectCommand(p))
	return cmd
}

func clientListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the clients that publish, subscribe, take or browse",
		Long: "Lists the clients of all servers, with what they do and how many messages they hold without having\n" +
			"acknowledged them. A worker, which takes messages over HTTP or with Take, also has its leases and its last call.",
		Example: "  perdure client ls\n  perdure client ls -o json",
		Args:    cli.NoArgs,
	}
	return calling(cmd, func(ctx context.Context, a *admin.Client, _ []string, output cli.Format) error {
		list, err := a.Clients(ctx)
		if err != nil && len(list) == 0 {
			return err
		}
		var rows [][]any
		titles := []string{"client", "id", "from", "server", "unacked"}
		workers := slices.ContainsFunc(list, func(c client.ClientInfo) bool { return c.LastCall != "" })
		if workers {
			titles = append(titles, "leases", "last call")
		}
		for _, c := range list {
			first := []any{cli.Cell(c.Name), cli.Cell(c.ID), cli.Cell(fromText(c.User, c.Address)), cli.Cell(strings.Join(c.Servers, ","))}
			for _, s := range c.Streams {
				row := append(first[:4:4], cli.Grouped(s.Unacked))
				if workers {
					row = append(row, cli.Grouped(s.Leases), agoText(s.LastCall))
				}
				rows = append(rows, append(row, streamText(&s)))
				first = []any{"", "", "", ""}
			}
		}
		return printPart(p, output, map[string]any{"clients": append([]client.ClientInfo{}, list...)}, err, func(w io.Writer) {
			if len(rows) == 0 {
				fmt.Fprintln(w, "no client publishes, subscribes or browses")
			} else {
				cli.PrintTable(w, append(titles, "does"), rows)
			}
		})
	})
}

// fromText says who the client is, and where.
func fromText(user, from string) string {
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	if user != "" {
		from = user + "@" + from
	}
	return from
}

// agoText says how long ago a time in RFC 3339 was.
func agoText(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return "-"
	}
	return cli.BriefTime(time.Since(t)) + " ago"
}

func streamText(s *client.ClientStream) string {
	text := s.What + " " + s.Endpoint
	if s.Durable != "" {
		text += " " + s.Durable
	}
	if s.State != "" {
		text += " (" + s.State + ")"
	}
	if s.Count > 1 {
		text += fmt.Sprintf(" (%d times)", s.Count)
	}
	return cli.Cell(text)
}

func clientDisconnectCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "disconnect CLIENT",
		Short: "End everything that a client publishes and subscribes to",
		Long: "Ends the streams of a client, which gets the reason DISCONNECTED. CLIENT is a name or an id that perdure\n" +
			"client ls prints. A name stands for all clients that have it. The client connects again at once, unless\n" +
			"--for keeps it out for a while. Servers that restart forget that. To keep a user out, change the permissions.\n\n" +
			"CLIENT may also be the name of an AMQP connection, which then closes with 320.\n\n" +
			"The durables treat it as a crash: if a subscription holds a single message, that delivery fails.",
		Example: "  perdure client disconnect worker\n  perdure client disconnect worker --for 10m",
		Args:    cli.OneArg("CLIENT"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return p.CompleteFrom(cmd, func(ctx context.Context, c *client.Client) (names []string, err error) {
				list, err := c.Admin().Clients(ctx)
				for _, o := range list {
					if strings.HasPrefix(o.Name, prefix) && !o.Gateway {
						names = append(names, o.Name)
					}
				}
				return names, err
			}), cobra.ShellCompDirectiveNoFileComp
		},
	}
	out := cmd.Flags().Duration("for", 0, "keep the client out for this time")
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		if *out < 0 {
			return cli.Usagef(cmd, "--for %v: it cannot be negative", *out)
		}
		list, _ := a.Clients(ctx) // an error must not prevent the disconnection
		list = slices.DeleteFunc(list, func(c client.ClientInfo) bool { return c.Name != args[0] && c.ID != args[0] })
		named := len(list)
		if list = slices.DeleteFunc(list, func(c client.ClientInfo) bool { return c.Gateway }); len(list) < named {
			const why = "a worker over HTTP has no stream that a server could end; stop the program, or take away its permission"
			if len(list) == 0 {
				return cli.Failuref("INVALID_ARGUMENT", "client %q: %s", args[0], why)
			}
			fmt.Fprintf(p.Stderr, "perdure: %s of this name will continue: %s\n", cli.CountOf(named-len(list), "client"), why)
		}
		if slices.ContainsFunc(list, func(c client.ClientInfo) bool { return c.Unacked > 0 }) {
			fmt.Fprintln(p.Stderr, "perdure: the client holds messages; if a subscription holds only one, that delivery fails, and counts for max_deliveries")
		}
		n, err := a.DisconnectClient(ctx, args[0], *out)
		if err == nil && n == 0 && *out == 0 {
			return cli.Failuref("NOT_FOUND", "no connected client has the name or id %q; perdure client ls lists them", args[0])
		}
		if err != nil && n == 0 {
			return err
		}
		view := struct {
			Client  string `json:"client"`
			Streams uint64 `json:"streams"`
			Until   string `json:"until,omitempty"`
		}{Client: args[0], Streams: n}
		text := fmt.Sprintf("client %s: %s ended", cli.Cell(args[0]), cli.CountOf(n, "stream"))
		if *out > 0 {
			view.Until = time.Now().Add(*out).Format(time.RFC3339)
			text += "; kept out until " + view.Until
		}
		return printPart(p, output, view, err, func(w io.Writer) { fmt.Fprintln(w, text) })
	})
}
