package messagecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
)

func storeListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List stores",
		Long: "Lists the stores of all clusters, with the number of their durables. PENDING is the sum over the durables,\n" +
			"so a message that two of them want counts twice. MESSAGES is what the limits count. It can be too high while several\n" +
			"durables have parts of one batch. Only -o json lists the inner stores of virtual hosts.",
		Example: "  perdure store ls\n  perdure store ls -o json",
		Args:    cli.NoArgs,
	}
	return calling(cmd, func(ctx context.Context, a *admin.Client, _ []string, output cli.Format) error {
		list, err := a.Stores(ctx)
		if err != nil && len(list) == 0 {
			return err
		}
		return printPart(p, output, map[string]any{"stores": append([]client.StoreInfo{}, list...)}, err, func(w io.Writer) {
			shown := forPeople(list)
			rows := make([][]any, len(shown))
			for i, s := range shown {
				rows[i] = []any{cli.Cell(s.Name), cli.Cell(s.Cluster), cli.Grouped(s.Messages), cli.BytesText(s.Bytes), cli.Grouped(s.Durables), cli.Grouped(s.Pending), cli.Grouped(s.Subscribers)}
			}
			cli.PrintTable(w, []string{"store", "cluster", "messages", "size", "durables", "pending", "subscribers"}, rows)
		})
	})
}

// forPeople leaves out the stores that only the servers of a virtual host use.
func forPeople(stores []client.StoreInfo) []client.StoreInfo {
	return storename.WithoutInner(stores, func(s client.StoreInfo) string { return s.Name })
}

// printPart prints the result of a command that only some servers may have answered. missing says which
// did not, and is nil if all did.
func printPart(p *cli.Program, output cli.Format, v any, missing error, text func(io.Writer)) error {
	if err := p.Print(output, v, text); err != nil || missing == nil {
		return err
	}
	return cli.Incomplete("the list is not complete", strings.Split(missing.Error(), "\n"))
}

func storeShowCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show STORE",
		Short:   "Describe a store",
		Example: "  perdure store show default\n  perdure store show default -o json",
		Args:    namesOf("STORE"),
	}
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		s, err := a.Store(ctx, args[0])
		if err != nil {
			return err
		}
		if output == cli.FormatJSON {
			return p.WriteJSON(p.Stdout, s)
		}
		limit := func(n uint64, text string) string {
			if n == 0 {
				return ""
			}
			return ", at most " + text
		}
		var pinned string
		if s.PinnedBytes >= 1<<10 { // less is within the error of the estimate
			pinned = cli.BytesText(s.PinnedBytes) + " of acknowledged messages are still on disk; they count for no limit, and the cluster frees them by itself"
		}
		var spare, evicted string
		if s.SpareMessages > 0 {
			spare = cli.CountOf(s.SpareMessages, "retained message") + ", " + cli.BytesText(s.SpareBytes) + "; the store gives them up at its limits"
		}
		if s.Evicted > 0 {
			evicted = cli.CountOf(s.Evicted, "message") + " left the retention early, because of its size or the store's limits"
		}
		fields := []field{
			{"store", cli.Cell(s.Name)}, {"cluster", cli.Cell(s.Cluster)},
			{"messages", cli.Grouped(s.Messages) + limit(s.MessageLimit, cli.Grouped(s.MessageLimit))},
			{"size", cli.BytesText(s.Bytes) + limit(s.ByteLimit, cli.BytesText(s.ByteLimit))},
			{"pinned", pinned},
			{"retained", some(s.Retained)}, {"spare", spare}, {"evicted", evicted},
			{"unwanted", some(s.Unwanted)},
			{"last id", s.LastID},
			{"durables", fmt.Sprintf("%s, %s of them dynamic", cli.Grouped(s.Durables), cli.Grouped(s.Dynamic))},
			{"pending", cli.PendingText(s.Pending, s.Delayed)}, {"unacked", cli.Grouped(s.Unacked)}, {"subscribers", cli.Grouped(s.Subscribers)},
			{"endpoints", cli.Cell(strings.Join(s.Endpoints, ", "))},
		}
		if s.ReadOnly != nil {
			fields = append(fields, field{"read-only", cli.Cell(s.ReadOnly.Why)})
		}
		return printFields(p.Stdout, fields)
	})
}

func storeBrowseCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "browse STORE",
		Short: "Print the messages of a store without receiving them",
		Long: "Prints the messages as perdure browse does. It uses an endpoint that leads to the store, and needs the\n" +
			"permission to browse there.",
		Example: "  perdure store browse default\n  perdure store browse default --count 3 -o json",
		Args:    namesOf("STORE"),
	}
	return browsing(p, cmd, &browseOptions{}, endpointOf)
}

// endpointOf returns an endpoint that leads to the store in the first argument. If a second one names a
// durable, it prefers an endpoint that reaches it.
func endpointOf(ctx context.Context, c *client.Client, args []string) (string, []client.BrowseOption, error) {
	s, err := c.Admin().Store(ctx, args[0])
	if err != nil {
		return "", nil, err
	}
	if len(s.Endpoints) == 0 {
		if r, err := definition(ctx, admin.New(c)); err == nil && slices.Contains(letterStores(r), s.Name) {
			return "", nil, cli.Failuref("NO_SUCH_ENDPOINT", "no endpoint leads to store %s; perdure deadletter ls %s lists its dead letters", s.Name, cli.ShellQuote(s.Name))
		}
		return "", nil, cli.Failuref("NO_SUCH_ENDPOINT", "no endpoint leads to store %s; add one with perdure endpoint create NAME --store %s", s.Name, cli.ShellQuote(s.Name))
	}
	if len(args) > 1 && len(s.Endpoints) > 1 {
		r, err := definition(ctx, admin.New(c))
		if err != nil {
			return "", nil, err
		}
		if i := slices.IndexFunc(r.Endpoints, func(e realm.Endpoint) bool { return e.Store == s.Name && e.Reaches(args[1]) }); i >= 0 {
			return r.Endpoints[i].Name, nil, nil
		}
	}
	return s.Endpoints[0], nil, nil
}

// maxStoreIDs bounds the --ids of a store, at 8 MB. An error CORRUPT names at most as many.
const maxStoreIDs = 1_000_000

func storePurgeCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "purge STORE",
		Short: "Delete the messages of a store, for good",
		Long: "Deletes the messages that the store has at this moment, from all of its durables, and those that it retains.\n" +
			"Later messages and the durables stay. This cannot be undone.\n\n" +
			"With --ids it deletes only these messages, also from the backlogs of links. It does not read them, so it\n" +
			"deletes the messages that the error CORRUPT names.",
		Example: "  perdure store purge default --dry-run\n  perdure store purge default --yes\n  perdure store purge default --ids 17,20-25",
		Args:    namesOf("STORE"),
	}
	selected := idsFlag(p, cmd, maxStoreIDs)
	var which admin.Selection
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		which, err = selected()
		return err
	}
	return destroying(p, cmd, destruction{
		find: func(ctx context.Context, a *admin.Client, names []string) (*DestroyedView, error) {
			s, err := a.Store(ctx, names[0])
			if err != nil {
				return nil, err
			}
			if len(which.IDs) > 0 {
				found, err := a.PurgeStoreMessages(ctx, s.Name, admin.Selection{IDs: which.IDs, Lineage: which.Lineage, DryRun: true})
				return &DestroyedView{Store: s.Name, Messages: found.Messages, which: admin.Selection{IDs: which.IDs, Lineage: found.Lineage}}, err
			}
			if 0 < s.Distinct && s.Distinct < s.Messages {
				s.Messages, s.Bytes = s.Distinct, s.Bytes/s.Messages*s.Distinct
			}
			return &DestroyedView{Store: s.Name, Messages: s.Messages, Bytes: s.Bytes, Subscribers: s.Subscribers, last: s.LastID, durables: s.Durables}, nil
		},
		tell: func(v *DestroyedView) string {
			if len(v.which.IDs) > 0 {
				return fmt.Sprintf("This deletes %s from %s, for good.", v.held(), v.name())
			}
			return fmt.Sprintf("This deletes %s from %s of %s, for good.%s", v.held(), cli.CountOf(v.durables, "durable"), v.name(), v.subscribers())
		},
		do: func(ctx context.Context, a *admin.Client, v *DestroyedView) (uint64, error) {
			if len(v.which.IDs) > 0 {
				purged, err := a.PurgeStoreMessages(ctx, v.Store, v.which)
				return purged.Messages, err
			}
			if v.last == 0 {
				return 0, nil
			}
			return a.PurgeStore(ctx, v.Store, v.last)
		},
		done: "%s: %s deleted",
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
