package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/realm"
)

// namedDefinitions is how many lost queues, exchanges and bindings a warning names.
const namedDefinitions = 10

// lostQuery selects lost messages.
type lostQuery struct {
	admin.LostQuery
	without []string

	// complete sets these.
	definitions *amqptool.Definitions // nil if none is lost
	unread      error                 // why the topologies are not known

}

// lostFlags declares the flags that select lost messages.
func lostFlags(cmd *cobra.Command) *lostQuery {
	q := &lostQuery{}
	cmd.Flags().StringVar(&q.Store, "store", "", "only the messages of this store")
	cmd.Flags().Uint64Var(&q.Promotion, "promotion", 0, "the losses of the promotion with this number; the newest one unless given")
	cmd.Flags().BoolVar(&q.Retained, "retained", false, "also the acknowledged messages that retention has kept; no durable gets them")
	cmd.Flags().BoolVar(&q.Expired, "expired", false, "also the messages that have expired; their times to live begin again")
	cmd.Flags().StringArrayVar(&q.without, "without", nil, "give up the messages for this durable, queue or destination of a link, or for retention; repeatable")
	return q
}

// losses compares the virtual hosts of both sites.
func (q *lostQuery) losses(ctx context.Context, c *client.Client) (*amqptool.Definitions, admin.LostTargets, error) {
	old, err := admin.New(c).LostTopologies(ctx, q.LostQuery)
	r := &realm.Realm{}
	if err == nil && len(old) > 0 {
		r, err = cli.Definition(ctx, c, 0, "the realm definition")
	}
	if err != nil {
		return nil, nil, err
	}
	return amqptool.Losses(ctx, c, r, old)
}

// complete gives the query its targets. A virtual host that cannot be read must not hold up the other stores.
func (q *lostQuery) complete(ctx context.Context, c *client.Client) error {
	d, targets, err := q.losses(ctx, c)
	if err == nil && len(d.Names())+len(d.LeftOut) > 0 {
		q.definitions = d
	}
	for _, name := range q.without {
		targets = append(targets, admin.LostTarget{Store: q.Store, Name: name})
	}
	q.Targets, q.unread = &targets, err
	return ctx.Err()
}

// notes returns those of a report, and what the command has found itself.
func (q *lostQuery) notes(report *admin.LostReport) []string {
	notes := report.Notes
	if q.unread != nil {
		notes = append(notes, "lost and temporary AMQP queues are not known: "+cli.Describe(q.unread).Message)
	}
	if len(q.without) > 0 && !slices.ContainsFunc(report.LeftOut, func(l admin.LeftOut) bool { return l.Why == "given-up" }) {
		notes = append(notes, "--without leaves nothing out for "+strings.Join(q.without, ", "))
	}
	if q.definitions == nil {
		return notes
	}
	names, command := q.definitions.Names(), "perdure site lost "+cli.ShellQuote(q.Cluster)
	if more := len(names) - namedDefinitions; more > 0 {
		names = append(names[:namedDefinitions], fmt.Sprintf("and %d more", more))
	}
	if q.Promotion != 0 {
		command += fmt.Sprint(" --promotion ", q.Promotion)
	}
	if len(names) > 0 {
		notes = append(notes, fmt.Sprintf("only the old site had %s; to declare them, run: %s --definitions | perdure amqp import - --yes",
			strings.Join(names, ", "), command))
	}
	return append(notes, q.definitions.LeftOut...)
}

func (q *lostQuery) printDefinitions(ctx context.Context, p *cli.Program, c *client.Client) error {
	d, _, err := q.losses(ctx, c)
	if err != nil {
		return err
	}
	if len(d.VHosts) == 0 {
		return cli.Failuref("NOT_FOUND", "the server has found no queues or exchanges of cluster %s in the old site's files", cli.Cell(q.Cluster))
	}
	if err := p.WriteJSON(p.Stdout, d); err != nil {
		return err
	}
	return cli.Incomplete("the export is not complete", d.LeftOut)
}
