package clustercmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/store/statefile"
)

// StateCommand returns perdure state.
func StateCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "state",
		Short: "Look into files of saved states, without a server",
		Long: "A state file holds the stores of a cluster with their messages, and the state of durables and\n" +
			"publisher sessions. show reads only the beginning of a file. verify, diff and export check the whole\n" +
			"file before they print anything.\n" + statecli.FileHelp,
		Example: "  perdure state show main.state\n" +
			"  perdure state verify main.state\n" +
			"  perdure state diff main.state main.state.backup",
	})
	cmd.AddCommand(stateInspectCommand(p), stateVerifyCommand(p), stateDiffCommand(p), stateExportCommand(p), stateSalvageCommand(p))
	return cmd
}

func stateInspectCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show FILE",
		Short: "Show the manifest of a file",
		Long: "Reads only the manifest at the beginning of the file. Use perdure state verify to check the\n" +
			"contents against it.",
		Example: "  perdure state show main.state\n  perdure state show main.state -o json",
		Args:    cli.OneArg("FILE"),
	}
	output := cli.OutputFlag(cmd)
	places := statecli.PlacesFlag(p, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f, err := places.State(args[0], false)
		if err != nil {
			return err
		}
		defer f.Close() // it was only read
		in, err := f.Start()
		if err != nil {
			return err
		}
		r, err := statefile.NewReader(in)
		if err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
		return p.Print(*output, r.Manifest(), func(w io.Writer) { printManifest(w, r.Manifest()) })
	}
	return cmd
}

func printManifest(w io.Writer, m *statefile.Manifest) {
	fmt.Fprintf(w, "cluster %s, realm revision %v, entry %s of term %v, %s\n",
		usertext.Shown(m.Cluster), usertext.Revision(m.Revision), cli.Grouped(m.Applied), usertext.Term(m.Term),
		time.Unix(0, m.Time).UTC().Format(time.RFC3339))
	fmt.Fprintf(w, "state hash %s\n%s, the last is %d\n\n", usertext.Shown(m.StateHash), cli.CountOf(int(m.Sessions), "publisher session"), m.LastSession)
	var stores, durables [][]any
	for _, s := range m.Stores {
		stores = append(stores, []any{usertext.Shown(s.Name), cli.Grouped(s.Batches), cli.Grouped(s.Messages), cli.BytesText(s.Bytes), s.LastID})
		for _, d := range s.Durables {
			kind := usertext.Shown(d.Kind)
			if d.Dynamic {
				kind += ", dynamic"
			}
			name := usertext.Shown(d.Name)
			if d.Name == statefile.RetainedName {
				name = "(retention)"
				kind = "kept by the store"
			}
			durables = append(durables, []any{usertext.Shown(s.Name), name, kind, cli.Grouped(d.Pending), cli.Grouped(d.Matched), cli.Grouped(d.Acked)})
		}
	}
	cli.PrintTable(w, []string{"store", "batches", "messages", "size", "last id"}, stores)
	fmt.Fprintln(w)
	cli.PrintTable(w, []string{"store", "durable", "kind", "pending", "matched", "acked"}, durables)
}

func stateVerifyCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Check every byte of a file",
		Long: "Reads the whole file, and checks every checksum, record and message against the manifest. The\n" +
			"command ends with 1 if it finds a fault, and shows where.",
		Example: "  perdure state verify main.state\n  perdure state verify main.state -o json",
		Args:    cli.OneArg("FILE"),
	}
	output := cli.OutputFlag(cmd)
	places := statecli.PlacesFlag(p, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f, err := places.State(args[0], false)
		if err != nil {
			return err
		}
		defer f.Close() // it was only read
		meter := p.Meter(cli.Step{})
		f.Show(meter, "checking "+args[0])
		m, totals, err := f.Verify()
		meter.End()
		if err != nil {
			return err
		}
		batches, messages, bytes, pending := m.Totals()
		verified := StateVerified{
			Valid: true, StateHash: m.StateHash, Totals: totals,
			Stores: len(m.Stores), Batches: batches, Messages: messages, Bytes: bytes, Pending: pending,
		}
		outer := outerSummary(m)
		batches, messages, bytes, pending = outer.Totals()
		return p.Printf(*output, verified, "%s: valid: %s, %s messages in %s batches of %s, %s pending, %s in %s; state hash %s\n",
			usertext.Shown(args[0]), cli.CountOf(len(outer.Stores), "store"), cli.Grouped(messages), cli.Grouped(batches), cli.BytesText(bytes),
			cli.Grouped(pending), cli.BytesText(uint64(totals.Size)), cli.CountOf(int(totals.Blocks), "block"), m.StateHash)
	}
	return cmd
}

// StateVerified is the output of `state verify -o json`.
type StateVerified struct {
	Valid     bool   `json:"valid"`
	StateHash string `json:"state_hash"`
	Stores    int    `json:"stores"`
	Batches   uint64 `json:"batches"`
	Messages  uint64 `json:"messages"`
	Bytes     uint64 `json:"bytes"`
	Pending   uint64 `json:"pending"`
	statefile.Totals
}

func stateExportCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export FILE",
		Short: "Print the messages in a file, as JSON Lines or CSV",
		Long: "Prints the messages that some durable has not acknowledged, in the order of stores and ids.\n" +
			"--store, --durable and --match select messages. The key durables lists the durables that still\n" +
			"want a message. perdure store import publishes the output again, without loss.",
		Example: "  perdure state export main.state\n" +
			"  perdure state export main.state --store flights --durable delays\n" +
			"  perdure state export main.state --store flights -o csv\n" +
			"  perdure state export main.state --match '{\"origin\":\"LAS\"}'",
		Args: cli.OneArg("FILE"),
	}
	var sel statefile.Selection
	cmd.Flags().StringVar(&sel.Store, "store", "", "only messages of this store")
	parse := statecli.SelectionFlags(cmd, &sel)
	output := statecli.ExportFlag(cmd)
	places := statecli.PlacesFlag(p, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := parse(); err != nil {
			return err
		}
		f, err := places.State(args[0], true)
		if err != nil {
			return err
		}
		defer f.Close() // it was only read
		return f.Export(p, sel, *output)
	}
	return cmd
}
