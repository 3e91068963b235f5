package messagecmd

import (
	"context"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func durableRewindCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rewind STORE DURABLE",
		Short: "Deliver messages of a durable again",
		Long: "Delivers messages again that the store retains and the durable wants, in the order of the store. The store must\n" +
			"have retention in the realm definition. Subscribers stay connected; messages that they hold come again, too.\n" +
			"The messages do not count for the limits of the durable, and its message_ttl begins again for them.",
		Example: "  perdure durable rewind orders billing --earliest\n  perdure durable rewind orders billing --from-time 30m",
		Args:    namesOf("STORE", "DURABLE"),
	}
	start := newStartFlags(cmd, "begin with")
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		from, err := start.parse(cmd)
		if err != nil {
			return err
		}
		if len(from) == 0 {
			return needsOneStart(cmd)
		}
		first, err := a.RewindDurable(ctx, args[0], args[1], from[0])
		if err != nil {
			return err
		}
		if output == cli.FormatJSON {
			return showDurable(ctx, p, a, args[0], args[1], output)
		}
		if first == math.MaxUint64 { // the server has found no message from there on
			_, err = fmt.Fprintf(p.Stdout, "durable %s has nothing to deliver again: store %s retains no message%s\n",
				cli.Cell(args[1]), cli.Cell(args[0]), start.onward())
			return err
		}
		_, err = fmt.Fprintf(p.Stdout, "durable %s delivers again from message %v on\n", cli.Cell(args[1]), first)
		return err
	})
}
