package messagecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// A plain import publishes, so all durables and links would get the messages of a purged durable again. This command imports
// its export as lost messages: the store gives each only to the named durable, and takes it only once.
//
// The store knows a lost message by an id. The saved id would not do, because billing and mail may both lose order 7, and mail may
// lose it twice. So the id is an alias of the saved id, the durable, and the number of messages that were purged from it so far.

// DurableRestored is the output of `durable restore -o json`.
type DurableRestored struct {
	Store    string    `json:"store"`
	Durable  string    `json:"durable"`
	File     string    `json:"file"`
	Made     time.Time `json:"made"`
	Messages int       `json:"messages"` // of the durable in the file
	Pending  int       `json:"pending"`  // of these: the durable still has them
	Stored   int       `json:"stored"`
	Skipped  int       `json:"skipped"` // an earlier run has stored them
}

func durableRestoreCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore STORE DURABLE DIR",
		Short: "Bring the messages of a durable or a queue back from a backup",
		Long: "Adds the messages that a durable had in a backup and lacks now, as after a purge by mistake. No other\n" +
			"durable and no link gets them, and clients continue. They get new ids, and so follow the present\n" +
			"messages. Those that were acknowledged after the backup return too. For a queue, STORE is the\n" +
			"store of its virtual host, such as amqp. Create a deleted durable or queue again first.\n\n" +
			"DIR is a backup, a state file, or a series, and may begin with s3://. Of a series, the command takes\n" +
			"the newest copy. If that was made after the purge, give an older backup from perdure backup ls.\n\n" +
			"After a failure, repeat the command: until the next purge, it stores no message twice.",
		Example: "  perdure durable restore orders billing /backups/2026-11-22 --dry-run\n" +
			"  perdure durable restore amqp mail s3://acme-backups/perdure",
		Args: namesOf("STORE", "DURABLE", "DIR"),
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "only count the messages")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) (err error) {
		r := &refill{p: p, client: c, result: DurableRestored{Store: args[0], Durable: args[1]}}
		if err := r.find(ctx); err != nil {
			return err
		}
		if r.file, err = clustercmd.PlacesOf(p, cmd, conn).StateWith(args[2], args[0]); err != nil {
			return err
		}
		defer r.file.Close() // it was only read
		if *dryRun {
			err = r.export(ctx, io.Discard)
		} else {
			err = r.run(ctx, conn.Timeout)
		}
		if err != nil {
			return err
		}
		return r.print(*dryRun, *output)
	})
}

// refill is a run of perdure durable restore.
type refill struct {
	p       *cli.Program
	client  *client.Client
	durable *client.DurableInfo
	target  *importer.Target
	file    *clustercmd.StateFile
	result  DurableRestored
}

// find looks the durable up, before a long download.
func (r *refill) find(ctx context.Context) (err error) {
	r.durable, err = r.client.Admin().Durable(ctx, r.result.Store, r.result.Durable)
	switch {
	case errors.Is(err, client.ErrNoSuchDurable):
		return fmt.Errorf("the durable or queue must exist, so create a deleted one again: %w", err)
	case err != nil:
		return err
	case r.durable.Type != realm.Standard.String() && r.durable.Type != realm.Shared.String():
		return cli.Failuref("INVALID_ARGUMENT", "durable %s has the type %s, so old values would replace newer ones; "+
			"choose the values with perdure state export, and publish them with perdure store import", cli.Cell(r.result.Durable), r.durable.Type)
	}
	r.target, err = importer.Find(ctx, r.client, "", r.result.Store)
	return err
}

// run imports what export writes.
func (r *refill) run(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lines, out := io.Pipe()
	in, err := importer.New("the backup", lines, importer.Options{Format: portable.JSONLines, Timeout: timeout, OnOutcome: func(o importer.Outcome) {
		if o.Err == nil {
			r.result.Stored += o.Messages
		}
	}})
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it has no file
	exported := make(chan struct{})
	go func() {
		defer close(exported)
		_ = out.CloseWithError(r.export(ctx, out)) // always nil
	}()
	report, err := in.Run(ctx, r.client, r.target)
	cancel()
	_ = lines.Close() // always nil
	<-exported
	for _, w := range in.Warnings() {
		fmt.Fprintln(r.p.Stderr, "perdure: warning: "+usertext.Shown(w))
	}
	if err != nil && r.result.Stored > 0 {
		return fmt.Errorf("stopped after %s; repeat the command to continue: %w", cli.CountOf(r.result.Stored, "message"), err)
	} else if err != nil {
		return err
	}
	r.result.Skipped = report.Skipped
	return nil
}

// export writes the saved messages that the durable lacks, as lost ones.
func (r *refill) export(ctx context.Context, out io.Writer) error {
	meter := r.p.Meter(cli.Step{})
	defer meter.End()
	m, each, err := r.file.Until(ctx).Records(meter, statefile.Selection{Store: r.result.Store, Durable: r.result.Durable})
	if err != nil {
		return err
	}
	r.result.File, r.result.Made = r.file.Name(), time.Unix(0, m.Time).UTC().Truncate(time.Second)
	next, stop := iter.Pull2(r.client.Browse(ctx, r.target.Endpoint, client.OfDurable(r.durable.Name)))
	defer stop()
	present := &backlog{next: next}
	// After a load, the same ids may name other messages. The cluster and the history tell them apart.
	loss := fmt.Appendf(nil, "restore %q %d %s %v", r.durable.Name, r.durable.Dropped.Purged, m.ClusterID, m.Histories[r.result.Store])
	w := portable.NewWriter(out, portable.JSONLines)
	if err := each(func(record *portable.Record) error {
		r.result.Messages++
		if has, err := present.has(record); has || err != nil {
			r.result.Pending++
			return err
		}
		record.Durables = []string{r.durable.Name}
		record.Lost = &portable.Lost{ID: uint64(alias.OfKey(record.ID.Epoch(), loss, 0)) + record.ID.Counter()}
		return w.Write(record)
	}); err != nil {
		return err
	}
	return w.Close()
}

// backlog walks along the messages that a durable has now.
type backlog struct {
	next   func() (client.Stored, error, bool)
	stored client.Stored
	at     message.ID // of stored
}

// has reports whether the durable has a saved message. The ids of the calls ascend.
func (b *backlog) has(saved *portable.Record) (bool, error) {
	for b.at < saved.ID {
		stored, err, more := b.next()
		if !more || err != nil {
			return false, err
		}
		b.stored, b.at = stored, stored.ID()
	}
	return b.at == saved.ID && bytes.Equal(b.stored.Body(), saved.Message.Body), nil
}

func (r *refill) print(dryRun bool, output cli.Format) error {
	v := r.result
	saved := fmt.Sprintf("%s, as of %s, has %s of %s", usertext.Shown(v.File), v.Made.Format(time.RFC3339), cli.CountOf(v.Messages, "message"), cli.Cell(v.Durable))
	if v.Messages == v.Pending {
		return cli.Failuref(cli.ReasonFailed, "nothing was changed: %s, and none that is missing now; give a backup from before the loss: see perdure backup ls", saved)
	}
	done := "restored " + cli.CountOf(v.Stored, "message")
	if dryRun {
		done = "would restore up to " + cli.CountOf(v.Messages-v.Pending, "message")
	}
	if v.Pending > 0 {
		done += "; still pending: " + cli.Grouped(v.Pending)
	}
	if v.Skipped > 0 {
		done += "; restored earlier: " + cli.Grouped(v.Skipped)
	}
	return r.p.Printf(output, v, "%s\n%s\n", saved, done)
}
