package amqpcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/realm"
)

// largestExport bounds the file of an import. 100,000 bindings take about 15 MiB.
const largestExport = 512 << 20

func importCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Create the topology, policies and users of a RabbitMQ",
		Long: "Reads the definitions that RabbitMQ has exported, of the whole broker or of one virtual host; - is standard\n" +
			"input. Shows a plan, asks, and creates what is missing. A second run changes nothing, or completes a first\n" +
			"one that has failed. It needs administer on the cluster of each virtual host.\n\n" +
			"With --users it also adds virtual hosts, and users with their passwords and permissions. That needs\n" +
			"write-realm too. It never widens a permission, and replaces no password. In each virtual host of the file,\n" +
			"a user of the file gets the permission that the file has, and loses its earlier ones.\n\n" +
			"It names what it cannot carry over. It ends with 3 if that changes the flow of messages or, with --users,\n" +
			"takes a login or a permission from a program. It also ends with 3 if it gives a queue a limit of bytes at\n" +
			"which the queue drops messages, because Perdure counts more bytes than RabbitMQ.",
		Example: "  perdure amqp import definitions.json --dry-run\n" +
			"  perdure amqp import definitions.json --users\n" +
			"  perdure amqp import definitions.json --vhost billing --yes",
		Args: cli.OneArg("FILE"),
	}
	conn := cli.ConnectionFlags(cmd)
	only := new(string)
	chooseVHost(p, cmd, only, "take only this virtual host of a broker's file; or import the file of one virtual host into this one")
	users := cmd.Flags().Bool("users", false, "also add the users, their permissions, and missing virtual hosts")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show the plan")
	yes := cli.YesFlag(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		broker, logins, err := readExport(p, args[0], *only, *users)
		if err != nil {
			return err
		}
		return conn.Work(cmd.Context(), "amqp import", func(ctx context.Context, c *client.Client) error {
			plan, err := planImport(ctx, c, broker, logins)
			if err != nil {
				return err
			}
			text := plan.print
			if plan.steps() > 0 && !*dryRun {
				if !*yes {
					text = plan.printResult
					plan.print(p.Stderr)
					if err := p.CheckYes(cmd, false); err != nil {
						return err
					}
					if p.Ask("Import this? [y/N]") != "y" {
						return cli.Failuref(cli.ReasonInterrupted, "nothing was changed")
					}
				}
				if err := plan.apply(ctx, p, c); err != nil {
					return err
				}
			}
			if err := p.Print(*output, plan, text); err != nil {
				return err
			}
			return plan.incomplete()
		})
	})
}

// ImportFile imports a file with its users, and does not ask. It prints the plan to standard error. An omission is not an error.
func ImportFile(ctx context.Context, p *cli.Program, c *client.Client, path string) error {
	broker, logins, err := readExport(p, path, "", true)
	if err != nil {
		return err
	}
	plan, err := planImport(ctx, c, broker, logins)
	if err != nil {
		return err
	}
	if err := plan.apply(ctx, p, c); err != nil {
		return err
	}
	plan.print(p.Stderr)
	return nil
}

// readExport reads a file of definitions. logins is nil without users.
func readExport(p *cli.Program, path, vhost string, users bool) (_ *rabbit.Broker, logins *rabbit.Logins, _ error) {
	data, err := readInput(p, path, largestExport)
	if err != nil {
		return nil, nil, err
	}
	if len(data) > largestExport {
		return nil, nil, cli.Failuref("INVALID_ARGUMENT", "%s has more than %s; export each virtual host by itself", path, cli.BytesText(largestExport))
	}
	broker, err := rabbit.Read(data, vhost)
	if err == nil && users {
		logins, err = broker.Logins()
	}
	if err != nil {
		return nil, nil, cli.Failuref("INVALID_ARGUMENT", "%s: %w", path, err)
	}
	return broker, logins, nil
}

// importPlan is what an import does. JSON shows it.
type importPlan struct {
	Applied bool              `json:"applied"`
	VHosts  []*hostPlan       `json:"vhosts"`
	LeftOut []rabbit.Omission `json:"left_out"`
	Realm   *realmPlan        `json:"realm,omitempty"` // nil without --users

	waiting []string // queues that get a part of their policies later
}

type hostPlan struct {
	Name      string       `json:"name"`
	Changes   []importStep `json:"changes"`
	Policies  []importStep `json:"policies,omitempty"` // and the default queue type
	Unchanged int          `json:"unchanged"`
	Warnings  []string     `json:"warnings,omitempty"`

	host realm.VirtualHost
	work []amqp.Definition
}

type importStep struct {
	Action string         `json:"action"` // create or change
	Kind   string         `json:"kind"`
	Name   string         `json:"name"`
	Policy map[string]any `json:"policy,omitempty"`
}

func planImport(ctx context.Context, c *client.Client, b *rabbit.Broker, logins *rabbit.Logins) (*importPlan, error) {
	plan := &importPlan{VHosts: []*hostPlan{}, LeftOut: append([]rabbit.Omission{}, b.LeftOut...)}
	r, err := plan.planRealm(ctx, c, b, logins)
	if err != nil {
		return nil, err
	}
	for _, h := range b.Hosts {
		plan.LeftOut = append(plan.LeftOut, h.LeftOut...)
		at := slices.IndexFunc(r.VirtualHosts, func(v realm.VirtualHost) bool { return v.Name == h.Name })
		if at < 0 {
			plan.LeftOut = append(plan.LeftOut, rabbit.Omission{
				Kind: "virtual host", Name: h.Name, Why: "the realm definition does not list it",
				Do: "add {name: NAME, cluster: CLUSTER} to amqp.vhosts with perdure realm edit, and import the file again",
			})
			continue
		}
		verdicts, err := plan.judge(ctx, c, r.VirtualHosts[at], h.Definitions)
		if err != nil {
			return nil, fmt.Errorf("virtual host %q: %w", h.Name, err)
		}
		hp := &hostPlan{Name: h.Name, Changes: []importStep{}, Warnings: h.Warnings, host: r.VirtualHosts[at]}
		for i, d := range h.Definitions {
			hp.Warnings = append(hp.Warnings, verdicts[i].Warnings...)
			switch v := verdicts[i]; {
			case v.Refusal != "":
				plan.LeftOut = append(plan.LeftOut, omission(h.Name, d, v))
			case d.Governs():
				hp.addPolicy(d, v)
			case v.Creates:
				hp.Changes, hp.work = append(hp.Changes, importStep{"create", d.Kind, nameOf(d), v.Policy}), append(hp.work, d)
			case v.Changes:
				hp.Changes, hp.work = append(hp.Changes, importStep{"change", d.Kind, nameOf(d), v.Policy}), append(hp.work, d)
			default:
				hp.Unchanged++
			}
		}
		plan.VHosts = append(plan.VHosts, hp)
	}
	if logins != nil {
		plan.LeftOut = append(slices.DeleteFunc(plan.LeftOut, rabbit.Omission.OfLogins), slices.Concat(plan.Realm.Lacking, logins.Needless)...)
	}
	return plan, plan.noteOldCounting(ctx, c)
}

// noteOldCounting adds a reason for attention if the plan sets a limit of bytes in a realm that still counts more than bodies.
func (plan *importPlan) noteOldCounting(ctx context.Context, c *client.Client) error {
	if !slices.ContainsFunc(plan.VHosts, func(h *hostPlan) bool { return slices.ContainsFunc(h.work, limitsBytes) }) {
		return nil
	}
	status, err := c.Admin().BriefStatus(ctx, false)
	if err == nil && status.Level < bodiesLevel {
		plan.waiting = append(plan.waiting, "max-length-bytes also counts properties until perdure realm upgrade, so run that before you move a backlog")
	}
	return err
}

// limitsBytes reports whether a queue or a policy has a limit of bytes.
func limitsBytes(d amqp.Definition) bool {
	return d.Arguments["x-max-length-bytes"] != nil || d.Policy["x-max-length-bytes"] != nil || d.Arguments["max-length-bytes"] != nil
}

// judge tries definitions on a virtual host, which the import may have to create first.
func (plan *importPlan) judge(ctx context.Context, c *client.Client, v realm.VirtualHost, all []amqp.Definition) ([]amqp.Verdict, error) {
	if plan.Realm != nil && plan.Realm.Adds(v.Name) {
		return amqp.PlanFirstImport(v, all), nil
	}
	return amqp.PlanImport(ctx, c, v, all)
}

func nameOf(d amqp.Definition) string {
	if d.Kind != "binding" {
		return d.Name
	}
	name := d.Source + " -> " + d.Type + " " + d.Name + " with key " + strconv.Quote(d.Key)
	if len(d.Arguments) > 0 {
		name += " and " + pairs(d.Arguments)
	}
	return name
}

// omission explains why the gateway has refused a definition.
func omission(vhost string, d amqp.Definition, v amqp.Verdict) rabbit.Omission {
	// The text of the gateway has the name, which the omission has already.
	why := strings.Replace(v.Refusal, fmt.Sprintf(" for %s '%s' in vhost '%s'", d.Kind, d.Name, vhost), "", 1)
	o := rabbit.Omission{VHost: vhost, Kind: d.Kind, Name: nameOf(d), Why: why, Do: "change it in the file and in your programs, and import the file again"}
	switch {
	case d.Kind == "binding":
		o.Do = "import the file again when both exist, or correct the binding"
	case d.Kind == "queue" && d.Type == "stream":
		o.Kind, o.Why, o.Do = "stream", "AMQP queues keep no acknowledged messages", "use a store with retention, through HTTP or the Go client"
	case v.Inequivalent:
		o.Why, o.Do = "it exists, and differs: "+why, "delete it, or change the file; then import the file again"
	}
	return o
}

func (plan *importPlan) steps() (n int) {
	for _, h := range plan.VHosts {
		n += len(h.work)
	}
	return n + len(plan.Realm.steps())
}

func (plan *importPlan) apply(ctx context.Context, p *cli.Program, c *client.Client) error {
	meter := p.Meter(cli.Step{What: "importing", Noun: "definition", Total: uint64(plan.steps())})
	defer meter.End()
	if err := plan.Realm.apply(ctx, c, func() { meter.Update(func(s *cli.Step) { s.Done++ }) }); err != nil {
		return fmt.Errorf("the import has stopped, and the same command continues it: %w", err)
	}
	for _, h := range plan.VHosts {
		if len(h.work) == 0 {
			continue
		}
		err := amqp.Import(ctx, c, h.host, h.work, func() { meter.Update(func(s *cli.Step) { s.Done++ }) })
		if waiting, ok := errors.AsType[*amqp.WaitingError](err); ok && ctx.Err() == nil {
			h.Warnings = append(h.Warnings, waiting.Queues...)
			for _, text := range waiting.Queues {
				plan.waiting = append(plan.waiting, fmt.Sprintf("virtual host %q: %s", h.Name, text))
			}
		} else if err != nil {
			return fmt.Errorf("the import has stopped in virtual host %q, and the same command continues it: %w", h.Name, err)
		}
	}
	plan.Applied = true
	return nil
}

// incomplete returns an error if messages will flow differently than in RabbitMQ. They do if a program loses its login or a permission.
func (plan *importPlan) incomplete() error {
	omitted := slices.DeleteFunc(slices.Clone(plan.LeftOut), func(o rabbit.Omission) bool { return !o.ChangesDelivery() })
	if plan.Realm != nil {
		omitted = append(omitted, plan.Realm.Lacking...)
	}
	var kinds []string
	for _, o := range omitted {
		kinds = append(kinds, o.Kind)
	}
	if len(kinds) > 0 {
		return cli.Incomplete("the import leaves out what changes the flow of messages or the rights of users", append([]string{counted(kinds)}, plan.waiting...))
	}
	if !plan.Applied {
		return cli.Incomplete("the plan needs attention", plan.waiting)
	}
	return cli.Incomplete("the import is stored", plan.waiting)
}
