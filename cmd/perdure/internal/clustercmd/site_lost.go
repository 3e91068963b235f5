package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message/portable"
)

func siteLostCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lost CLUSTER",
		Short: "Export the messages that only the old site had before a promotion",
		Long: "When the old site returns, its servers set their data aside. This command prints, as store export\n" +
			"does, what cluster recover would store from that data. It changes nothing. It leaves out the\n" +
			"messages that subscribers in the old site have acknowledged, those that have expired, and those that\n" +
			"the stores have again.\n\n" +
			"To recover only some messages, export a store with --store, edit the file, and give it to store\n" +
			"import. The exit status is 3 if the export may be incomplete.",
		Example: "  perdure site lost main\n" +
			"  perdure site lost main --store orders > lost.jsonl\n" +
			"  perdure site lost main --definitions > lost.json",
		Args: cli.OneArg("CLUSTER"),
	}
	conn := cli.ConnectionFlags(cmd)
	format := statecli.ExportFlag(cmd)
	q := lostFlags(cmd)
	definitions := cmd.Flags().Bool("definitions", false, "print the lost queues, exchanges and bindings instead, as input for amqp import")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		q.Cluster = args[0]
		if *definitions {
			return q.printDefinitions(ctx, p, c)
		}
		if err := q.complete(ctx, c); err != nil {
			return err
		}
		var report *admin.LostReport
		var found SiteRecovery
		err := format.Print(p, func(w *portable.Writer) (err error) {
			report, err = admin.New(c).LostMessages(ctx, q.LostQuery, func(l *client.LostMessage) error {
				found.count(l)
				r := &portable.Record{Store: l.Store, Durables: l.Durables, ID: l.ID, Stamp: l.Stamp, Message: l.Message}
				if l.Recoverable {
					r.Lost = &portable.Lost{
						Promotion: l.Promotion, ID: uint64(l.ID), Links: l.Links, Series: l.Series, Number: l.Number, Alias: l.Alias, Deleted: l.Deleted,
						Born: l.Born, Rest: l.Rest, Successors: l.Successors, Former: uint64(l.Former), Unretained: l.Unretained, Letters: l.Letters,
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
		warn(p, q.notes(report)...)
		if len(found.Stores) > 1 {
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
	// LeftOut is part of the plan. Definitions has the lost queues, exchanges and bindings, as input for amqp import.
	LeftOut     []admin.LeftOut       `json:"left_out,omitempty"`
	Definitions *amqptool.Definitions `json:"definitions,omitempty"`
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
	defer r.printLeftOut(l)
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

func (r *SiteRecovery) printLeftOut(l *layout) {
	if len(r.LeftOut) == 0 {
		return
	}
	remedies := map[string]string{"missing": "add it, and repeat", "expired": "give --expired"}
	var rows [][]any
	for _, o := range r.LeftOut {
		rows = append(rows, []any{cli.Cell(o.Store), usertext.Shown(o.Target), cli.Grouped(o.Messages), o.Why, cmp.Or(remedies[o.Why], "-")})
	}
	l.say("these stay out:")
	l.table([]cli.Column{{Title: "store"}, {Title: "for", Elastic: true}, {Title: "messages"}, {Title: "why"}, {Title: "to get them"}}, rows)
}

func clusterRecoverCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover CLUSTER",
		Short: "Store the messages that a promotion has lost",
		Long: "Shows what only the old site had, asks, and stores it under new ids. A message goes to the durables\n" +
			"that had not acknowledged it, and over the links that it had not crossed. Keys that have changed\n" +
			"since the promotion stay as they are. site lost prints the messages.\n\n" +
			"A recovery only adds: it discards no message, and leaves out what has expired. A full durable or queue\n" +
			"refuses, and so does a link or a dead letter exchange behind which something discards at a limit.\n" +
			"The other targets continue. The command names each cause, and a later run brings the rest,\n" +
			"unless you give it up with --without. The plan does not tell what will fit.\n\n" +
			"The stores remember what they have recovered, so you can repeat the command at any time. They cannot\n" +
			"tell a message that someone has published anew. The exit status is 3 if messages may be left.",
		Example: "  perdure cluster recover main --dry-run\n  perdure cluster recover main\n  perdure cluster recover main --store orders --yes",
		Args:    cli.OneArg("CLUSTER"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	q := lostFlags(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would be sent")
	yes := cli.YesFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		if err := p.CheckYes(cmd, *yes || *dryRun); err != nil {
			return err
		}
		q.Cluster = args[0]
		if err := q.complete(ctx, c); err != nil {
			return err
		}
		r := &SiteRecovery{DryRun: *dryRun, Stores: []*StoreRecovery{}, Definitions: q.definitions}
		report, err := admin.New(c).LostMessages(ctx, q.LostQuery, func(l *client.LostMessage) error {
			r.count(l)
			return nil
		})
		if err != nil {
			return err
		}
		r.LeftOut, report.Notes = report.LeftOut, q.notes(report)
		stores, left := !*dryRun && len(r.Stores) > 0, report.Warnings
		if *output != cli.FormatJSON {
			r.printPlan(p.Stdout, p.Width())
			warn(p, report.Notes...)
		} else if stores {
			if !*yes {
				r.printPlan(p.Stderr, p.Width())
			}
			warn(p, report.Notes...) // the result would say them too late
		}
		if stores && !*yes {
			if warn(p, left...); p.Ask("Store them? [y/N]") != "y" {
				return errors.New("nothing was stored")
			}
		}
		if stores {
			q.Promotion = max(q.Promotion, r.Promotion)
			if left, err = r.run(ctx, admin.New(c), q.LostQuery); err != nil {
				return fmt.Errorf("%w; repeat the command, which stores nothing twice", err)
			}
		}
		if !*dryRun && len(left) == 0 {
			if err := admin.New(c).MarkRecovered(ctx, q.LostQuery); err != nil {
				left = []string{"the check at the end has failed: " + cli.Describe(err).Message}
			}
		}
		r.Warnings = append(report.Notes, left...)
		if err := p.Print(*output, r, func(w io.Writer) {
			for i := 0; stores && i < len(r.Stores); i++ {
				fmt.Fprintf(w, "store %s has recovered %s\n", cli.Cell(r.Stores[i].Store), changesText(r.Stores[i].Stored, r.Stores[i].Deleted))
				for _, cause := range r.Stores[i].Causes {
					fmt.Fprintf(w, "  %s\n", usertext.Shown(cause))
				}
			}
		}); err != nil {
			return err
		}
		return cli.Incomplete("messages may be left", left)
	})
}
