package clustercmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
	"github.com/perdure/perdure/server/salvage"
)

func stateSalvageCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "salvage DIR",
		Short: "Print the messages that a damaged disk still has",
		Long: "Prints all whole messages in the journal of DIR, as JSON Lines or CSV. DIR is the directory sync or async\n" +
			"of a server's data directory. Use it as the last resort, if no other server and no backup has the messages.\n" +
			"Stop the server first. The command changes nothing.\n\n" +
			"The output may also have messages that were acknowledged, deleted or never confirmed, and loaded ones twice.\n" +
			"It numbers the messages of each store from 1, because their ids are unknown. perdure store import publishes it again,\n" +
			"so first take out the values of independent maps, which look like other messages here.",
		Example: "  perdure state salvage data/sync --store flights",
		Args:    cli.OneArg("DIR"),
	}
	only := cmd.Flags().String("store", "", "only messages of this store")
	output := statecli.ExportFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		found, files, err := salvage.InDirectory(args[0])
		if err != nil {
			return err
		}
		defer files.Close() // they were only read
		numbers := map[string]uint64{}
		if err := output.Print(p, func(w *portable.Writer) error {
			for _, b := range found.Batches {
				if *only != "" && b.Store != *only {
					continue
				}
				if err := cmp.Or(cmd.Context().Err(), found.Messages(&b, func(m *message.Message) error {
					numbers[b.Store]++
					return w.Write(&portable.Record{Store: b.Store, ID: message.MakeID(0, numbers[b.Store]), Stamp: time.Unix(0, b.Stamp), Message: m})
				})); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
		summarize(p.Stderr, found)
		if *only != "" && numbers[*only] == 0 {
			return fmt.Errorf("%s has no message of store %q", args[0], *only)
		}
		return nil
	}
	return cmd
}

// summarize counts the messages of all stores, and names what is uncertain.
func summarize(w io.Writer, found *salvage.Found) {
	counts, guessed := map[string]int{}, map[string]string{}
	for _, b := range found.Batches {
		if counts[b.Store] += b.Count - len(b.Blank); b.Guessed {
			guessed[b.Store] = "; the journal does not name this store, so check that these are its messages"
		}
	}
	for _, store := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(w, "store %s: %s%s\n", cli.Cell(store), usertext.Count(counts[store], "message"), guessed[store])
	}
	if found.Damaged > 0 {
		fmt.Fprintf(w, "the journal has at least %s; the output may lack their messages\n", usertext.Count(found.Damaged, "damaged or missing record"))
	}
}
