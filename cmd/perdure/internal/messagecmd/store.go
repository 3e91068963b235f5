package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/store/statefile"
)

// StoreCommand returns perdure store.
func StoreCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "store",
		Short: "List, browse, purge, export and import stores",
		Long: "Shows stores, and deletes, exports or imports their messages. Exports are text: JSON Lines or CSV. An\n" +
			"imported message equals the exported one, but has a new id. The realm definition creates and deletes\n" +
			"stores: see perdure realm, and perdure endpoint create.",
		Example: "  perdure store ls\n" +
			"  perdure store export flights > flights.jsonl\n" +
			"  perdure store import flights flights.jsonl",
	})
	cmd.AddCommand(storeListCommand(p), storeShowCommand(p), storeBrowseCommand(p), storePurgeCommand(p), storeExportCommand(p), storeImportCommand(p))
	return cmd
}

func storeExportCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export STORE",
		Short: "Print the messages of a store, as JSON Lines or CSV",
		Long: "Prints the messages that some durable has not acknowledged, in the order of their ids. It shows\n" +
			"the state at one moment, while publishers and subscribers continue. The command keeps the messages\n" +
			"in a temporary file until it has received and checked all of them. It also exports suspended\n" +
			"clusters.\n" +
			"--durable and --match select messages. The key durables lists the durables that still want a\n" +
			"message.",
		Example: "  perdure store export flights > flights.jsonl\n" +
			"  perdure store export flights -o csv > flights.csv\n" +
			"  perdure store export flights --durable delays --match '{\"origin\":\"LAS\"}'",
		Args: cli.ArgsBetween(1, 2, "STORE"), // the store's cluster may come first
	}
	var sel statefile.Selection
	parse := statecli.SelectionFlags(cmd, &sel)
	conn := cli.ConnectionFlags(cmd)
	output := statecli.ExportFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		if err := parse(); err != nil {
			return err
		}
		sel.Store = args[len(args)-1]
		return conn.Work(cmd.Context(), "store export", func(ctx context.Context, c *client.Client) (err error) {
			cluster := args[0]
			if len(args) == 1 {
				if cluster, err = clusterOf(ctx, c, sel.Store); err != nil {
					return err
				}
			}
			return exportStore(ctx, p, c, cluster, sel, *output)
		})
	})
}

// exportStore receives the state of the store into a temporary file. It prints the messages after it
// has received and verified all of them.
func exportStore(ctx context.Context, p *cli.Program, c *client.Client, cluster string, sel statefile.Selection, f statecli.ExportFormat) (err error) {
	temp, err := os.CreateTemp("", "perdure-export-*")
	if err != nil {
		return fmt.Errorf("temporary file: %w", err)
	}
	// Remove the file's name now: if the reader of standard output ends, a write to that pipe
	// ends this process at once. Systems that do not allow this for an open file remove it at the
	// end.
	if os.Remove(temp.Name()) == nil {
		defer func() { err = errors.Join(err, temp.Close()) }()
	} else {
		defer func() { err = errors.Join(err, temp.Close(), os.Remove(temp.Name())) }()
	}
	meter := statecli.NewMeter(p, "received")
	_, err = admin.New(c).SaveCluster(ctx, cluster, admin.SaveRequest{
		Stores: []string{sel.Store}, Online: true, Progress: meter.Of(""),
		Out: func() (io.Writer, error) {
			if _, err := temp.Seek(0, io.SeekStart); err != nil {
				return nil, err
			}
			return temp, temp.Truncate(0)
		},
	})
	meter.End()
	if err != nil {
		return err
	}
	err = statecli.Read(ctx, temp).Export(p, sel, f)
	if lack, ok := strings.CutPrefix(fmt.Sprint(err), "statefile: the file has "); ok { // the user has named no file
		return &reworded{fmt.Sprintf("store %s has %s; perdure durable ls lists its durables", cli.Cell(sel.Store), strings.TrimSuffix(lack, " there")), err}
	}
	return err
}
