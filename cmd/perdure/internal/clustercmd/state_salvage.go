package clustercmd

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/salvage"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

func stateSalvageCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "salvage DIR",
		Short: "Print the messages that a damaged disk still has",
		Long: "Prints all whole messages in the journal of DIR, as JSON Lines or CSV. DIR is the directory sync or async\n" +
			"of a server's data directory. Use it as the last resort, if no other server and no backup has the messages.\n" +
			"Stop the server first. The command changes nothing.\n\n" +
			"The output may also have messages that were acknowledged, deleted or never confirmed. It numbers the messages\n" +
			"of each store from 1, because their ids are unknown. perdure store import publishes it again.",
		Example: "  perdure state salvage data/sync --store flights",
		Args:    cli.OneArg("DIR"),
	}
	only := cmd.Flags().String("store", "", "only messages of this store")
	output := ExportFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		found, damaged := map[string]uint64{}, 0
		err := output.print(p, func(w *portable.Writer) (err error) {
			damaged, err = salvage.Messages(args[0], func(m *salvage.Message) error {
				if found[m.Store]++; cmd.Context().Err() != nil || *only != "" && m.Store != *only {
					return cmd.Context().Err()
				}
				return w.Write(&portable.Record{Store: m.Store, ID: message.MakeID(0, found[m.Store]), Stamp: time.Unix(0, m.Stamp), Message: &m.Message})
			})
			return err
		})
		if err != nil {
			return err
		}
		for _, store := range slices.Sorted(maps.Keys(found)) {
			fmt.Fprintf(p.Stderr, "store %s: %s\n", store, usertext.Count(found[store], "message"))
		}
		if damaged > 0 {
			fmt.Fprintf(p.Stderr, "the journal has at least %s; the output lacks their messages\n", usertext.Count(damaged, "damaged record"))
		}
		if *only != "" && found[*only] == 0 {
			return fmt.Errorf("%s has no message of store %q", args[0], *only)
		}
		return nil
	}
	return cmd
}
