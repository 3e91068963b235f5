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
)

// defaultLimit is how many earlier events are shown, unless a flag says where to begin.
const defaultLimit = 50

func eventsCommand(p *cli.Program) *cobra.Command {
	var r admin.EventsRequest
	var since string
	var follow, kinds bool
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show what happened on all servers",
		Long: "Shows elections, servers that come and go, changes by operators, full disks and more, in the\n" +
			"order of their times. Each server keeps its last 2,048 events until it stops.\n" +
			"--follow continues through restarts and failovers until Ctrl-C. With -o json it prints one\n" +
			"object a line. Without --follow, the exit status is 3 if a server did not answer.",
		Example: "  perdure events --follow\n" +
			"  perdure events --since 1h --severity warning\n" +
			"  perdure events --kind leader --cluster main -o json",
		Args: cli.NoArgs,
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "wait for new events")
	cmd.Flags().StringVar(&since, "since", "", "only events of the last duration, such as 10m, or from a time on, such as 2026-11-22T08:00:00Z")
	cmd.Flags().IntVar(&r.Limit, "count", defaultLimit, "only the newest so many earlier events; 0 is all, as with --since or --cursor")
	cli.Alias(cmd, "count", "limit")
	cmd.Flags().StringVar(&r.Severity, "severity", "info", "the least severity: info, warning or error")
	cmd.Flags().StringSliceVar(&r.Kinds, "kind", nil, "only this kind, or the kinds that begin with this word; repeatable")
	cmd.Flags().StringVar(&r.Server, "server", "", "only what this server saw")
	cmd.Flags().StringVar(&r.Cluster, "cluster", "", "only what concerns this cluster")
	cmd.Flags().StringVar(&r.Cursor, "cursor", "", "continue after an earlier run, which printed the cursor with -o json")
	cmd.Flags().BoolVar(&kinds, "kinds", false, "list the kinds of events; needs no server")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	completeEvents(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if kinds {
			return printKinds(p, *output)
		}
		if r.Since, err = parseSince(cmd, since, time.Now()); err != nil {
			return err
		}
		if !cmd.Flags().Changed("count") && (since != "" || r.Cursor != "") {
			r.Limit = 0
		}
		if r.Severity = strings.ToLower(r.Severity); r.Severity == "warn" {
			r.Severity = "warning"
		}
		if err := r.Validate(); err != nil {
			return cli.Usagef(cmd, "%w", err)
		}
		if err := conn.Check(cmd); err != nil {
			return err
		}
		if follow {
			return conn.CallLong(cmd.Context(), "events", func(ctx context.Context, c *client.Client) error { return followEvents(ctx, p, c, r, *output) })
		}
		return conn.Call(cmd.Context(), "events", func(ctx context.Context, c *client.Client) error { return listEvents(ctx, p, c, r, *output) })
	}
	return cmd
}

func completeEvents(cmd *cobra.Command) {
	cli.Choices(cmd, "severity", "info", "warning", "error")
	var kinds []string
	for _, k := range admin.EventKinds() {
		kinds = append(kinds, k.Name+"\t"+k.Meaning)
	}
	cli.Choices(cmd, "kind", kinds...)
}

// parseSince reads the flag --since. As in journalctl, an age may have a minus sign.
func parseSince(cmd *cobra.Command, text string, now time.Time) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "" {
		return time.Time{}, nil
	}
	return cli.TimeOrAge(cmd, "since", strings.TrimPrefix(text, "-"), now)
}

func listEvents(ctx context.Context, p *cli.Program, c *client.Client, r admin.EventsRequest, output cli.Format) error {
	limit := r.Limit
	r.Limit = 0 // to count the events that are cut off
	page, err := admin.New(c).Events(ctx, r)
	if err != nil {
		return err
	}
	cut := 0
	if limit > 0 {
		cut = max(0, len(page.Events)-limit)
	}
	page.Events = page.Events[cut:]
	missing := unreached("the events of some servers are missing", page.Unreachable)
	if output == cli.FormatJSON {
		return errors.Join(p.WriteJSON(p.Stdout, page), missing)
	}
	if cut > 0 {
		fmt.Fprintf(p.Stderr, "%s left out; --count 0 shows all\n", cli.CountOf(cut, "earlier event"))
	}
	if len(page.Events) == 0 {
		fmt.Fprintln(p.Stderr, "no events")
	}
	var lines eventLines
	for _, e := range page.Events {
		lines.fit(e)
	}
	for _, e := range page.Events {
		fmt.Fprint(p.Stdout, lines.text(e, p.Width()))
	}
	return missing
}

func followEvents(ctx context.Context, p *cli.Program, c *client.Client, r admin.EventsRequest, output cli.Format) error {
	var lines eventLines
	err := admin.New(c).FollowEvents(ctx, r, func(e admin.RealmEvent) error {
		if output == cli.FormatJSON {
			return cli.WriteJSONLine(p.Stdout, e)
		}
		_, err := fmt.Fprint(p.Stdout, lines.text(e, p.Width()))
		return err
	})
	if ctx.Err() != nil {
		return nil // Ctrl-C is the usual end
	}
	return err
}

func printKinds(p *cli.Program, output cli.Format) error {
	return p.Print(output, map[string]any{"kinds": admin.EventKinds()}, func(w io.Writer) {
		for _, k := range admin.EventKinds() {
			fmt.Fprint(w, wrapped(fmt.Sprintf("%-*s  %-7s  ", kindWidth, k.Name, k.Severity), k.Meaning, p.Width()))
		}
	})
}
