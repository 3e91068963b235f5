package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// ChangedView is the output of perdure durable change with -o json.
type ChangedView struct {
	Endpoint string         `json:"endpoint"`
	Durable  string         `json:"durable"`
	Matcher  string         `json:"matcher,omitempty"`
	Rules    map[string]any `json:"rules"`
	OwnRules map[string]any `json:"own_rules,omitempty"`
}

func durableChangeCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "change STORE DURABLE",
		Short: "Change the matcher or the rules of a dynamic durable",
		Long: "Changes a dynamic standard or shared durable. It keeps its messages and its subscribers.\n\n" +
			"--match and --subject together are the whole new matcher, so repeat the patterns that are to stay. It applies\n" +
			"to later messages. With --match '{}' the durable wants all of them.\n\n" +
			"--rule sets one of the durable's own rules, and leaves the others as they are. KEY= removes one. Rules apply\n" +
			"to pending messages too, so the command asks before a change that may delete some.\n\n" +
			"STORE may be an endpoint, as in perdure durable create. To change a static durable, edit the realm definition.",
		Example: "  perdure durable change default europe --subject 'orders.eu.>' --subject 'orders.uk.>'\n" +
			"  perdure durable change default work --rule max_deliveries=3 --rule backoff=",
		Args: namesOf("STORE", "DURABLE"),
	}
	var subjects []string
	subjectsFlag(cmd, &subjects)
	match := cmd.Flags().String("match", "", "only messages that match, a JSON object")
	given := ruleFlag(cmd, "a rule of the durable's own")
	fresh := cmd.Flags().Bool("reset-rules", false, "remove all own rules that --rule does not give")
	yes := cli.YesFlag(cmd)
	conn, output := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		matcher, badMatcher := matcherOf(cmd, *match, subjects)
		rules, badRules := given()
		if err := errors.Join(notEmpty(cmd, "match"), badMatcher, badRules); err != nil {
			return err
		}
		if matcher == "" && rules == nil && !*fresh {
			return cli.Usagef(cmd, "say what changes, with --match, --subject, --rule or --reset-rules")
		}
		endpoint, before, err := findChangeable(ctx, c, args[0], args[1])
		if err != nil {
			return err
		}
		if rules != nil || *fresh {
			rules = changedRules(before, rules, *fresh)
		}
		var warnings []string
		change := func(more ...client.SubscribeOption) (*client.DurableInfo, error) {
			warn := client.OnWarning(func(text string) { warnings = append(warnings, text) })
			return c.ChangeDurable(ctx, endpoint, args[1], append(more, client.Match(matcher), client.WithRulesText(rules.text()), warn)...)
		}
		d, err := change()
		if errors.Is(err, client.ErrWouldDelete) {
			if err := confirmLoss(p, cmd, *yes, before, err); err != nil {
				return err
			}
			d, err = change(client.AllowDelete())
		}
		if err != nil {
			return err
		}
		printHints(p.Stderr, *match, subjects, true, warnings...)
		return p.Print(*output, ChangedView{endpoint, d.Name, d.Matcher, ruleSetOf(d.RulesText), ruleSetOf(d.OwnRules)}, func(w io.Writer) {
			wants := "every message"
			if d.Matcher != "" {
				wants = usertext.Shown(d.Matcher)
			}
			fmt.Fprintf(w, "durable %s changed: it wants %s, and has the rules %s\n", cli.Cell(d.Name), wants, usertext.Shown(d.RulesText))
		})
	})
}

// findChangeable describes a durable, and returns the endpoint through which it is changed. where is that endpoint, or the store.
func findChangeable(ctx context.Context, c *client.Client, where, name string) (endpoint string, d *client.DurableInfo, err error) {
	d, err = c.ChangeDurable(ctx, where, name)
	if !errors.Is(err, client.ErrNoSuchEndpoint) && !errors.Is(err, client.ErrPermissionDenied) {
		return where, d, err
	}
	made, unknown := c.Admin().Durable(ctx, where, name)
	if errors.Is(unknown, client.ErrNoSuchDurable) {
		return "", nil, unknown
	} else if unknown != nil {
		return "", nil, err
	}
	if endpoint = endpointWith(ctx, admin.New(c), where, name, func(t realm.Template) bool { return t.Name == made.Template }); endpoint != "" {
		d, err = c.ChangeDurable(ctx, endpoint, name)
	}
	return endpoint, d, err
}

// changedRules returns all own rules that a durable is to have.
func changedRules(d *client.DurableInfo, given ruleSet, fresh bool) ruleSet {
	all := ruleSet{}
	if !fresh {
		maps.Copy(all, ruleSetOf(d.OwnRules))
	}
	maps.Copy(all, given)
	return all
}

// confirmLoss asks whether a change may delete messages, unless yes is set. refusal is the server's ErrWouldDelete.
func confirmLoss(p *cli.Program, cmd *cobra.Command, yes bool, d *client.DurableInfo, refusal error) error {
	if yes {
		return nil
	}
	if e, ok := errors.AsType[*client.Error](refusal); ok {
		for _, c := range e.Deletes {
			fmt.Fprintf(p.Stderr, "This deletes up to %s of durable %s for good: %s.\n", cli.CountOf(c.Holds.Pending, "message"), cli.Cell(d.Name), c.Detail)
		}
	}
	if err := p.CheckYes(cmd, false); err != nil {
		return err
	}
	if p.Ask("Continue? [y/N]") != "y" {
		return cli.Failuref("INTERRUPTED", "nothing was changed")
	}
	return nil
}
