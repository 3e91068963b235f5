package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message/portable"
)

// lostFlags declares the flags that select lost messages.
func lostFlags(cmd *cobra.Command) *client.LostQuery {
	q := &client.LostQuery{}
	cmd.Flags().StringVar(&q.Store, "store", "", "only the messages of this store")
	cmd.Flags().Uint64Var(&q.Promotion, "promotion", 0, "the losses of the promotion with this number; the newest one unless given")
	cmd.Flags().BoolVar(&q.Retained, "retained", false, "also the acknowledged messages that retention has kept; no durable gets them")
	return q
}

func siteLostCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lost CLUSTER",
		Short: "Export the messages that only the old site had before a promotion",
		Long: "When the old site returns, its servers set their data aside. This command prints, as store export\n" +
			"does, what cluster recover would store from that data. It changes nothing. It leaves out the\n" +
			"messages that subscribers in the old site have acknowledged, and those that the stores have again.\n\n" +
			"To recover only some messages, export a store with --store, edit the file, and give it to store\n" +
			"import. The exit status is 3 if the export may be incomplete.",
		Example: "  perdure site lost main\n" +
			"  perdure site lost main --store orders > lost.jsonl",
		Args: cli.OneArg("CLUSTER"),
	}
	conn := cli.ConnectionFlags(cmd)
	format := ExportFlag(cmd)
	q := lostFlags(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		q.Cluster = args[0]
		var report *client.LostReport
		var found SiteRecovery
		err := format.print(p, func(w *portable.Writer) (err error) {
			report, err = c.Admin().LostMessages(ctx, *q, func(l *client.LostMessage) error {
				found.count(l)
				r := &portable.Record{Store: l.Store, Durables: l.Durables, ID: l.ID, Stamp: l.Stamp, Message: l.Message}
				if l.Recoverable {
					r.Lost = &portable.Lost{
						Promotion: l.Promotion, ID: uint64(l.ID), Links: l.Links, Series: l.Series, Number: l.Number, Alias: l.Alias, Deleted: l.Deleted,
					}
				} else if l.Deleted { // an import would publish it
					warn(p, fmt.Sprintf("the old site has deleted key %q of %s in store %s", l.Message.Key, strings.Join(l.Durables, ", "), l.Store))
					return nil
				}
				return w.Write(r)
			})
			return err
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(p.Stderr, "perdure: %s\n", found.summary())
		if warn(p, report.Notes...); len(found.Stores) > 1 {
			warn(p, fmt.Sprintf("they are of %d stores; for store import, export each with --store", len(found.Stores)))
		}
		return cli.Incomplete("the export may lack messages", report.Warnings)
	})
}

// SiteRecovery is the output of `cluster recover -o json`.
type SiteRecovery struct {
	Promotion uint64           `json:"promotion"` // 0 unless the promotion of a whole site has lost something
	DryRun    bool             `json:"dry_run"`
	Stores    []*StoreRecovery `json:"stores"`
	Warnings  []string         `json:"warnings,omitempty"`
}

// StoreRecovery says what a store lacks, and what it has got back.
type StoreRecovery struct {
	Store     string   `json:"store"`
	Messages  int      `json:"messages"`
	Deletions int      `json:"deletions"`
	Durables  []string `json:"durables"`
	Links     []string `json:"links"`
	client.Recovered
}

func (r *SiteRecovery) store(name string) *StoreRecovery {
	for _, s := range slices.Backward(r.Stores) {
		if s.Store == name {
			return s
		}
	}
	r.Stores = append(r.Stores, &StoreRecovery{Store: name, Durables: []string{}, Links: []string{}})
	return r.Stores[len(r.Stores)-1]
}

func (r *SiteRecovery) count(l *client.LostMessage) {
	s := r.store(l.Store)
	if r.Promotion = max(r.Promotion, l.Promotion); l.Deleted {
		s.Deletions++
	} else {
		s.Messages++
	}
	s.Durables, s.Links = withNames(s.Durables, l.Durables), withNames(s.Links, l.Links)
}

// withNames adds names to a sorted set.
func withNames(set, names []string) []string {
	for _, name := range names {
		if at, found := slices.BinarySearch(set, name); !found {
			set = slices.Insert(set, at, name)
		}
	}
	return set
}

func (r *SiteRecovery) summary() string {
	messages, deletions := 0, 0
	for _, s := range r.Stores {
		messages, deletions = messages+s.Messages, deletions+s.Deletions
	}
	text := changesText(messages, deletions) + " that only the old site had"
	if r.Promotion != 0 {
		text += fmt.Sprintf(" before promotion %d", r.Promotion)
	}
	return text
}

func changesText(messages, deletions int) string {
	if deletions == 0 {
		return cli.CountOf(messages, "message")
	}
	return cli.CountOf(messages, "message") + " and " + cli.CountOf(deletions, "deletion")
}

func (r *SiteRecovery) printPlan(w io.Writer, width int) {
	l := &layout{w: w, width: width}
	defer l.end()
	if len(r.Stores) == 0 {
		l.say("nothing to recover")
		return
	}
	list := func(names []string) string {
		if len(names) == 0 {
			return "-"
		}
		return usertext.Shown(strings.Join(names, ","))
	}
	var rows [][]any
	for _, s := range r.Stores {
		rows = append(rows, []any{cli.Cell(s.Store), cli.Grouped(s.Messages), cli.Grouped(s.Deletions), list(s.Durables), list(s.Links)})
	}
	l.say("%s:", r.summary())
	l.table([]cli.Column{{Title: "store"}, {Title: "messages"}, {Title: "deletions"}, {Title: "for durables", Elastic: true}, {Title: "cross to"}}, rows)
	l.say("a message that someone has published anew, as with a second perdure pub, is stored twice")
}

func clusterRecoverCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover CLUSTER",
		Short: "Store the messages that a promotion has lost",
		Long: "Shows what only the old site had, asks, and stores it under new ids. A message goes to the durables\n" +
			"that had not acknowledged it, and over the links that it had not crossed. Keys that have changed\n" +
			"since the promotion stay as they are. site lost prints the messages.\n\n" +
			"The stores remember what they have recovered, so you can repeat the command at any time. They cannot\n" +
			"tell a message that someone has published anew. The exit status is 3 if messages may be left.",
		Example: "  perdure cluster recover main --dry-run\n  perdure cluster recover main\n  perdure cluster recover main --store orders --yes",
		Args:    cli.OneArg("CLUSTER"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	q := lostFlags(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would be stored")
	yes := cli.YesFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		if err := p.CheckYes(cmd, *yes || *dryRun); err != nil {
			return err
		}
		q.Cluster = args[0]
		r := &SiteRecovery{DryRun: *dryRun, Stores: []*StoreRecovery{}}
		report, err := c.Admin().LostMessages(ctx, *q, func(l *client.LostMessage) error {
			r.count(l)
			return nil
		})
		if err != nil {
			return err
		}
		stores, left := !*dryRun && len(r.Stores) > 0, report.Warnings
		if *output != cli.FormatJSON {
			r.printPlan(p.Stdout, p.Width())
			warn(p, report.Notes...)
		} else if stores && !*yes {
			r.printPlan(p.Stderr, p.Width())
		}
		if stores && !*yes {
			if warn(p, left...); p.Ask("Store them? [y/N]") != "y" {
				return errors.New("nothing was stored")
			}
		}
		if stores {
			q.Promotion = max(q.Promotion, r.Promotion)
			if left, err = r.run(ctx, c.Admin(), *q); err != nil {
				return fmt.Errorf("%w; repeat the command, which stores nothing twice", err)
			}
		}
		if !*dryRun && len(left) == 0 {
			if err := c.Admin().MarkRecovered(ctx, *q); err != nil {
				left = []string{"the check at the end has failed: " + cli.Describe(err).Message}
			}
		}
		r.Warnings = append(report.Notes, left...)
		if err := p.Print(*output, r, func(w io.Writer) {
			for i := 0; stores && i < len(r.Stores); i++ {
				fmt.Fprintf(w, "store %s has recovered %s\n", cli.Cell(r.Stores[i].Store), changesText(r.Stores[i].Stored, r.Stores[i].Deleted))
			}
		}); err != nil {
			return err
		}
		return cli.Incomplete("messages may be left", left)
	})
}

// The command gathers so many messages, or so many bytes of bodies, for one call.
const recoverMessages, recoverBytes = 4096, 1 << 20

// run stores the lost messages, and returns why some may be left.
func (r *SiteRecovery) run(ctx context.Context, admin *client.Admin, q client.LostQuery) (left []string, err error) {
	var waiting []*client.LostMessage
	size := 0
	flush := func() error {
		if len(waiting) == 0 {
			return nil
		}
		s := r.store(waiting[0].Store)
		done, err := admin.RecoverMessages(ctx, s.Store, waiting)
		if errors.Is(err, client.ErrNoSuchStore) {
			done, err = &client.Recovered{Unwanted: len(waiting), Missing: []string{"its definition"}}, nil
		}
		s.Add(done)
		waiting, size = nil, 0
		return err
	}
	report, err := admin.LostMessages(ctx, q, func(l *client.LostMessage) error {
		if len(waiting) > 0 && (waiting[0].Store != l.Store || len(waiting) == recoverMessages || size >= recoverBytes) {
			if err := flush(); err != nil {
				return err
			}
		}
		waiting, size = append(waiting, l), size+len(l.Message.Body)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := flush(); err != nil {
		return nil, err
	}
	for _, s := range r.Stores {
		if s.Unwanted > 0 {
			report.Warnings = append(report.Warnings, fmt.Sprintf("store %s has not taken %s, because it lacks %s; add that, and repeat the command",
				s.Store, cli.CountOf(s.Unwanted, "message"), strings.Join(s.Missing, ", ")))
		}
	}
	return report.Warnings, nil
}
