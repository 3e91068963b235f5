package messagecmd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// A plain import publishes, so all durables and links would get the messages of a purged durable again. This command gives
// its export back as lost messages: the store gives each only to the named durable, and takes it only once.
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
	Expired  int       `json:"expired"`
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
			"the newest copy. It refuses one that may be from after the purge: then give a backup from\n" +
			"perdure backup ls. Expired messages stay out, and the command stops at a limit of the durable.\n\n" +
			"After a failure, repeat the command: until the next purge, it stores no message twice.",
		Example: "  perdure durable restore orders billing /backups/2026-11-22 --dry-run\n" +
			"  perdure durable restore amqp mail s3://acme-backups/perdure",
		Args: namesOf("STORE", "DURABLE", "DIR"),
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "only count the messages")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) (err error) {
		r := &refill{p: p, client: c, dryRun: *dryRun, result: DurableRestored{Store: args[0], Durable: args[1]}}
		if err := r.find(ctx); err != nil {
			return err
		}
		if r.file, err = clustercmd.PlacesOf(p, cmd, conn).StateWith(args[2], args[0]); err != nil {
			return err
		}
		defer r.file.Close() // it was only read
		if err := r.run(ctx); err != nil && r.result.Stored > 0 {
			return fmt.Errorf("stopped after %s; a repeat continues, but begins again after a purge: %w", cli.CountOf(r.result.Stored, "message"), err)
		} else if err != nil {
			return err
		}
		return r.print(*output)
	})
}

// refillMessages bounds a batch of messages with small bodies.
const refillMessages = 1024

// refill is a run of perdure durable restore.
type refill struct {
	p        *cli.Program
	client   *client.Client
	durable  *client.DurableInfo
	endpoint string
	dryRun   bool
	file     *clustercmd.StateFile
	result   DurableRestored

	batch []*client.LostMessage
	bytes int // of its bodies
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
	r.endpoint, _, err = endpointOf(ctx, r.client, []string{r.result.Store, r.durable.Name})
	return err
}

// run gives the store the saved messages that the durable lacks.
func (r *refill) run(ctx context.Context) error {
	meter := r.p.Meter(cli.Step{})
	defer meter.End()
	m, each, err := r.file.Records(meter, statefile.Selection{Store: r.result.Store, Durable: r.result.Durable})
	if err != nil {
		return err
	}
	r.result.File, r.result.Made = r.file.Name(), time.Unix(0, m.Time).UTC().Truncate(time.Second)
	if err := r.refuseLateCopy(); err != nil {
		return err
	}
	next, stop := iter.Pull2(r.client.Browse(ctx, r.endpoint, client.OfDurable(r.durable.Name)))
	defer stop()
	present := &backlog{next: next}
	// After a load, the same ids may name other messages. The cluster and its first reused id tell them apart.
	loss := fmt.Appendf(nil, "restore %q %d %s %d", r.durable.Name, r.durable.Dropped.Purged, m.ClusterID, m.Histories[r.result.Store].Reused)
	if err := each(func(saved *portable.Record) error {
		r.result.Messages++
		if has, err := present.has(saved); has || err != nil {
			r.result.Pending++
			return err
		}
		return r.add(ctx, saved, alias.OfKey(saved.ID.Epoch(), loss, 0)+message.ID(saved.ID.Counter()))
	}); err != nil {
		return err
	}
	return r.flush(ctx)
}

const olderBackup = "give a backup from before the loss: see perdure backup ls"

// Package store saves the counters of a durable in a page of the kind pageRecord. Its number at purgedAt counts the purged messages.
const pageRecord, purgedAt = 32, 7

// refuseLateCopy returns an error for the newest copy of a series, unless the durable was purged or deleted since. A later copy has
// none of the lost messages, and would only repeat those that were acknowledged since.
func (r *refill) refuseLateCopy() error {
	if !r.file.OfSeries {
		return nil
	}
	in, err := r.file.Start()
	if err != nil {
		return err
	}
	file, err := statefile.NewReader(in)
	if err != nil {
		return err
	}
	var matched, purged uint64
	durables, own := 0, -1 // a queue that is declared again has another durable
	if err := file.Each(func(record statefile.Record) error {
		switch x := record.(type) {
		case *statefile.Durable:
			if x.Name == r.durable.Name && file.Manifest().Stores[x.Store].Name == r.result.Store {
				own, matched = durables, x.Matched
			}
			durables++
		case *statefile.Page:
			if x.Durable && x.Kind == pageRecord && int(x.Owner) == own {
				numbers := bytes.NewReader(x.Value)
				for range purgedAt + 1 {
					purged, err = binary.ReadUvarint(numbers)
				}
				return err
			}
		}
		return nil
	}); err != nil || own < 0 || r.durable.Matched < matched || r.durable.Dropped.Purged > purged {
		return err
	}
	return cli.Failuref(cli.ReasonFailed, "nothing was changed: the newest copy, %s, may be from after the purge; %s", r.file.Name(), olderBackup)
}

// add puts a message into the batch, unless it has expired.
func (r *refill) add(ctx context.Context, saved *portable.Record, id message.ID) error {
	m, age := saved.Message.Clone(), max(0, time.Since(saved.Stamp))
	if ttl := r.durable.Rules.MessageTTL; ttl > 0 && ttl <= age || m.TTL > 0 && m.TTL <= age {
		r.result.Expired++
		return nil
	}
	if m.TTL > 0 {
		m.TTL -= age
	}
	m.DeliverAt = m.DeliverAt.Add(saved.Postponed)
	if r.dryRun {
		return nil
	}
	if len(r.batch) == refillMessages || r.bytes >= client.DefaultBatchTarget || !r.fits(m) {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	if !r.fits(m) {
		return cli.Failuref("STORE_FULL", "%s is at its limit; raise that, or let the consumers work, and repeat the command", cli.Cell(r.result.Durable))
	}
	r.batch = append(r.batch, &client.LostMessage{Store: r.result.Store, ID: id, Durables: []string{r.durable.Name}, Message: m})
	r.bytes += len(m.Body)
	return nil
}

// fits reports whether the durable had room for the batch and a further message. Servers of release 0.4.0 would discard newer ones.
func (r *refill) fits(m *message.Message) bool {
	d := r.durable
	return (d.Rules.MessageLimit == 0 || int64(d.Pending)+int64(len(r.batch)) < d.Rules.MessageLimit) &&
		(d.Rules.ByteLimit == 0 || int64(d.Bytes)+int64(r.bytes+len(m.Body)) <= d.Rules.ByteLimit)
}

// flush stores the batch, and looks at a durable with limits again.
func (r *refill) flush(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}
	done, err := r.client.Admin().RecoverMessages(ctx, r.result.Store, r.batch)
	r.result.Stored += done.Stored
	if err != nil {
		return err
	}
	if done.Unwanted > 0 {
		return cli.Failuref("NO_SUCH_DURABLE", "%s was deleted meanwhile", cli.Cell(r.result.Durable))
	}
	r.result.Skipped += len(r.batch) - done.Stored
	r.batch, r.bytes = nil, 0
	if rules := r.durable.Rules; rules.MessageLimit > 0 || rules.ByteLimit > 0 {
		r.durable, err = r.client.Admin().Durable(ctx, r.result.Store, r.durable.Name)
	}
	return err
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

func (r *refill) print(output cli.Format) error {
	v := r.result
	saved := fmt.Sprintf("%s, as of %s, has %s of %s",
		usertext.Shown(v.File), v.Made.Format(time.RFC3339), cli.CountOf(v.Messages, "message"), cli.Cell(v.Durable))
	if v.Messages == v.Pending {
		return cli.Failuref(cli.ReasonFailed, "nothing was changed: %s, and none that is missing now; %s", saved, olderBackup)
	}
	if uint64(v.Skipped) > r.durable.Matched {
		return cli.Failuref(cli.ReasonFailed, "%s went to a deleted durable of the same name, and the store takes them only once; "+
			"purge one message of this durable, and repeat the command", cli.CountOf(v.Skipped, "restored message"))
	}
	done := "restored " + cli.CountOf(v.Stored, "message")
	if r.dryRun {
		done = "would restore up to " + cli.CountOf(v.Messages-v.Pending-v.Expired, "message")
	}
	if v.Expired > 0 {
		done += "; expired: " + cli.Grouped(v.Expired)
	}
	if v.Pending > 0 {
		done += "; still pending: " + cli.Grouped(v.Pending)
	}
	if v.Skipped > 0 {
		done += "; restored earlier: " + cli.Grouped(v.Skipped)
	}
	return r.p.Printf(output, v, "%s\n%s\n", saved, done)
}
