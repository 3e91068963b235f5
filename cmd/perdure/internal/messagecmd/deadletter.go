package messagecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

const (
	// letterRows is how many letters are printed as one table, so that any number can be listed.
	letterRows = 1000
	// letterEvery is how often the commands report their progress.
	letterEvery = time.Second
)

// unknownIDsHelp describes letterFlags.withIDs.
const unknownIDsHelp = "An ID that names no dead letter is an error. The exit status is 3 if other IDs name one, and 1 if none does."

// DeadLetterCommand returns perdure deadletter.
func DeadLetterCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "deadletter",
		Short: "Manage messages that could not be processed",
		Long: "A durable gives up a message that a subscriber rejects, or whose deliveries have failed as often as\n" +
			"max_deliveries allows. The message then goes to the store that the durable names as its dead_letter,\n" +
			"or else to the built-in store of its cluster, such as perdure.dead-letters.main.\n" +
			"With dead_letter_expired and dead_letter_discarded, so do messages that expire or pass a limit.",
		Example: "  perdure deadletter ls failed\n" +
			"  perdure deadletter show failed 12\n" +
			"  perdure deadletter redrive failed --durable billing\n" +
			"  perdure deadletter purge failed --match '{\"test\":true}'",
	})
	cmd.AddCommand(lettersCommand(p), letterCommand(p), redriveCommand(p), purgeLettersCommand(p))
	return cmd
}

// letterFlags select letters.
type letterFlags struct{ which client.Letters }

func newLetterFlags(cmd *cobra.Command) *letterFlags {
	var o letterFlags
	f := cmd.Flags()
	f.StringVar(&o.which.Store, "store", "", "only dead letters that come from this store")
	f.StringVar(&o.which.Durable, "durable", "", "only dead letters that come from this durable")
	f.StringVar(&o.which.Reason, "reason", "", "only dead letters with this reason, such as expired, or the whole text of a rejection")
	cli.Choices(cmd, "reason", message.ReasonDeliveries, message.ReasonRejected, message.ReasonExpired, message.ReasonDiscarded)
	f.StringVar(&o.which.Matcher, "match", "", "only dead letters that match, a JSON object")
	return &o
}

// parse checks the flags and ids.
func (o *letterFlags) parse(cmd *cobra.Command, ids []string) error {
	if err := notEmpty(cmd, "store", "durable", "reason", "match", "to"); err != nil {
		return err
	}
	if err := checkMatch(cmd, o.which.Matcher); err != nil {
		return err
	}
	for _, text := range ids {
		id, err := parseID(text)
		if err != nil || id == 0 {
			return cli.Usagef(cmd, "%q is not an id, as perdure deadletter ls prints it", text)
		}
		o.which.IDs = append(o.which.IDs, id)
	}
	return nil
}

// filtered reports whether a flag selects letters.
func filtered(which client.Letters) bool {
	return which.Store != "" || which.Durable != "" || which.Reason != "" || which.Matcher != ""
}

// noLetters says why a command has found no letter.
func noLetters(p *cli.Program, store string, which client.Letters, output cli.Format) {
	switch {
	case output == cli.FormatJSON:
	case filtered(which):
		fmt.Fprintf(p.Stderr, "perdure: store %s has no dead letters that the flags select\n", cli.Cell(store))
	default:
		fmt.Fprintf(p.Stderr, "perdure: store %s has no dead letters\n", cli.Cell(store))
	}
}

// withIDs calls do, and fails if an id names no letter. It calls do as long as one of the letters exists,
// so that a command which has ended halfway can be repeated.
func (o *letterFlags) withIDs(ctx context.Context, a *admin.Client, store string, do func() error) error {
	if len(o.which.IDs) == 0 {
		return do()
	}
	found := map[message.ID]bool{}
	for l, err := range a.DeadLetters(ctx, store, o.which) {
		if err != nil {
			return err
		}
		found[l.ID] = true
	}
	var missing []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(o.which.IDs))) {
		if !found[id] {
			missing = append(missing, id.String())
		}
	}
	if len(missing) == 0 {
		return do()
	}
	text := fmt.Sprintf("store %s has no dead letter %s", cli.Cell(store), strings.Join(missing, ", "))
	if filtered(o.which) {
		text += " that the flags select"
	}
	text += fmt.Sprintf("; perdure deadletter ls %s lists the ids", cli.ShellQuote(store))
	if len(found) == 0 {
		return cli.Failuref("NOT_FOUND", "%s", text)
	}
	if err := do(); err != nil {
		return fmt.Errorf("%w; also, %s", err, text)
	}
	return cli.Incomplete("some ids were skipped", []string{text})
}

// storeAndIDs accepts the name of a store, and perhaps ids.
var storeAndIDs = cli.AtLeastArgs(1, "STORE is missing: name the store with the dead letters")

// completeLetterStore completes the name of a store that takes dead letters.
func completeLetterStore(p *cli.Program) func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return func(cmd *cobra.Command, args []string, prefix string) (names []string, _ cobra.ShellCompDirective) {
		if len(args) == 0 {
			names = p.CompleteFrom(cmd, func(ctx context.Context, c *client.Client) ([]string, error) {
				return cli.RealmNames(ctx, c, letterStores)
			})
			names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func letterStores(r *realm.Realm) []string { return slices.Sorted(maps.Keys(r.LetterStores())) }

func lettersCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls STORE",
		Short: "List dead letters",
		Long: "Lists the dead letters of a store, the oldest first: why each one is there, how many deliveries had failed,\n" +
			"and where it comes from.\n\n" +
			"With -o json it prints JSON Lines.",
		Example: "  perdure deadletter ls failed\n" +
			"  perdure deadletter ls failed --durable billing --count 10 -o json",
		Args: cli.OneArg("STORE"), ValidArgsFunction: completeLetterStore(p),
	}
	o := newLetterFlags(cmd)
	count := cmd.Flags().Int("count", 0, "end after this many dead letters; 0 is never")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := errors.Join(conn.Check(cmd), o.parse(cmd, nil))
		if err == nil && *count < 0 {
			err = cli.Usagef(cmd, "--count %d: it cannot be negative", *count)
		}
		if err != nil {
			return err
		}
		return conn.Work(cmd.Context(), "deadletter", func(ctx context.Context, c *client.Client) error {
			list := letterList{w: p.Stdout, json: *output == cli.FormatJSON}
			n, host := 0, virtualHostOf(ctx, c, args[0])
			o.which.Content = host != nil
			for l, err := range c.Admin().DeadLetters(ctx, args[0], o.which) {
				if err == nil {
					err = list.add(&l)
				}
				if err != nil {
					return errors.Join(list.end(), err)
				}
				if n++; n == *count {
					break
				}
			}
			if host != nil && !list.json {
				pointToQueues(p, host)
			} else if n == 0 {
				noLetters(p, args[0], o.which, *output)
			}
			return list.end()
		})
	}
	return cmd
}

// letterList prints letters in pages.
type letterList struct {
	w    io.Writer
	json bool
	rows [][]any
	text bytes.Buffer
}

func (l *letterList) add(x *client.DeadLetter) error {
	listed := listedLetter{DeadLetter: *x}
	if x.Message != nil {
		listed.AMQP = amqpview.Decode(x.Message)
	}
	if l.json {
		if err := cli.WriteJSONLine(&l.text, listed); err != nil || l.text.Len() < subTogetherBytes {
			return err
		}
		return l.end()
	}
	why := x.Reason
	if x.Error != "" {
		why += ": " + x.Error
	}
	if listed.AMQP != nil {
		why += ": " + aboutEnvelope(listed.AMQP)
	}
	l.rows = append(l.rows, []any{x.ID, x.Time.UTC().Format(time.RFC3339), x.Store, x.Durable, x.OriginID, x.Deliveries, brief(why)})
	if len(l.rows) == letterRows {
		return l.end()
	}
	return nil
}

// end prints what is left.
func (l *letterList) end() error {
	if len(l.rows) > 0 {
		cli.PrintTable(l.w, []string{"id", "time", "store", "durable", "origin", "deliveries", "reason"}, l.rows)
		l.rows = l.rows[:0]
	}
	_, err := l.w.Write(l.text.Bytes())
	l.text.Reset()
	return err
}

// briefly is how much of a reason a table shows, in characters.
const briefly = 80

func brief(reason string) string {
	if r := []rune(reason); len(r) > briefly {
		return string(r[:briefly]) + "..."
	}
	return reason
}

// letterView is a letter with its message, as JSON shows it.
type letterView struct {
	client.DeadLetter
	Message MessageView `json:"message"`
}

func letterCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "show STORE ID...",
		Short:             "Print dead letters with their content",
		Long:              "Prints the reason and the origin of dead letters, and their messages. With -o json it prints JSON Lines.",
		Example:           "  perdure deadletter show failed 12\n  perdure deadletter show failed 12 13 -o json",
		Args:              cli.AtLeastArgs(2, "give STORE and an ID; perdure deadletter ls STORE lists the ids"),
		ValidArgsFunction: completeLetterStore(p),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var o letterFlags
		if err := errors.Join(conn.Check(cmd), o.parse(cmd, args[1:])); err != nil {
			return err
		}
		o.which.Content = true
		return conn.Work(cmd.Context(), "deadletter", func(ctx context.Context, c *client.Client) error {
			missing := map[message.ID]bool{}
			for _, id := range o.which.IDs {
				missing[id] = true
			}
			for l, err := range c.Admin().DeadLetters(ctx, args[0], o.which) {
				if err != nil {
					return err
				}
				delete(missing, l.ID)
				if err := showLetter(p.Stdout, &l, *output == cli.FormatJSON); err != nil {
					return err
				}
			}
			if len(missing) > 0 {
				return cli.Failuref("NOT_FOUND", "store %s has no dead letter %v", cli.Cell(args[0]), slices.Sorted(maps.Keys(missing))[0])
			}
			return nil
		})
	}
	return cmd
}

func showLetter(w io.Writer, l *client.DeadLetter, json bool) error {
	if json {
		return cli.WriteJSONLine(w, letterView{*l, newMessageView(l.ID, l.Time, 0, l.Message)})
	}
	m := *l.Message
	m.DropReserved() // they are in the lines above
	var b strings.Builder
	fmt.Fprintf(&b, "dead letter %v of %s\n", l.ID, l.Time.UTC().Format(time.RFC3339))
	fmt.Fprintf(&b, "reason      %s\n", usertext.Shown(l.Reason))
	if l.Error != "" {
		fmt.Fprintf(&b, "error       %s\n", usertext.Shown(l.Error))
	}
	fmt.Fprintf(&b, "deliveries  %d failed\n", l.Deliveries)
	fmt.Fprintf(&b, "origin      message %v of %s, durable %s of store %s\n", l.OriginID, l.OriginTime.UTC().Format(time.RFC3339), usertext.Shown(l.Durable), usertext.Shown(l.Store))
	for _, h := range m.Headers {
		fmt.Fprintf(&b, "header      %s\n", usertext.Shown(h.Name+"="+h.Value))
	}
	if e := amqpview.Decode(&m); e != nil {
		fmt.Fprintf(&b, "amqp        %s\n", usertext.Shown(e.String()))
	} else if len(m.Fields) > 0 {
		fmt.Fprintf(&b, "fields      %s\n", usertext.Shown(string(m.AppendJSON(nil))))
	}
	fmt.Fprintf(&b, "body        %s\n\n", usertext.Shown(string(m.Body)))
	_, err := io.WriteString(w, b.String())
	return err
}

// progress reports how many letters are done, on standard error: with a meter on a terminal, and
// elsewhere with a line now and then. total is 0 if it is unknown. The caller calls end.
func progress(p *cli.Program, verb string, total uint64) (report func(uint64), end func()) {
	meter := p.Meter(cli.Step{What: verb, Total: total, Noun: "dead letter"})
	last := time.Now()
	return func(letters uint64) {
		if meter != nil {
			meter.Update(func(s *cli.Step) { s.Done = letters })
		} else if time.Since(last) >= letterEvery {
			last = time.Now()
			fmt.Fprintf(p.Stderr, "perdure: %s %s so far\n", cli.CountOf(letters, "dead letter"), verb)
		}
	}, meter.End
}

func redriveCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "redrive STORE [ID]...",
		Short: "Send dead letters back",
		Long: "Sends dead letters back to the durables that have given them up, and to no other durable. With --to it\n" +
			"publishes them to an endpoint instead, which must lead to a store of the same cluster. Without ids and\n" +
			"flags, it sends all dead letters that the store has.\n\n" +
			"Each dead letter moves in one step, so the command may be repeated after an error. Those whose durable\n" +
			"does not exist any more, or is in another cluster, stay. With --to, those stay that no durable wants.\n" +
			"Then the exit status is 3. If a durable is at its message_limit or byte_limit, the command waits for\n" +
			"room, up to --timeout. With --to, limits discard as for a publish.\n\n" + unknownIDsHelp,
		Example: "  perdure deadletter redrive failed\n" +
			"  perdure deadletter redrive failed 12 13\n" +
			"  perdure deadletter redrive failed --reason expired\n" +
			"  perdure deadletter redrive failed --durable old-billing --to orders",
		Args: storeAndIDs, ValidArgsFunction: completeLetterStore(p),
	}
	o := newLetterFlags(cmd)
	to := cmd.Flags().String("to", "", "publish to this endpoint instead")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := errors.Join(conn.Check(cmd), o.parse(cmd, args[1:])); err != nil {
			return err
		}
		return conn.Work(cmd.Context(), "deadletter", func(ctx context.Context, c *client.Client) error {
			return o.withIDs(ctx, admin.New(c), args[0], func() error {
				return redrive(ctx, p, admin.New(c), args[0], o.which, *to, *output)
			})
		})
	}
	return cmd
}

// redrive sends letters back, or to an endpoint, and prints the result.
func redrive(ctx context.Context, p *cli.Program, a *admin.Client, store string, which client.Letters, to string, output cli.Format) error {
	if to != "" {
		if err := checkWanted(ctx, p, a, to); err != nil {
			return err
		}
	}
	report, end := progress(p, "sent", uint64(len(which.IDs)))
	defer end()
	which.Progress = report
	done, err := a.RedriveDeadLetters(ctx, store, which, to)
	if err != nil {
		return after(done.Letters, "sent", err)
	}
	if done.Letters == 0 && len(done.Lost) == 0 {
		noLetters(p, store, which, output)
	}
	err = p.Printf(output, done, "%s sent\n", cli.CountOf(done.Letters, "dead letter"))
	var lost, distant []string
	for _, l := range done.Lost {
		text := fmt.Sprintf("%s from durable %s of store %s", cli.CountOf(l.Letters, "dead letter"), usertext.Shown(l.Durable), usertext.Shown(l.Store))
		if l.Cluster == "" {
			lost = append(lost, text)
		} else {
			distant = append(distant, text+" in cluster "+usertext.Shown(l.Cluster))
		}
	}
	if to != "" {
		why := "these dead letters stay, because no durable at endpoint " + usertext.Shown(to) + " wants them; create one, or choose another endpoint"
		return errors.Join(err, cli.Incomplete(why, lost))
	}
	return errors.Join(err,
		cli.Incomplete("these dead letters stay, because their durable is in another cluster; "+
			"redrive them from the dead-letter store there if a link has brought them, or else copy them with perdure store export and import", distant),
		cli.Incomplete("these dead letters stay, because their durable does not exist any more or takes no single messages; send them with --to ENDPOINT", lost))
}

// checkWanted is for letters that are published to an endpoint. It refuses if the store would keep none, and warns
// if some may stay.
func checkWanted(ctx context.Context, p *cli.Program, a *admin.Client, endpoint string) error {
	r, err := definition(ctx, a)
	if err != nil {
		return err
	}
	e := endpointNamed(r, endpoint)
	if e == nil {
		return nil // the server refuses
	}
	_, s := r.Store(e.Store)
	var durables []client.DurableInfo
	for d, err := range a.Durables(ctx, e.Store, "") {
		if err != nil {
			return err
		}
		durables = append(durables, d)
	}
	limited := func(r realm.Rules) bool { return (r.MessageLimit > 0 || r.ByteLimit > 0) && !r.DiscardRefuse }
	ownLimit := func(d client.DurableInfo) bool {
		return (d.Rules.MessageLimit > 0 || d.Rules.ByteLimit > 0) && d.Rules.Discard != client.DiscardRefuse
	}
	if slices.ContainsFunc(durables, ownLimit) || slices.ContainsFunc(s.Durables, func(d realm.Durable) bool { return limited(d.Rules) }) ||
		slices.ContainsFunc(s.Templates, func(t realm.Template) bool { return limited(t.Rules) }) {
		fmt.Fprintf(p.Stderr, "perdure: warning: durables of store %s have limits; they discard messages if the dead letters pass these\n", cli.Cell(e.Store))
	}
	if s.Retention.Any() || slices.Contains(letterStores(r), s.Name) {
		return nil
	}
	for _, d := range durables {
		if (d.Matcher == "" || d.Matcher == "{}") && (d.Type == "standard" || d.Type == "shared") {
			return nil
		}
	}
	if len(durables) == 0 {
		return cli.Failuref("INVALID_ARGUMENT", "store %s has no durable and no retention, so it would delete the dead letters; nothing was sent. "+
			"Create a durable first, or use perdure deadletter purge", e.Store)
	}
	fmt.Fprintf(p.Stderr, "perdure: warning: no durable of store %s wants every message; dead letters that none wants stay\n", cli.Cell(e.Store))
	return nil
}

// after adds to an error how much was done before it.
func after(letters uint64, verb string, err error) error {
	if letters == 0 {
		return err
	}
	return fmt.Errorf("%s %s, then: %w; repeat the command for the rest", cli.CountOf(letters, "dead letter"), verb, err)
}

// purged is the output of purge with -o json.
type purged struct {
	Letters uint64 `json:"letters"`
	DryRun  bool   `json:"dry_run,omitempty"` // nothing was deleted
}

func purgeLettersCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "purge STORE [ID]...",
		Short: "Delete dead letters for good",
		Long: "Counts the dead letters, asks, and deletes them. Without ids and flags, it deletes all that the store\n" +
			"has. Durables of the store that subscribers use keep their copies.\n\n" + unknownIDsHelp,
		Example: "  perdure deadletter purge failed --dry-run\n" +
			"  perdure deadletter purge failed --durable billing --yes",
		Args: storeAndIDs, ValidArgsFunction: completeLetterStore(p),
	}
	o := newLetterFlags(cmd)
	yes := cli.YesFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only say what would be deleted")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := errors.Join(conn.Check(cmd), o.parse(cmd, args[1:]), p.CheckYes(cmd, *yes || *dryRun)); err != nil {
			return err
		}
		return conn.Work(cmd.Context(), "deadletter", func(ctx context.Context, c *client.Client) error {
			return o.withIDs(ctx, admin.New(c), args[0], func() error {
				return purgeLetters(ctx, p, admin.New(c), args[0], o.which, *yes, *dryRun, *output)
			})
		})
	}
	return cmd
}

// purgeLetters deletes letters, and prints the result. Without yes, it asks first.
func purgeLetters(ctx context.Context, p *cli.Program, a *admin.Client, store string, which client.Letters, yes, dryRun bool, output cli.Format) error {
	n := uint64(0)
	if !yes || dryRun {
		count, end := progress(p, "counted", 0)
		defer end()
		for l, err := range a.DeadLetters(ctx, store, which) {
			if err != nil {
				return err
			}
			n++
			which.Until = l.ID
			count(n)
		}
		if dryRun || n == 0 {
			return reportPurged(p, store, which, output, purged{n, dryRun})
		}
		if p.Ask(fmt.Sprintf("Delete %s of store %s for good? [y/N]", cli.CountOf(n, "dead letter"), cli.Cell(store))) != "y" {
			return errors.New("nothing was deleted")
		}
	}
	report, end := progress(p, "deleted", n)
	defer end()
	which.Progress = report
	n, err := a.PurgeDeadLetters(ctx, store, which)
	if err != nil {
		return after(n, "deleted", err)
	}
	return reportPurged(p, store, which, output, purged{Letters: n})
}

func reportPurged(p *cli.Program, store string, which client.Letters, output cli.Format, done purged) error {
	if done.Letters == 0 {
		noLetters(p, store, which, output)
	}
	verb := "deleted"
	if done.DryRun {
		verb = "would be deleted"
	}
	return p.Printf(output, done, "%s %s\n", cli.CountOf(done.Letters, "dead letter"), verb)
}
