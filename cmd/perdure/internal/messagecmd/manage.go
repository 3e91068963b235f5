package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// This file has the helpers that the commands for stores and durables share.

// namesOf accepts the arguments of a command, such as STORE and DURABLE.
func namesOf(what ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		many := strings.HasSuffix(what[len(what)-1], "...")
		switch {
		case len(args) == len(what) || many && len(args) > len(what):
			return nil
		case len(args) == len(what)+1 && what[0] == "STORE":
			return cli.Usagef(cmd, "give %s without the cluster: stores of a realm have different names", strings.Join(what, " and "))
		}
		return cli.Usagef(cmd, "give %s; you gave %s", strings.Join(what, " and "), cli.CountOf(len(args), "argument"))
	}
}

// notEmpty refuses an empty value of flags that restrict what a command changes. Otherwise an unset
// variable of a script would lift the restriction.
func notEmpty(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return cli.Usagef(cmd, "--%s is empty; give a value, or omit the flag", name)
		}
	}
	return nil
}

// durableKinds has the values of --kind.
var durableKinds = map[string]client.Kind{"standard": client.KindStandard, "shared": client.KindShared, "last-value": client.KindLastValue, "map": client.KindMap}

// checkMatch returns an error if the value of --match is neither empty nor a matcher.
func checkMatch(cmd *cobra.Command, text string) error {
	if text == "" {
		return nil
	}
	if _, err := message.ParseMatcher(text); err != nil {
		return cli.Usagef(cmd, "--match: %w", err)
	}
	return nil
}

// calling completes a command that asks servers and prints a result.
func calling(cmd *cobra.Command, do func(ctx context.Context, a *client.Admin, args []string, output cli.Format) error) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		return do(ctx, c.Admin(), args, *output)
	})
}

// DestroyedView is a part of the output of a command that deletes messages.
type DestroyedView struct {
	Store       string `json:"store"`
	Durable     string `json:"durable,omitempty"`
	Messages    uint64 `json:"messages"`
	Bytes       uint64 `json:"bytes"`
	Subscribers uint64 `json:"subscribers"`

	last     message.ID // that is deleted
	durables uint64     // of the store
}

func (v *DestroyedView) name() string {
	if v.Durable == "" {
		return "store " + cli.Cell(v.Store)
	}
	return fmt.Sprintf("durable %s of store %s", cli.Cell(v.Durable), cli.Cell(v.Store))
}

func (v *DestroyedView) held() string {
	return fmt.Sprintf("%s (%s)", cli.CountOf(v.Messages, "message"), cli.BytesText(v.Bytes))
}

// subscribers says who is concerned.
func (v *DestroyedView) subscribers() string {
	if v.Subscribers == 0 {
		return ""
	}
	return " It has " + cli.CountOf(v.Subscribers, "subscriber") + ", which may hold some of them."
}

// destruction is what a command deletes.
type destruction struct {
	// find says what there is to delete in a store or, with a second name, in a durable.
	find func(ctx context.Context, a *client.Admin, names []string) (*DestroyedView, error)
	tell func(*DestroyedView) string
	do   func(context.Context, *client.Admin, *DestroyedView) (messages uint64, err error)
	done string // format of the result, for the name and the messages
}

// destroying completes a command that deletes messages: of the store in its first argument or, if there are
// more, of these durables. It first says what it would delete. Unless --yes is given, the user must agree.
func destroying(p *cli.Program, cmd *cobra.Command, d destruction) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cli.YesFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only say what would be deleted")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		list, err := d.findAll(ctx, c.Admin(), args)
		if err != nil {
			return err
		}
		if !*dryRun && !*yes {
			for _, v := range list {
				fmt.Fprintln(p.Stderr, d.tell(v))
			}
			if err := p.CheckYes(cmd, false); err != nil {
				return err
			}
			if p.Ask("Continue? [y/N]") != "y" {
				return cli.Failuref("INTERRUPTED", "nothing was changed")
			}
		}
		ended := len(list)
		meter := p.Meter(cli.Step{})
		defer meter.End()
		for i, v := range list {
			if *dryRun {
				break
			}
			meter.Update(func(s *cli.Step) { *s = cli.Step{What: "deleting " + v.held(), Note: v.name()} })
			if v.Messages, err = d.do(ctx, c.Admin(), v); err != nil {
				err, ended = fmt.Errorf("%s: %w", v.name(), err), i
				break
			}
		}
		return errors.Join(d.print(p, *output, list[:ended], *dryRun), err)
	})
}

func (d *destruction) findAll(ctx context.Context, a *client.Admin, args []string) ([]*DestroyedView, error) {
	targets := [][]string{args}
	if len(args) > 1 {
		targets = nil
		for _, name := range args[1:] {
			targets = append(targets, []string{args[0], name})
		}
	}
	list := make([]*DestroyedView, len(targets))
	for i, names := range targets {
		var err error
		if list[i], err = d.find(ctx, a, names); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (d *destruction) print(p *cli.Program, output cli.Format, list []*DestroyedView, dryRun bool) error {
	view := struct {
		Deleted []*DestroyedView `json:"deleted"`
		DryRun  bool             `json:"dry_run,omitempty"`
	}{list, dryRun}
	return p.Print(output, view, func(w io.Writer) {
		for _, v := range list {
			if dryRun {
				fmt.Fprintln(w, d.tell(v))
			} else {
				fmt.Fprintf(w, d.done+"\n", v.name(), cli.CountOf(v.Messages, "message"))
			}
		}
	})
}

// field is a line of a description.
type field struct {
	name  string
	value any
}

// printFields prints a description. It leaves out fields with an empty value.
func printFields(w io.Writer, fields []field) error {
	width := 0
	for _, f := range fields {
		if f.value != "" {
			width = max(width, len(f.name))
		}
	}
	var text strings.Builder
	for _, f := range fields {
		if f.value != "" {
			fmt.Fprintf(&text, "%-*s  %v\n", width, f.name, cli.Cell(fmt.Sprint(f.value)))
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// some returns a number, or nothing instead of 0.
func some(n uint64) string {
	if n == 0 {
		return ""
	}
	return cli.Grouped(n)
}

// seconds rounds a duration for people.
func seconds(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.Round(time.Second).String()
}
