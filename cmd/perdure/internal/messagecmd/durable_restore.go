package messagecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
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
// The store knows a lost message by an id. The saved id would not do, because billing and mail may both lose order 7. So the id is an
// alias of the saved id, the durable and the round. It depends on nothing that changes between two runs.
//
// For example, a run stores 40 of 100 messages. Consumers take 30, and an operator purges one. The next run stores the other 60.
// The store does not record which of the 40 were purged, so only the operator can ask for them again, with the next round.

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
	NoRoom   int       `json:"no_room"`
	Warnings []string  `json:"warnings,omitempty"`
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
			"perdure backup ls. Expired messages stay out, unless they become dead letters.\n" +
			"The command discards nothing: at a limit, it ends with 3.\n\n" +
			"Repeat it with the same backup to continue. It stores no message twice, also after a further purge.\n" +
			"If you have lost the restored messages too, give --round 2, and the next time --round 3.",
		Example: "  perdure durable restore orders billing /backups/2026-11-22 --dry-run\n" +
			"  perdure durable restore amqp mail s3://acme-backups/perdure",
		Args: namesOf("STORE", "DURABLE", "DIR"),
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "only count the messages")
	round := cmd.Flags().Uint("round", 1, "each round brings a message once; a new one brings all again")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) (err error) {
		r := &refill{p: p, client: c, dryRun: *dryRun, round: *round, result: DurableRestored{Store: args[0], Durable: args[1]}}
		r.recovery.Store, r.insists, r.output = args[0], cmd.Flags().Changed("round"), *output
		if err := r.find(ctx); err != nil {
			return err
		}
		if r.file, err = statecli.PlacesOf(p, cmd, conn).StateWith(args[2], args[0]); err != nil {
			return err
		}
		defer r.file.Close() // it was only read
		if err := r.run(ctx); err != nil && r.result.Stored > 0 {
			return fmt.Errorf("stopped after %s; continue with %s: %w", cli.CountOf(r.result.Stored, "message"), r.command(r.round), err)
		} else if err != nil {
			return err
		}
		return r.print()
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
	round    uint
	purged   uint64 // messages of the durable since the copy, as far as known
	recovery client.Recovery
	insists  bool // the operator has given the round
	output   cli.Format
	file     *statecli.File
	result   DurableRestored

	batch []*client.LostMessage
	bytes int // of its bodies
}

// find looks the durable up, before a long download.
func (r *refill) find(ctx context.Context) (err error) {
	r.durable, err = r.client.Admin().Durable(ctx, r.result.Store, r.result.Durable)
	switch {
	case errors.Is(err, client.ErrNoSuchDurable):
		return fmt.Errorf("the durable or queue must exist; check its name, or create a deleted one again: %w", err)
	case err != nil:
		return err
	case r.durable.Type != realm.Standard.String() && r.durable.Type != realm.Shared.String():
		return cli.Failuref("INVALID_ARGUMENT", "durable %s has the type %s, so old values would replace newer ones; "+
			"choose the values with perdure state export, and publish them with perdure store import", cli.Cell(r.result.Durable), r.durable.Type)
	}
	r.endpoint, _, err = endpointOf(ctx, r.client, []string{r.result.Store, r.durable.Name})
	return err
}

// discards reports whether the durable deletes messages at a limit.
func (r *refill) discards() bool {
	rules := r.durable.Rules
	return (rules.MessageLimit > 0 || rules.ByteLimit > 0) && rules.Discard != client.DiscardRefuse
}

// command returns the command for the same copy. A series may have a newer one by then.
func (r *refill) command(round uint) string {
	return fmt.Sprintf("perdure durable restore %s %s %s --round %d, and your flags for the connection",
		cli.ShellQuote(r.result.Store), cli.ShellQuote(r.result.Durable), cli.ShellQuote(r.result.File), round)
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
	r.file.Show(meter, "reading counters")
	if err := r.comparePurges(); err != nil {
		return err
	}
	if r.discards() {
		r.warnf("if the restored messages fill %s, later publishes make it discard newer ones; raise its limit", cli.Cell(r.result.Durable))
	}
	next, stop := iter.Pull2(r.client.Browse(ctx, r.endpoint, client.OfDurable(r.durable.Name)))
	defer stop()
	present := &backlog{next: next}
	// After a load, the same ids may name other messages. The cluster and its first reused id tell them apart.
	loss := fmt.Appendf(nil, "restore %q %d %s %d", r.durable.Name, r.round, m.ClusterID, m.Histories[r.result.Store].Reused)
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

const olderBackup = "give a backup from before the loss, as SERIES/NAME with a name from perdure backup ls"

// comparePurges sets r.purged. It refuses a copy, unless the durable was purged or deleted since. A later copy has
// none of the lost messages, and would only repeat those that were acknowledged since.
func (r *refill) comparePurges() error {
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
			content, err := x.Content()
			if counters, ok := content.(statefile.Counters); ok && int(x.Owner) == own {
				purged = counters.Purged
			}
			return err
		}
		return nil
	}); err != nil || own < 0 || r.durable.Matched < matched {
		return err
	}
	r.purged = max(r.durable.Dropped.Purged, purged) - purged
	if r.purged > 0 || r.insists && !r.file.OfSeries {
		return nil
	}
	if !r.file.OfSeries {
		return cli.Failuref(cli.ReasonFailed, "nothing was changed: %s was not purged since this copy; check the name, and %s; "+
			"if it was deleted, or you want acknowledged messages again, add --round 1", cli.Cell(r.result.Durable), olderBackup)
	}
	return cli.Failuref(cli.ReasonFailed, "nothing was changed: the newest copy, %s, may be from after the purge; %s", r.file.Name(), olderBackup)
}

// add puts a message into the batch. One that has expired stays out, unless that makes it a dead letter. Then it is due, and the
// store treats it as in any recovery.
func (r *refill) add(ctx context.Context, saved *portable.Record, id message.ID) error {
	m, age, rules := saved.Message.Clone(), max(0, time.Since(saved.Stamp)), &r.durable.Rules
	expired := rules.MessageTTL > 0 && rules.MessageTTL <= age || m.TTL > 0 && m.TTL <= age
	var born int64
	switch {
	case expired && !rules.DeadLetterExpired:
		r.result.Expired++
		return nil
	case expired:
		born = -int64(age) // the time of a store is never negative, so the message is at least as old there
	case m.TTL > 0:
		m.TTL -= age
	}
	m.DeliverAt = m.DeliverAt.Add(saved.Postponed)
	if r.dryRun {
		return nil
	}
	if len(r.batch) == refillMessages || r.bytes >= client.DefaultBatchTarget {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	r.batch = append(r.batch, &client.LostMessage{
		Store: r.result.Store, ID: id, Durables: []string{r.durable.Name}, Born: born, Unretained: true, Message: m,
	})
	r.bytes += len(m.Body)
	return nil
}

// flush stores as much of the batch as the durable takes.
func (r *refill) flush(ctx context.Context) error {
	batch, v, done := r.batch, &r.result, &r.recovery
	r.batch, r.bytes = nil, 0
	done.Recovered = client.Recovered{Full: done.Full, Causes: done.Causes}
	err := r.client.Admin().Recover(ctx, done, batch)
	v.Stored, v.Expired, v.NoRoom = v.Stored+done.Stored, v.Expired+done.Expired, v.NoRoom+done.NoRoom
	if err != nil {
		return err
	}
	if done.Unwanted > 0 {
		return cli.Failuref("NO_SUCH_DURABLE", "%s was deleted meanwhile", cli.Cell(v.Durable))
	}
	v.Skipped += len(batch) - done.Stored - done.Expired - done.NoRoom
	return nil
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

func (r *refill) print() error {
	v := r.result
	saved := fmt.Sprintf("%s, as of %s, has %s of %s",
		usertext.Shown(v.File), v.Made.Format(time.RFC3339), cli.CountOf(v.Messages, "message"), cli.Cell(v.Durable))
	if v.Messages == v.Pending {
		return cli.Failuref(cli.ReasonFailed, "nothing was changed: %s, and none that is missing now; %s", saved, olderBackup)
	}
	lacking := v.Messages - v.Pending - v.Expired
	if lacking == 0 {
		return cli.Failuref(cli.ReasonFailed, "nothing was changed: %s, and all that are missing now have expired; perdure state export prints them", saved)
	}
	earlier := fmt.Sprintf("the store has restored %s already; a new round brings the whole copy again, and doubles all that were not lost; "+
		"only after a second loss, run %s", cli.CountOf(v.Skipped, "message"), r.command(r.round+1))
	if v.Skipped == lacking { // this run may have stored them itself, and lost the answer
		return cli.Failuref(cli.ReasonFailed, "nothing is left to bring: %s", earlier)
	}
	if v.Skipped > 0 {
		r.warnf("%s", earlier)
	}
	r.warnOfCounts(lacking)
	done := "restored " + cli.CountOf(v.Stored, "message")
	if r.dryRun {
		done = "would restore up to " + cli.CountOf(lacking, "message")
	}
	done += counted("expired", v.Expired) + counted("still pending", v.Pending) + counted("restored earlier", v.Skipped) + counted("no room", v.NoRoom)
	if err := r.p.Printf(r.output, r.result, "%s\n%s\n", saved, done); err != nil {
		return err
	}
	if v.NoRoom == 0 {
		return nil
	}
	refused := fmt.Sprintf("%s has refused %s", usertext.Shown(strings.Join(r.recovery.Full, ", ")), cli.CountOf(v.NoRoom, "message"))
	return cli.Incomplete("the restore is not complete", slices.Concat([]string{refused}, r.recovery.Causes, []string{"continue with " + r.command(r.round)}))
}

// warnOfCounts says why the durable may get less or more than it has lost.
func (r *refill) warnOfCounts(lacking int) {
	switch saved := uint64(r.result.Messages - r.result.Pending); {
	case r.purged > saved && r.round == 1 && r.result.Skipped == 0:
		r.warnf("the copy lacks at least %s, which came after it; it may lack more, and repeat acknowledged ones", cli.CountOf(r.purged-saved, "purged message"))
	case r.purged > 0 && r.purged < uint64(lacking):
		r.warnf("purges took only %s since the copy; consumers may have had the others", cli.CountOf(r.purged, "message"))
	}
	limit := r.durable.Rules.MessageLimit
	if room := max(0, limit-int64(r.durable.Pending)); r.dryRun && limit > 0 && room < int64(lacking) {
		r.warnf("%s has room for %s now", cli.Cell(r.result.Durable), cli.CountOf(int(room), "message"))
	}
}

func (r *refill) warnf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.result.Warnings = append(r.result.Warnings, text)
	if r.output != cli.FormatJSON {
		fmt.Fprintf(r.p.Stderr, "perdure: warning: %s\n", text)
	}
}

func counted(what string, n int) string {
	if n == 0 {
		return ""
	}
	return "; " + what + ": " + cli.Grouped(n)
}
