package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// DestroyedView is a part of the output of a command that deletes messages.
type DestroyedView struct {
	Store       string `json:"store"`
	Durable     string `json:"durable,omitempty"`
	Messages    uint64 `json:"messages"`
	Bytes       uint64 `json:"bytes"`
	Subscribers uint64 `json:"subscribers"`
	Spared      uint64 `json:"spared,omitempty"` // messages that subscribers held before a purge that spares them

	spares   bool            // the durable has the rule spare_held
	last     message.ID      // that is deleted
	which    admin.Selection // without IDs, the command deletes all up to last
	durables uint64          // of the store
}

func (v *DestroyedView) name() string {
	if v.Durable == "" {
		return "store " + cli.Cell(v.Store)
	}
	return fmt.Sprintf("durable %s of store %s", cli.Cell(v.Durable), cli.Cell(v.Store))
}

func (v *DestroyedView) held() string {
	if len(v.which.IDs) > 0 {
		return fmt.Sprintf("%s (--ids names %s)", cli.CountOf(v.Messages, "message"), cli.Grouped(uint64(len(v.which.IDs))))
	}
	return fmt.Sprintf("%s (%s)", cli.CountOf(v.Messages, "message"), cli.BytesText(v.Bytes))
}

// subscribers says who is concerned.
func (v *DestroyedView) subscribers() string {
	if v.Subscribers == 0 {
		return ""
	}
	return " It has " + cli.CountOf(v.Subscribers, "subscriber") + ", which may hold some of them."
}

// sparing says which messages a purge leaves.
func (v *DestroyedView) sparing() string {
	if !v.spares {
		return ""
	}
	return " It spares the messages that subscribers hold at that moment; they now hold " + cli.Grouped(v.Spared) + "."
}

// destruction is what a command deletes.
type destruction struct {
	// find says what there is to delete in a store or, with a second name, in a durable.
	find func(ctx context.Context, a *admin.Client, names []string) (*DestroyedView, error)
	tell func(*DestroyedView) string
	do   func(context.Context, *admin.Client, *DestroyedView) (messages uint64, err error)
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
		list, err := d.findAll(ctx, admin.New(c), args)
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
			if v.Messages, err = d.do(ctx, admin.New(c), v); err != nil {
				err, ended = fmt.Errorf("%s: %w", v.name(), err), i
				break
			}
		}
		return errors.Join(d.print(p, *output, list[:ended], *dryRun), err)
	})
}

func (d *destruction) findAll(ctx context.Context, a *admin.Client, args []string) ([]*DestroyedView, error) {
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
				if v.Spared > 0 {
					fmt.Fprintln(w, "the messages that subscribers held have stayed, because the durable has the rule spare_held")
				}
			}
		}
	})
}
