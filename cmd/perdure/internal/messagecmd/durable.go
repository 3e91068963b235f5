package messagecmd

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
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// DurableCommand returns perdure durable.
func DurableCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "durable",
		Short: "List, create, change, browse, purge, pause and delete durables",
		Long: "A durable keeps the messages of a store that it wants, until they are acknowledged. The realm definition\n" +
			"lists static durables. Clients create dynamic ones.",
		Example: "  perdure durable ls\n" +
			"  perdure durable show default d\n" +
			"  perdure durable purge default d",
	})
	cmd.AddCommand(durableListCommand(p), durableShowCommand(p), durableCreateCommand(p), durableChangeCommand(p), durableDeleteCommand(p),
		durablePurgeCommand(p), durableBrowseCommand(p), durableRewindCommand(p), durablePauseCommand(p, true), durablePauseCommand(p, false),
		durableRestoreCommand(p))
	return cmd
}

// DurableView is a durable with -o json.
type DurableView struct {
	client.DurableInfo
	State health.State `json:"state"`
	// OldestDue is how long the oldest message has been due.
	OldestDue float64 `json:"oldest_due_s,omitempty"`
	TTL       float64 `json:"durable_ttl_s,omitempty"`
	Expires   float64 `json:"expires_in_s,omitempty"`
	// Rules are by their keys in the definition. Lists omit them.
	Rules map[string]any `json:"rules,omitzero"`
	// OwnRules are those that a program has given.
	OwnRules map[string]any `json:"own_rules,omitempty"`
}

func durableView(d *client.DurableInfo) DurableView {
	b := health.BacklogOfInfo(d)
	return DurableView{DurableInfo: *d, State: b.State(), OldestDue: b.Age.Seconds(), TTL: d.TTL.Seconds(), Expires: d.Expires.Seconds()}
}

func durableListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls [STORE]",
		Short:   "List durables",
		Long:    "Lists the durables of a store or, without STORE, of all stores. perdure store ls only counts them.",
		Example: "  perdure durable ls\n  perdure durable ls default --prefix worker-",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			return namesOf("STORE")(cmd, args)
		},
	}
	prefix := cmd.Flags().String("prefix", "", "only durables whose names begin so")
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		var missing error
		stores := args
		if len(args) == 0 {
			all, err := a.Stores(ctx)
			if err != nil && len(all) == 0 {
				return err
			}
			missing = err
			if output != cli.FormatJSON {
				all = forPeople(all)
			}
			for _, s := range all {
				stores = append(stores, s.Name)
			}
		}
		list := []DurableView{}
		for _, store := range stores {
			for d, err := range a.Durables(ctx, store, *prefix) {
				if errors.Is(err, client.ErrNoSuchStore) && len(args) == 0 {
					break // it was deleted a moment ago
				}
				if err != nil {
					return err
				}
				list = append(list, durableView(&d))
			}
		}
		return printPart(p, output, map[string]any{"durables": list}, missing, func(w io.Writer) {
			rows := make([][]any, len(list))
			pending, paused := uint64(0), 0
			for i, d := range list {
				if d.Paused {
					paused++
				}
				pending += d.Pending
				rows[i] = []any{
					cli.Cell(d.Store), cli.Cell(d.Name), d.Type, cli.PendingText(d.Pending, d.Delayed), cli.Grouped(d.Unacked), cli.Grouped(d.Subscribers),
					cli.AgeText(d.OldestDue), d.State,
				}
			}
			if len(rows) > 0 {
				cli.PrintTable(w, []string{"store", "durable", "type", "pending", "unacked", "subscribers", "oldest", "state"}, rows)
				fmt.Fprintln(w)
			}
			fmt.Fprintf(w, "%s, %s pending, %d paused\n", cli.CountOf(len(list), "durable"), cli.CountOf(pending, "message"), paused)
		})
	})
}

func durableShowCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show STORE DURABLE",
		Short:   "Describe a durable, its rules and its subscribers",
		Example: "  perdure durable show default d\n  perdure durable show default d -o json",
		Args:    namesOf("STORE", "DURABLE"),
	}
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		return showDurable(ctx, p, a, args[0], args[1], output)
	})
}

func showDurable(ctx context.Context, p *cli.Program, a *admin.Client, store, name string, output cli.Format) error {
	d, err := a.Durable(ctx, store, name)
	if err != nil {
		return err
	}
	view := durableView(d)
	view.OwnRules = ruleSetOf(d.OwnRules)
	var rules []field
	if r, err := rulesOf(d); err != nil {
		rules = []field{{"rules", "unknown: " + cli.Describe(err).Message}}
	} else {
		rules, view.Rules = ruleFields(r), map[string]any{}
		for _, f := range rules {
			view.Rules[f.name] = f.value
		}
		if r.MaxDeliveries == 0 && (d.Type == "standard" || d.Type == "shared") {
			rules = append(rules, field{"max_deliveries", "none: a message is redelivered without limit"})
		}
	}
	if output == cli.FormatJSON {
		return p.WriteJSON(p.Stdout, view)
	}
	return printDurable(p, &view, rules)
}

// stateTexts explain the states of a durable.
var stateTexts = map[health.State]string{
	health.Active:       "active",
	health.Suspended:    "suspended: its cluster delivers nothing until perdure cluster resume",
	health.Paused:       "paused: nothing is delivered until perdure durable resume",
	health.NoSubscriber: "no-subscriber: its messages wait until a program subscribes",
	health.Stuck:        "stuck: its subscribers hang, fail on a message, or are far behind",
}

func printDurable(p *cli.Program, view *DurableView, rules []field) error {
	d := &view.DurableInfo
	made := "static: the realm definition lists it"
	if d.Dynamic {
		made = "dynamic, from " + cli.Cell(d.Template)
	}
	oldest := ""
	if view.OldestDue > 0 {
		oldest = "due for " + cli.AgeText(view.OldestDue)
	}
	pending := cli.CountOf(d.Pending, "message")
	if d.Pending > 0 {
		pending += ", about " + cli.BytesText(d.Bytes)
	}
	if d.Delayed > 0 {
		pending += fmt.Sprintf("; %s due, %s delayed", cli.Grouped(d.Pending-min(d.Pending, d.Delayed+d.Leaving)), cli.Grouped(d.Delayed))
	}
	leaving := ""
	if d.Leaving > 0 {
		leaving = cli.Grouped(d.Leaving) + ": expired or discarded; waiting for the dead-letter store"
	}
	fields := []field{
		{"durable", cli.Cell(d.Name)}, {"store", cli.Cell(d.Store)}, {"cluster", cli.Cell(d.Cluster)}, {"type", d.Type}, {"made", made},
		{"state", stateTexts[view.State]}, {"matcher", d.Matcher}, {"prefetch", cli.Grouped(d.Prefetch)},
	}
	fields = append(fields, rules...)
	fields = append(fields, field{"own rules", ownKeys(d)}, field{"pending", pending}, field{"by priority", levelsText(d.Levels)}, field{"leaving", leaving})
	if d.FailedWhy != "" {
		fields = append(fields, field{"blocked", cli.CountOf(d.Failed, "message") + " cannot become dead letters: " + usertext.Shown(d.FailedWhy)})
	}
	fields = append(fields, field{"oldest", oldest}, field{"unacked", cli.Grouped(d.Unacked)}, field{"acknowledged", cli.Grouped(d.Acked)})
	for _, dropped := range []struct {
		why string
		n   uint64
	}{
		{"discarded", d.Dropped.Discarded}, {"expired", d.Dropped.Expired}, {"failed", d.Dropped.Failed},
		{"purged", d.Dropped.Purged}, {"superseded", d.Dropped.Superseded},
	} {
		if dropped.n > 0 {
			fields = append(fields, field{dropped.why, cli.Grouped(dropped.n)})
		}
	}
	if d.ReplayLeft > 0 {
		fields = append(fields, field{"replay", "under way; the leader has still to search " + cli.CountOf(d.ReplayLeft, "retained message")})
	}
	if d.Suspects > 0 {
		text := "subscribers were lost with " + cli.CountOf(d.Suspects, "message") + "; for a limited time, one subscriber gets them one by one"
		fields = append(fields, field{"trial", text})
	}
	if text := d.StuckKeys.String(); text != "" {
		fields = append(fields, field{"stuck", usertext.Shown(text)})
	}
	if d.TTL > 0 {
		left := "not while it has subscribers"
		if d.Subscribers == 0 {
			left = "in " + seconds(d.Expires)
		}
		fields = append(fields, field{"durable_ttl", seconds(d.TTL)}, field{"expires", left})
	}
	fields = append(fields, field{"subscribers", cli.Grouped(d.Subscribers)})
	if err := printFields(p.Stdout, fields); err != nil || len(d.Subscribed) == 0 {
		return err
	}
	printSubscribed(p.Stdout, d.Subscribed)
	if listed := uint64(len(d.Subscribed)); d.Subscribers > listed {
		fmt.Fprintln(p.Stdout, "the list is not complete; perdure client ls has more")
	}
	return nil
}

// printSubscribed prints a table of the subscribers, and one of the workers.
func printSubscribed(w io.Writer, list []client.SubscriberInfo) {
	var subscribers, workers [][]any
	for _, s := range list {
		row := []any{cli.Cell(s.Name), cli.Cell(s.Client), cli.Grouped(s.Unacked)}
		if s.State == "" {
			subscribers = append(subscribers, append(row, idCell(s.LastDispatched), idCell(s.LastSent), idCell(s.LastAcked)))
		} else {
			row = append(row, cli.Grouped(s.Leases), idCell(s.Oldest), cli.Cell(s.State))
			workers = append(workers, append(row, agoText(s.LastCall), cli.Cell(fromText(s.User, s.Address))))
		}
	}
	if len(subscribers) > 0 {
		fmt.Fprintln(w)
		cli.PrintTable(w, []string{"client", "id", "unacked", "last dispatched", "last sent", "last acked"}, subscribers)
	}
	if len(workers) > 0 {
		fmt.Fprintln(w)
		cli.PrintTable(w, []string{"worker", "id", "unacked", "leases", "oldest", "state", "last call", "from"}, workers)
	}
}

func idCell(id message.ID) string {
	if id == 0 {
		return "-"
	}
	return id.String()
}

func durableCreateCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create STORE DURABLE",
		Short: "Create a durable without subscribing to it",
		Long: "Creates a dynamic durable, as a subscriber would. It keeps the messages that are published from now on. If\n" +
			"the durable exists already with the same properties, nothing changes. --rule gives it rules of its own, as\n" +
			"far as its template allows them.\n\n" +
			"The template is that of the first endpoint of the store that has one of the type. To choose the endpoint,\n" +
			"give its name instead of STORE. If an endpoint and a store have the same name, the endpoint counts.",
		Example: "  perdure durable create default d\n  perdure durable create default las --type shared --match '{\"origin\":\"LAS\"}'\n" +
			"  perdure durable create default europe --subject 'orders.eu.>'\n" +
			"  perdure durable create default work --type shared --rule priorities=10 --rule max_deliveries=5 --rule dead_letter=dead-letters",
		Args: namesOf("STORE", "DURABLE"),
	}
	var kind string
	var subjects []string
	subjectsFlag(cmd, &subjects)
	typeFlag(cmd, &kind, "standard", "standard, shared, last-value or map")
	match := cmd.Flags().String("match", "", "only messages that match, a JSON object")
	given := ruleFlag(cmd, "a rule of the durable's own")
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		wanted, known := durableKinds[strings.ToLower(kind)]
		if !known {
			return cli.Usagef(cmd, "--type %q: it must be standard, shared, last-value or map", kind)
		}
		matcher, err := matcherOf(cmd, *match, subjects)
		if err != nil {
			return err
		}
		rules, err := given()
		if err != nil {
			return err
		}
		var warnings []string
		warn := client.OnWarning(func(text string) { warnings = append(warnings, text) })
		options := []client.SubscribeOption{wanted, client.Match(matcher), client.WithRulesText(rules.text()), warn}
		endpoint := args[0]
		created, err := a.EnsureDurable(ctx, endpoint, args[1], options...)
		// A user with few permissions does not learn whether an endpoint exists.
		if errors.Is(err, client.ErrNoSuchEndpoint) || errors.Is(err, client.ErrPermissionDenied) {
			fits := func(t realm.Template) bool { return t.Kind.String() == wanted.String() }
			if endpoint = endpointWith(ctx, a, args[0], args[1], fits); endpoint != "" {
				created, err = a.EnsureDurable(ctx, endpoint, args[1], options...)
			}
		}
		if err != nil {
			return err
		}
		if created {
			printHints(p.Stderr, *match, subjects, true, warnings...)
		}
		view := struct {
			Endpoint string `json:"endpoint"`
			Durable  string `json:"durable"`
			Created  bool   `json:"created"`
		}{endpoint, args[1], created}
		done := "created"
		if !created {
			done = "exists already"
		}
		return p.Printf(output, view, "durable %s %s\n", cli.Cell(args[1]), done)
	})
}

// endpointWith returns the endpoint through which a durable of a store is created or changed. It prefers one that reaches
// the durable and has a template that suits it. It returns "" if there is none, or if an endpoint has the store's name.
func endpointWith(ctx context.Context, a *admin.Client, store, durable string, suits func(realm.Template) bool) (endpoint string) {
	r, err := definition(ctx, a)
	if err != nil || endpointNamed(r, store) != nil {
		return ""
	}
	_, s := r.Store(store)
	fits := func(template string) bool {
		t, _ := s.Template(template)
		return suits(t)
	}
	for _, e := range r.Endpoints {
		if e.Store != store {
			continue
		}
		if e.Reaches(durable) && slices.ContainsFunc(e.Templates, fits) {
			return e.Name
		}
		endpoint = e.Name
	}
	return endpoint
}

// findDurable says what a durable has to lose, and describes it.
func findDurable(ctx context.Context, a *admin.Client, args []string) (*DestroyedView, *client.DurableInfo, error) {
	d, err := a.Durable(ctx, args[0], args[1])
	if err != nil {
		return nil, nil, err
	}
	return &DestroyedView{Store: d.Store, Durable: d.Name, Messages: d.Pending, Bytes: d.Bytes, Subscribers: d.Subscribers}, d, nil
}

func durableDeleteCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete STORE DURABLE...",
		Short: "Delete dynamic durables with their messages",
		Long: "Deletes durables that clients created, with all messages that they have not acknowledged. Their subscriptions\n" +
			"end with DURABLE_DELETED. Other durables keep their messages. This cannot be undone.\n" +
			"To delete a static durable, remove it from the realm definition.",
		Example: "  perdure durable delete default d --dry-run\n  perdure durable delete default d --yes",
		Args:    namesOf("STORE", "DURABLE..."),
	}
	return destroying(p, cmd, destruction{
		find: func(ctx context.Context, a *admin.Client, names []string) (*DestroyedView, error) {
			v, d, err := findDurable(ctx, a, names)
			if err == nil && !d.Dynamic {
				if r, err := definition(ctx, a); err == nil && r.VirtualStores()[d.Store] != nil {
					return nil, cli.Failuref("INVALID_ARGUMENT", "%s is a part of a virtual host; perdure amqp delete deletes a queue", v.name())
				}
				err = cli.Failuref("INVALID_ARGUMENT", "%s belongs to the realm definition; remove it there, with perdure realm edit. perdure durable purge deletes only its messages", v.name())
			}
			return v, err
		},
		tell: func(v *DestroyedView) string {
			text := fmt.Sprintf("This deletes %s with %s, for good.", v.name(), v.held())
			if queuename.IDOf(v.Durable) != "" {
				return text + " The server refuses that while its queue exists: perdure amqp delete deletes a queue."
			}
			if v.Subscribers > 0 {
				text += fmt.Sprintf(" It has %s, whose subscriptions end.", cli.CountOf(v.Subscribers, "subscriber"))
			}
			return text
		},
		do: func(ctx context.Context, a *admin.Client, v *DestroyedView) (uint64, error) {
			return v.Messages, a.DeleteDurable(ctx, v.Store, v.Durable)
		},
		done: "%s is deleted, with %s",
	})
}

func durablePurgeCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "purge STORE DURABLE...",
		Short: "Delete the messages of durables, for good",
		Long: "Deletes the messages that the durable has at this moment, also those that subscribers hold. Later messages,\n" +
			"the durable and its subscribers stay, and other durables keep their messages. This cannot be undone.\n" +
			"If the durable has the rule spare_held, the held messages stay, except with --ids.\n\n" +
			"With --ids it deletes only these messages, at most 10,000, and skips those that the durable does not have.\n" +
			"It also takes the versions that perdure browse -o json prints, and refuses those from before a restore.",
		Example: "  perdure durable purge default d --dry-run\n  perdure durable purge default d --yes\n  perdure durable purge default d --until-id 1200 --yes\n" +
			"  perdure durable purge default d --ids 17,20-25",
		Args: namesOf("STORE", "DURABLE..."),
	}
	until := cmd.Flags().String("until-id", "", "keep the messages behind this id")
	selected := idsFlag(p, cmd, admin.MaxPurged)
	var which admin.Selection
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if cmd.Flags().Changed("ids") && cmd.Flags().Changed("until-id") {
			return cli.Usagef(cmd, "give either --ids or --until-id")
		}
		if which, err = selected(); err != nil {
			return err
		}
		return notEmpty(cmd, "until-id")
	}
	return destroying(p, cmd, destruction{
		find: func(ctx context.Context, a *admin.Client, names []string) (*DestroyedView, error) {
			if len(which.IDs) > 0 {
				return findSelected(ctx, a, names, which)
			}
			s, err := a.Store(ctx, names[0])
			if err != nil {
				return nil, err
			}
			last := s.LastID
			if *until != "" {
				if last, err = parseID(*until); err != nil || last == 0 {
					return nil, cli.Usagef(cmd, "--until-id %q: it must be an id, as perdure durable browse prints it", *until)
				}
			}
			return findPurged(ctx, a, names, last, *until == "")
		},
		tell: func(v *DestroyedView) string {
			if *until != "" {
				return fmt.Sprintf("This deletes the messages up to id %v from %s, which has %s, for good.%s", v.last, v.name(), v.held(), v.sparing())
			}
			return fmt.Sprintf("This deletes %s from %s, for good.%s", v.held(), v.name(), cmp.Or(v.sparing(), v.subscribers()))
		},
		do: func(ctx context.Context, a *admin.Client, v *DestroyedView) (uint64, error) {
			if len(v.which.IDs) > 0 {
				purged, err := a.PurgeMessages(ctx, v.Store, v.Durable, v.which)
				return purged.Messages, err
			}
			if v.last == 0 {
				return 0, nil
			}
			return a.PurgeDurable(ctx, v.Store, v.Durable, v.last)
		},
		done: "%s: %s deleted",
	})
}

func durableBrowseCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "browse STORE DURABLE",
		Short: "Print the oldest messages of a durable without receiving them",
		Long: "Prints messages that the durable has not acknowledged, as perdure browse does, the oldest first. It uses an\n" +
			"endpoint that leads to the store, and needs the permission to browse there.",
		Example: "  perdure durable browse default d\n  perdure durable browse default d --count 1 -o json",
		Args:    namesOf("STORE", "DURABLE"),
	}
	o := &browseOptions{count: 10}
	cmd.Flags().BoolVar(&o.free, "free", false, freeUsage)
	return browsing(p, cmd, o, func(ctx context.Context, c *client.Client, args []string) (string, []client.BrowseOption, error) {
		o.durable = args[1]
		endpoint, _, err := endpointOf(ctx, c, args)
		return endpoint, []client.BrowseOption{client.OfDurable(args[1])}, err
	})
}

func durablePauseCommand(p *cli.Program, pause bool) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "resume STORE DURABLE",
		Short:   "Continue the deliveries of a paused durable",
		Args:    namesOf("STORE", "DURABLE"),
		Example: "  perdure durable resume default d",
	}
	if pause {
		cmd.Use, cmd.Short, cmd.Example = "pause STORE DURABLE", "Stop the deliveries of a durable for a while", "  perdure durable pause default d"
		cmd.Long = "Delivers nothing from the durable until perdure durable resume, also after a restart or with another leader.\n" +
			"Subscribers stay connected, and can acknowledge the messages that they hold. The durable keeps new messages."
	}
	return calling(cmd, func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error {
		do, done := a.ResumeDurable, "delivers again"
		if pause {
			do, done = a.PauseDurable, "is paused"
		}
		if err := do(ctx, args[0], args[1]); err != nil {
			return err
		}
		if output == cli.FormatJSON {
			return showDurable(ctx, p, a, args[0], args[1], output)
		}
		_, err := fmt.Fprintf(p.Stdout, "durable %s %s\n", cli.Cell(args[1]), done)
		return err
	})
}
