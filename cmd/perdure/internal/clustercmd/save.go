package clustercmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/store/statefile"
)

// saveOptions are the flags of `cluster save` and `cluster backup`.
type saveOptions struct {
	services []string
	stores   []string
	output   string
	online   bool // save while clients continue
	all      bool // every cluster of the realm
}

// flags declares the flags that both commands share. service is the help of --service.
func (o *saveOptions) flags(cmd *cobra.Command, service string) {
	cmd.Flags().StringArrayVar(&o.services, "service", nil, service)
	cmd.Flags().StringArrayVar(&o.stores, "store", nil, "only this store; repeatable (default every store)")
	cmd.Flags().StringVar(&o.output, "file", "", "write the file here, on this machine")
	cli.Alias(cmd, "file", "output")
	cmd.Flags().BoolVar(&o.all, "all", false, "every cluster of the realm, one after the other")
	cmd.Args = cli.OptionalArg("CLUSTER")
}

// check returns an error if flags contradict each other.
func (o *saveOptions) check(p *cli.Program, cmd *cobra.Command, args []string) error {
	switch {
	case o.all == (len(args) == 1):
		return cli.Usagef(cmd, "give a CLUSTER, or --all%s", p.VariableHint(cmd, "all"))
	case o.output == "" && cmd.Flags().Changed("file"):
		return cli.Usagef(cmd, "--file is empty: give the name of a file, or leave it out")
	case o.all && (o.output != "" || len(o.services)+len(o.stores) > 0):
		return cli.Usagef(cmd, "--all cannot be combined with --file, --service or --store")
	case o.output != "" && len(o.services) > 1:
		return cli.Usagef(cmd, "--file takes the file of one service, but %d are named", len(o.services))
	}
	return nil
}

// runSave completes a command that saves states. It calls save for a cluster whose services write
// the files on their own servers.
func runSave(p *cli.Program, cmd *cobra.Command, o *saveOptions, save func(context.Context, *cli.Program, *client.Client, string, *saveOptions) ([]SavedFile, error)) {
	conn := cli.ConnectionFlags(cmd)
	format := cli.PrintFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := errors.Join(conn.Check(cmd), o.check(p, cmd, args)); err != nil {
			return err
		}
		view := SavedView{Files: []SavedFile{}}
		if !o.all {
			view.Cluster = args[0]
		}
		err := conn.Work(cmd.Context(), "cluster "+cmd.Name(), func(ctx context.Context, c *client.Client) (err error) {
			switch {
			case o.all:
				view.Files, err = saveEach(ctx, c, func(name string) ([]SavedFile, error) { return save(ctx, p, c, name, o) })
			case o.output != "":
				view.Files, err = saveParts(ctx, c, args[0], o, func(name string, o *saveOptions) ([]SavedFile, error) { return saveHere(ctx, p, c, name, o) })
			default:
				view.Files, err = saveParts(ctx, c, args[0], o, func(name string, o *saveOptions) ([]SavedFile, error) { return save(ctx, p, c, name, o) })
			}
			return err
		})
		if len(view.Files) == 0 && err != nil {
			return err
		}
		if err = errors.Join(err, printSaved(p, view, *format)); err != nil {
			return err
		}
		return cli.Incomplete("confirmed messages may be missing", doubts(view.Files))
	}
}

// doubts returns why files may lack confirmed messages.
func doubts(files []SavedFile) (texts []string) {
	for _, f := range files {
		if f.Doubt != "" {
			texts = append(texts, f.Doubt)
		}
	}
	return texts
}

// saveEach saves every cluster of the realm, even if some fail.
func saveEach(ctx context.Context, c *client.Client, save func(name string) ([]SavedFile, error)) ([]SavedFile, error) {
	names, err := cli.RealmNames(ctx, c, partNames)
	if err != nil {
		return nil, err
	}
	files := []SavedFile{}
	err = inTurn(ctx, names, func(name string) error {
		saved, err := save(name)
		for _, f := range saved {
			f.Cluster = name
			files = append(files, f)
		}
		if err != nil {
			return fmt.Errorf("cluster %s: %w", name, err)
		}
		return nil
	})
	return files, err
}

// inTurn calls do for each name, even if some calls fail. If ctx ends before the last call, that is an error too.
func inTurn(ctx context.Context, names []string, do func(name string) error) error {
	var errs []error
	for _, name := range names {
		if ctx.Err() != nil {
			return cmp.Or(errors.Join(errs...), ctx.Err())
		}
		errs = append(errs, do(name))
	}
	return errors.Join(errs...)
}

func clusterSaveCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "save {CLUSTER | --all}",
		Short: "Write the state of a suspended cluster into files",
		Long: "Each service of the cluster, or each that --service names, writes a file into the state\n" +
			"directory of its server: CLUSTER.SERVICE.state. The file appears when it is complete, and the\n" +
			"previous one becomes .backup. With --file the leader, or the named service, writes one file on\n" +
			"this machine instead. The cluster must be suspended; --all needs every cluster suspended.\n" +
			"Use perdure state to look into the files.",
		Example: "  perdure cluster suspend main\n" +
			"  perdure cluster save main\n" +
			"  perdure cluster save --all\n" +
			"  perdure cluster save main --file main.state\n" +
			"  perdure cluster save main --store default --file default.state -o json",
	}
	var o saveOptions
	o.flags(cmd, "only this service; repeatable (default every service)")
	runSave(p, cmd, &o, saveThere)
	return cmd
}

// SavedView is the output of `cluster save -o json` and `cluster backup -o json`.
type SavedView struct {
	Cluster string      `json:"cluster"` // empty: every cluster
	Files   []SavedFile `json:"files"`
}

// SavedFile is a state file that a service has written.
type SavedFile struct {
	Cluster   string `json:"cluster,omitempty"` // only if the view covers every cluster, or several parts of one
	Server    string `json:"server"`
	Service   string `json:"service"`
	File      string `json:"file"`
	Bytes     uint64 `json:"file_bytes"`
	SHA256    string `json:"sha256"`
	Applied   uint64 `json:"applied"`
	StateHash string `json:"state_hash"`
	Stores    int    `json:"stores"`
	Messages  uint64 `json:"messages"`
	Pending   uint64 `json:"pending"`
	Doubt     string `json:"doubt,omitempty"` // why the file may lack confirmed messages

	outerMessages, outerPending uint64 // only in the table
}

func newSavedFile(s *admin.SavedState) (SavedFile, error) {
	var m statefile.Manifest
	if err := json.Unmarshal(s.Manifest, &m); err != nil {
		return SavedFile{}, fmt.Errorf("the manifest that server %s sent: %w", s.Server, err)
	}
	_, messages, _, pending := m.Totals()
	_, outerMessages, _, outerPending := outerSummary(&m).Totals()
	return SavedFile{
		Server: s.Server, Service: s.Service, File: s.File, Bytes: s.Bytes, SHA256: hex.EncodeToString(s.SHA256),
		Applied: m.Applied, StateHash: m.StateHash, Stores: len(m.Stores), Messages: messages, Pending: pending, Doubt: s.Doubt,
		outerMessages: outerMessages, outerPending: outerPending,
	}, nil
}

func printSaved(p *cli.Program, v SavedView, output cli.Format) error {
	return p.Print(output, v, func(w io.Writer) {
		header := []string{"server", "service", "file", "size", "messages", "pending", "applied", "state hash"}
		several := slices.ContainsFunc(v.Files, func(f SavedFile) bool { return f.Cluster != "" })
		if several || v.Cluster == "" {
			header = slices.Insert(header, 0, "cluster")
		}
		var rows [][]any
		for _, f := range v.Files {
			row := []any{
				cli.Cell(f.Server), cli.Cell(f.Service), f.File, cli.BytesText(f.Bytes), cli.Grouped(f.outerMessages), cli.Grouped(f.outerPending),
				cli.Grouped(f.Applied), f.StateHash[:min(16, len(f.StateHash))],
			}
			if several || v.Cluster == "" {
				row = slices.Insert(row, 0, any(cli.Cell(f.Cluster)))
			}
			rows = append(rows, row)
		}
		cli.PrintTable(w, header, rows)
	})
}
