package democmd

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/flights"
	"github.com/perdure/perdure/message"
)

//go:embed demo.yaml
var demoRealm []byte

const (
	demoServers  = 3
	demoCluster  = "main"
	demoStore    = "flights"
	demoEndpoint = "flights"
	demoInFlight = 64 // published messages that are not confirmed yet

	// demoTimeout bounds each wait for something that must happen.
	demoTimeout = 30 * time.Second
)

// demoOptions are the flags of perdure demo.
type demoOptions struct {
	rate  int
	count int
	keep  bool
}

// Command returns perdure demo.
func Command(p *cli.Program) *cobra.Command {
	var o demoOptions
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Kill the leader under load, and check that no message is lost",
		Long: "Starts three servers and publishes flights to them. Two durables receive the messages: audit, a\n" +
			"standard one, and delays, a shared one with three subscribers. After a third of the messages the\n" +
			"demo kills the leader's process with SIGKILL. After two thirds it restarts that server. At the\n" +
			"end it compares the received messages with the confirmed ones.\n\n" +
			"The demo ends with 1 if a confirmed message was lost, if audit received messages out of order,\n" +
			"if messages stayed pending, or if the three replicas differ.",
		Example: "  perdure demo\n" +
			"  perdure demo --count 3000 --rate 1000\n" +
			"  perdure demo -o json",
		Args: cli.NoArgs,
	}
	output := cli.OutputFlag(cmd)
	f := cmd.Flags()
	f.IntVar(&o.rate, "rate", 2000, "messages a second")
	f.IntVar(&o.count, "count", flights.Count, "messages in all; the flights start over after 20,000")
	f.BoolVar(&o.keep, "keep", false, "keep the servers' files")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.rate < 1 || o.rate > 1_000_000 {
			return cli.Usagef(cmd, "--rate %d: it must be 1 to 1000000", o.rate)
		}
		if o.count < 3 || o.count > 10_000_000 {
			return cli.Usagef(cmd, "--count %d: it must be 3 to 10000000", o.count)
		}
		r, dir, err := show(cmd.Context(), p, o)
		if err != nil {
			return demoFailed(cmd.Context(), dir, o, err)
		}
		if *output == cli.FormatJSON {
			err = p.WriteJSON(p.Stdout, r)
		} else {
			r.print(p.Stdout)
		}
		if wrong := r.Wrong(); wrong != "" {
			return cli.Failuref(cli.ReasonLost, "%s; the servers' files and logs are in %s", wrong, dir)
		}
		if o.keep {
			fmt.Fprintf(p.Stderr, "perdure: the servers' files and logs are in %s\n", dir)
			return err
		}
		return errors.Join(err, os.RemoveAll(dir))
	}
	return cmd
}

// demoFailed adds to an error where the servers' files are. After an interruption it removes the
// files instead, unless the user wants to keep them.
func demoFailed(ctx context.Context, dir string, o demoOptions, err error) error {
	switch {
	case dir == "":
		return err
	case ctx.Err() != nil && !o.keep:
		return errors.Join(ctx.Err(), os.RemoveAll(dir))
	}
	return fmt.Errorf("%w; the servers' files and logs are in %s", err, dir)
}

// show starts the servers, runs the demo, and ends them. It returns the directory with the servers'
// files, which the caller removes.
func show(ctx context.Context, p *cli.Program, o demoOptions) (*Report, string, error) {
	lines, err := flights.Lines()
	if err != nil {
		return nil, "", err
	}
	ports, err := fleet.FreePorts(demoServers)
	if err != nil {
		return nil, "", err
	}
	dir, err := os.MkdirTemp("", "perdure-demo-")
	if err != nil {
		return nil, "", err
	}
	servers, err := p.NewFleet(dir, ports)
	if err != nil {
		return nil, dir, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for _, n := range servers.Nodes {
		n.Died = func(n *fleet.Node, how string) {
			cancel(fmt.Errorf("server %s %s; its log ends with: %s", n.Name, how, fleet.LastLine(n.Log)))
		}
	}
	defer servers.Kill()
	d := &demo{fleet: servers, options: o, lines: lines, watch: newWatcher(p.Stderr, o.count)}
	r, err := d.run(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		cli.StopFleet(servers)
	}
	return r, dir, err
}

// demo is one demonstration.
type demo struct {
	fleet   *fleet.Fleet
	options demoOptions
	lines   [][]byte
	watch   *watcher
	admin   *client.Client // for status, separate from the clients that carry messages
	audit   *consumption
	delays  *consumption

	killed string // the leader that was killed
	term   uint64 // the term in which it led
}

func (d *demo) run(ctx context.Context) (*Report, error) {
	d.watch.say("starting three servers")
	start := time.Now()
	starting, cancel := context.WithTimeoutCause(ctx, cli.StartTimeout, fmt.Errorf("waited %v", cli.StartTimeout))
	defer cancel()
	if err := d.fleet.StartAll(starting); err != nil {
		return nil, err
	}
	var err error
	if d.admin, err = d.connect(starting, "demo"); err != nil {
		return nil, err
	}
	defer cli.CloseClient(d.admin)
	if _, err := d.admin.Admin().ApplyRealm(starting, demoRealm, "demo.yaml"); err != nil {
		return nil, err
	}
	d.watch.say("the servers are ready after %d ms; publishing %s flights", time.Since(start).Milliseconds(), cli.Grouped(d.options.count))
	if d.audit, err = d.consume(starting, "audit", 1); err != nil {
		return nil, err
	}
	defer d.audit.close()
	if d.delays, err = d.consume(starting, "delays", 3); err != nil {
		return nil, err
	}
	defer d.delays.close()
	d.watch.start(d.audit, d.delays)
	defer d.watch.stop()
	sent, err := d.publish(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.settle(ctx, sent); err != nil {
		return nil, err
	}
	r := d.report(sent)
	if err := d.compare(ctx, r); err != nil {
		return nil, err
	}
	return r, nil
}

func (d *demo) connect(ctx context.Context, name string) (*client.Client, error) {
	return client.Connect(ctx, d.fleet.Connect(), client.WithName(name), client.WithLogger(slog.New(slog.DiscardHandler)))
}

// settle waits until both durables have delivered all messages, or until none has arrived for too
// long. Then it waits until every acknowledgement is confirmed.
func (d *demo) settle(ctx context.Context, sent *publication) error {
	for _, c := range []*consumption{d.audit, d.delays} {
		if err := c.finish(ctx, sent); err != nil {
			return fmt.Errorf("durable %s: %w", c.durable, err)
		}
	}
	return nil
}

// compare waits until the three replicas have applied the same entry and nothing is pending. Then it
// enters in the report whether their states are identical, and the number of pending messages.
func (d *demo) compare(ctx context.Context, r *Report) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	for {
		s, err := d.admin.Admin().Status(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		if err == nil && r.read(s) {
			return nil
		}
		if !cli.Sleep(ctx, cli.ReadyPoll) {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return nil // the report shows that the replicas differ or lag
			}
			return ctx.Err()
		}
	}
}

// leader waits for a leader in a term after the given one, and returns its server and term. That can
// be the previous leader, if it restarted soon enough to be elected. leader asks only the running
// servers, one by one, so that it does not wait for a dead one.
func (d *demo) leader(ctx context.Context, after uint64) (string, uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	for {
		var leader string
		var term uint64
		for _, n := range d.fleet.Nodes {
			if state, _ := n.State(); state != fleet.Running {
				continue
			}
			s, err := d.admin.Admin().StatusAt(ctx, n.Client)
			if err != nil {
				continue // another may know
			}
			for _, c := range s.Clusters {
				if c.Name == demoCluster && c.Leader != "" && c.Term >= term {
					leader, term = c.Leader, c.Term
				}
			}
		}
		if leader != "" && term > after {
			return leader, term, nil
		}
		if !cli.Sleep(ctx, cli.ReadyPoll) {
			return "", 0, fmt.Errorf("no leader was found within %v: %w", demoTimeout, ctx.Err())
		}
	}
}

// flight returns message i: the fields of a line, and the number of the message in a header. The
// consumers identify the message by that number.
func (d *demo) flight(i int) (*message.Message, error) {
	m, err := message.FromJSON(d.lines[i%len(d.lines)])
	if err != nil {
		return nil, fmt.Errorf("flight %d: %w", i, err)
	}
	return m.SetHeader(lineHeader, fmt.Sprint(i)), nil
}
