package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/internal/amqp/storename"
)

// loadOptions are the flags and the file of `cluster load` and `cluster restore`.
type loadOptions struct {
	source  stateSource
	rename  []string
	renamed map[string]string
	dryRun  bool
	replace bool
	abort   bool
}

func clusterLoadCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "load CLUSTER {FILE | --from-server S FILE | --abort}",
		Short: "Load a saved state into a cluster",
		Long: "FILE is on this machine, or with --from-server in the state directory of that server, which\n" +
			"renames it to .loaded afterwards. The command checks the whole file before it changes anything,\n" +
			"and all of the state becomes visible at once.\n" + statecli.FileHelp + "\n\n" +
			"The cluster must be unused, or suspended. --replace deletes the former content of a suspended\n" +
			"cluster. The cluster is suspended afterwards. The load continues when the leader changes. If the\n" +
			"command fails, repeat it: it continues. --abort ends the load.",
		Example: "  perdure cluster load main main.state --dry-run\n" +
			"  perdure cluster load main main.state --replace\n" +
			"  perdure cluster load main --from-server s1 main.main-1.state --replace -o json\n" +
			"  perdure cluster resume main",
	}
	var o loadOptions
	cmd.Args = o.args
	o.flags(cmd)
	cmd.Flags().BoolVar(&o.replace, "replace", false, "replace the content of the cluster")
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check whether the state can be loaded")
	cmd.Flags().BoolVar(&o.abort, "abort", false, "end an interrupted load, and delete what it has loaded")
	runLoad(p, cmd, &o, func(ctx context.Context, c *client.Client, cluster string, view *LoadedView) error {
		if o.abort {
			view.Suspended = true // a load suspends its cluster, and an abort does not resume it
			return abortLoads(ctx, c, cluster)
		}
		parts, err := loadParts(ctx, c, cluster, &o)
		if err != nil {
			return err
		}
		return loadAll(ctx, p, c, parts, &o, view)
	})
	return cmd
}

func clusterRestoreCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore CLUSTER {FILE | --from-server S FILE}",
		Short: "Load a saved state into an unused cluster, and resume it",
		Long: "Does the same as perdure cluster load and then perdure cluster resume. The command refuses a\n" +
			"cluster that has been used, suspended or not: see perdure cluster load --replace.\n" + statecli.FileHelp,
		Example: "  perdure cluster restore main main.state\n" +
			"  perdure cluster restore main main.state --map default=orders",
	}
	var o loadOptions
	cmd.Args = o.args
	o.flags(cmd)
	runLoad(p, cmd, &o, func(ctx context.Context, c *client.Client, cluster string, view *LoadedView) error {
		parts, err := loadParts(ctx, c, cluster, &o)
		if err != nil {
			return err
		}
		for _, part := range parts {
			if err := unusedCluster(ctx, p, c, part.cluster, part.options); err != nil {
				return err
			}
		}
		if err := loadAll(ctx, p, c, parts, &o, view); err != nil {
			return err
		}
		err = admin.New(c).ResumeCluster(ctx, cluster)
		view.Suspended = err != nil
		return err
	})
	return cmd
}

// unusedCluster returns an error if a cluster has been used. The server that loads the state makes
// the final decision. This check only avoids suspending a cluster in vain. It accepts a cluster into
// which an interrupted command has loaded the same file without resuming the cluster.
func unusedCluster(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *loadOptions) error {
	status, err := StatusOf(ctx, c, cluster)
	if err != nil {
		return err
	}
	for _, s := range status.Stores {
		if s.LastID != 0 {
			if status.Suspended && loadedBefore(ctx, p, c, cluster, o) {
				return nil
			}
			return cli.Failuref("NOT_EMPTY", "store %q of cluster %s has been used, and restore never overwrites data; use perdure cluster load --replace to replace it", s.Name, cluster)
		}
	}
	return nil
}

// loadedBefore reports whether the file was loaded last, and nothing has changed since.
func loadedBefore(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *loadOptions) bool {
	open, err := o.source.opener(ctx, c)
	if err != nil {
		return false // the load itself will return the error
	}
	meter := statecli.NewMeter(p, "checked")
	defer meter.End()
	l, err := admin.New(c).LoadCluster(ctx, cluster, admin.LoadRequest{Open: open, DryRun: true, Rename: o.renamed, Progress: meter.Of("")})
	return err == nil && l.AlreadyLoaded
}

func (o *loadOptions) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.source.server, "from-server", "", "FILE is in the state directory of this server")
	cmd.Flags().StringArrayVar(&o.source.stores, "store", nil, "only this store of the file; repeatable (default every store)")
	cmd.Flags().StringArrayVar(&o.rename, "map", nil, "OLD=NEW: load store OLD of the file into store NEW; repeatable")
}

func (o *loadOptions) args(cmd *cobra.Command, args []string) error {
	want := 2
	if o.abort {
		want = 1
	}
	switch {
	case len(args) == 0:
		return cli.Usagef(cmd, "no CLUSTER given")
	case len(args) < want:
		return cli.Usagef(cmd, "no FILE given")
	case len(args) > want:
		return cli.Usagef(cmd, "unknown argument %q", args[want])
	}
	return nil
}

// check parses --map.
func (o *loadOptions) check(cmd *cobra.Command) (err error) {
	o.renamed, err = parsePairs(cmd, "--map", "store", o.rename)
	return err
}

// parsePairs parses the values OLD=NEW of a flag. what is the kind of thing that they name.
func parsePairs(cmd *cobra.Command, flag, what string, pairs []string) (map[string]string, error) {
	renamed := map[string]string{}
	for _, pair := range pairs {
		from, to, ok := strings.Cut(pair, "=")
		if !ok || from == "" || to == "" {
			return nil, cli.Usagef(cmd, "%s %q: want OLD=NEW", flag, pair)
		}
		if other, twice := renamed[from]; twice && other != to {
			return nil, cli.Usagef(cmd, "%s: %s %q is to become %q and %q", flag, what, from, other, to)
		}
		renamed[from] = to
	}
	return renamed, nil
}

// LoadedView is the output of `cluster load -o json` and `cluster restore -o json`.
type LoadedView struct {
	Cluster   string        `json:"cluster"`
	Loaded    bool          `json:"loaded"` // false after a dry run or an abort
	Suspended bool          `json:"suspended"`
	StateHash string        `json:"state_hash"`
	Bytes     uint64        `json:"file_bytes"`
	Messages  uint64        `json:"messages"`
	Renamed   string        `json:"renamed,omitempty"` // the new name of the file on the server
	Stores    []LoadedStore `json:"stores"`
}

// LoadedStore is a store into which a state was loaded.
type LoadedStore struct {
	Name     string `json:"name"`
	From     string `json:"from"`
	Messages uint64 `json:"messages"`
	Durables uint64 `json:"durables"`
	Pending  uint64 `json:"pending"`
}

// runLoad completes a command that loads a state. do fills in the view.
func runLoad(p *cli.Program, cmd *cobra.Command, o *loadOptions, do func(ctx context.Context, c *client.Client, cluster string, view *LoadedView) error) {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := errors.Join(conn.Check(cmd), o.check(cmd)); err != nil {
			return err
		}
		if len(args) > 1 {
			o.source.file = args[1]
		}
		if o.source.server == "" && backups.InBucket(o.source.file) {
			f, err := statecli.PlacesOf(p, cmd, conn).State(o.source.file, true)
			if err != nil {
				return err
			}
			defer f.Close() // it was only read
			o.source.inBucket = f
		}
		view := LoadedView{Cluster: args[0], Stores: []LoadedStore{}}
		err := conn.Work(cmd.Context(), "cluster "+cmd.Name(), func(ctx context.Context, c *client.Client) error { return do(ctx, c, args[0], &view) })
		if !view.Loaded && err != nil {
			return err
		}
		return errors.Join(err, printLoaded(p, view, o, *output))
	}
}

// loadAll loads a file into the parts of a cluster. If the file is on a server, that server then
// renames it.
func loadAll(ctx context.Context, p *cli.Program, c *client.Client, parts []partLoad, o *loadOptions, view *LoadedView) error {
	for _, part := range parts {
		if err := load(ctx, p, c, part.cluster, part.options, view); err != nil {
			return err
		}
	}
	if o.source.server == "" || o.dryRun {
		return nil
	}
	var err error
	if view.Renamed, err = admin.New(c).MarkLoaded(ctx, o.source.server, o.source.file); err != nil {
		return fmt.Errorf("the state is loaded, but its file keeps its name: %w", err)
	}
	return nil
}

// load loads a file into a cluster, or into a part of one, and adds the result to the view.
func load(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *loadOptions, view *LoadedView) error {
	open, err := o.source.opener(ctx, c)
	if err != nil {
		return err
	}
	meter := statecli.NewMeter(p, "checked")
	defer meter.End()
	l, err := admin.New(c).LoadCluster(ctx, cluster, admin.LoadRequest{
		Open: open, Replace: o.replace, DryRun: o.dryRun, Rename: o.renamed, Progress: meter.Of(""),
	})
	if err != nil {
		return unfinished(ofFile(err, o.source.file), cluster)
	}
	view.Loaded, view.Suspended, view.StateHash = !o.dryRun, !o.dryRun, l.StateHash
	view.Bytes, view.Messages = view.Bytes+l.Bytes, view.Messages+l.Messages
	for _, s := range l.Stores {
		view.Stores = append(view.Stores, LoadedStore(s))
	}
	return nil
}

// ofFile adds the name of the file to an error about its content.
func ofFile(err error, file string) error {
	if strings.HasPrefix(cli.Describe(err).Reason, "STATE_") {
		return fmt.Errorf("%s: %w", file, err)
	}
	return err
}

// unfinished adds to an error how to continue, if the load may be under way.
func unfinished(err error, cluster string) error {
	if !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, context.Canceled) {
		return err
	}
	const how = "repeat the command to continue, or end the load with perdure cluster load"
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return cli.Failuref("OUTCOME_UNKNOWN", "%w; %s %s --abort", err, how, cluster)
	}
	return cli.Failuref(cli.ReasonInterrupted, "interrupted while checking the file; this command has changed nothing")
}

func printLoaded(p *cli.Program, v LoadedView, o *loadOptions, output cli.Format) error {
	if o.abort {
		return p.Printf(output, v, "cluster %s: the load has ended and changed nothing; still suspended\n", cli.Cell(v.Cluster))
	}
	return p.Print(output, v, func(w io.Writer) {
		var rows [][]any
		var messages uint64
		for _, s := range storename.WithoutInner(v.Stores, func(s LoadedStore) string { return s.Name }) {
			messages += s.Messages
			rows = append(rows, []any{cli.Cell(s.From), cli.Cell(s.Name), cli.Grouped(s.Messages), cli.Grouped(s.Durables), cli.Grouped(s.Pending)})
		}
		cli.PrintTable(w, []string{"saved", "store", "messages", "durables", "pending"}, rows)
		what := "loaded; perdure cluster resume resumes it"
		switch {
		case !v.Loaded:
			what = "can be loaded; nothing has changed"
		case !v.Suspended:
			what = "loaded, and resumed"
		}
		fmt.Fprintf(w, "cluster %s: %s in %s %s\n", cli.Cell(v.Cluster), cli.CountOf(messages, "message"), cli.BytesText(v.Bytes), what)
		if v.Loaded {
			fmt.Fprintln(w, "new messages may get ids such as 1:1 (epoch:number), so that no id is used twice; that does not mean a loss")
		}
		if v.Renamed != "" {
			fmt.Fprintf(w, "the file on server %s is now %s\n", cli.Cell(o.source.server), v.Renamed)
		}
	})
}
