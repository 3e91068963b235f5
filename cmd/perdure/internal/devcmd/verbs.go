package devcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
	"github.com/perdure/perdure/internal/fleet"
)

// devVerb is an action of perdure dev on one of its servers.
type devVerb struct {
	name, short, done string
	byName            bool // the server must be named; "leader" is not accepted
	succeeds          bool // another server leads afterwards
	do                func(context.Context, *dev, *fleet.Node) error
}

var devVerbs = []devVerb{
	{"kill", "Kill a server with SIGKILL", "was killed", false, true, func(_ context.Context, _ *dev, n *fleet.Node) error {
		return n.Kill()
	}},
	{"pause", "Pause a server with SIGSTOP", "is paused", false, false, func(_ context.Context, _ *dev, n *fleet.Node) error {
		return n.Pause()
	}},
	{"resume", "Resume a paused server with SIGCONT", "continues", true, false, func(_ context.Context, _ *dev, n *fleet.Node) error {
		return n.Resume()
	}},
	{"restart", "Start a server again; one that runs is stopped gracefully first", "was restarted", false, true, restart},
}

// minorityTimeout is how long a restart waits for a server while most others do not run. The
// server cannot become ready without them.
const minorityTimeout = 3 * time.Second

// minorityError means that a server runs, and waits for the others.
type minorityError struct{ text string }

func (e *minorityError) Error() string { return e.text }

func restart(ctx context.Context, d *dev, n *fleet.Node) error {
	ctx, cancel := context.WithTimeoutCause(ctx, controlTimeout, fmt.Errorf("gave up after %v", controlTimeout))
	defer cancel()
	n.Stop(ctx)
	if err := d.fleet.Start(n); err != nil && !errors.Is(err, fleet.ErrRunning) {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer time.AfterFunc(minorityTimeout, func() {
		if state := d.state(); len(majorityDown(state)) > 0 {
			stop(&minorityError{n.Name + " runs, and is not ready yet: " + whyNoLeader(state)})
		}
	}).Stop()
	return n.Ready(ctx)
}

func devLsCommand(p *cli.Program) *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the servers of the running dev",
		Example: "  perdure dev ls\n" +
			"  perdure dev ls --data ./five -o json",
		Args: cli.NoArgs,
	}
	cmd.Flags().StringVar(&data, "data", "", "directory that perdure dev uses")
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		dir, err := p.DevDirectory(data)
		if err != nil {
			return err
		}
		r, err := askControl(cmd.Context(), dir, devRequest{Verb: "ls"})
		if err != nil {
			return err
		}
		return p.Print(*output, r.State, func(w io.Writer) { printDevTable(w, r.State) })
	}
	return cmd
}

func devSignalCommand(p *cli.Program, v devVerb) *cobra.Command {
	var data, cluster string
	cmd := &cobra.Command{
		Use:   v.name + " SERVER|leader",
		Short: v.short,
		Long:  v.short + ".\n\n`leader` is the server that leads the cluster, which must be named if there are several.",
		Example: fmt.Sprintf("  perdure dev %[1]s s2\n"+
			"  perdure dev %[1]s leader --cluster main --data ./five", v.name),
		Args: cli.OneArg("server"),
	}
	cmd.Flags().StringVar(&data, "data", "", "directory that perdure dev uses")
	if v.byName {
		cmd.Use, cmd.Long = v.name+" SERVER", v.short+"."
		cmd.Example = fmt.Sprintf("  perdure dev %[1]s s2\n  perdure dev %[1]s s2 --data ./five", v.name)
	} else {
		if v.succeeds {
			cmd.Long += "\n\nIf the server leads a cluster, the command waits up to 5 s for the next leader, and names it."
		}
		cmd.Flags().StringVar(&cluster, "cluster", "", "the cluster whose leader is meant")
		_ = cmd.RegisterFlagCompletionFunc("cluster", completeCluster(p, &data)) // the flag exists
	}
	cmd.Long += "\n\nWith perdure dev --sites 2, the name of a site stands for all its servers."
	if v.name == "restart" {
		cmd.Use, cmd.Args = "restart [SERVER|leader]", cli.OptionalArg("server")
		cmd.Long += "\n\nWithout an argument, the command starts all servers that are stopped."
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		dir, err := p.DevDirectory(data)
		if err != nil {
			return err
		}
		defer p.Meter(cli.Step{What: strings.Join(append([]string{"dev", v.name}, args...), " ")}).End()
		if len(args) == 0 {
			return v.runOnStopped(p, cmd, dir, *output)
		}
		server := args[0]
		if server == "leader" && v.byName {
			return cli.Usagef(cmd, "%s takes the name of a server: a paused server does not lead", v.name)
		}
		if server == "leader" {
			if server, err = devLeader(cmd, dir, cluster); err != nil {
				return err
			}
		} else if cluster != "" {
			return cli.Usagef(cmd, "--cluster is only for leader; %q is the name of a server", server)
		}
		return v.run(p, cmd, dir, server, *output)
	}
	return cmd
}

// run acts on a server, and prints the result.
func (v devVerb) run(p *cli.Program, cmd *cobra.Command, dir, server string, output cli.Format) error {
	r, led, err := askAndWatch(cmd, dir, v, server)
	if err != nil {
		return err
	}
	if r.Warning != "" {
		fmt.Fprintf(p.Stderr, "perdure: warning: %s\n", r.Warning)
	}
	if output == cli.FormatJSON {
		return p.WriteJSON(p.Stdout, verbResult(v.name, server, r, led))
	}
	text := fmt.Sprintf("%s %s\n", server, v.done)
	for _, s := range led {
		text += s.String()
		if s.Server == "" {
			text += "; " + whyNoLeader(r.State)
		}
		text += "\n"
	}
	if v.name == "kill" {
		text += fmt.Sprintf("perdure dev restart %s starts it again\n", server)
	}
	_, err = io.WriteString(p.Stdout, text)
	return err
}

// runOnStopped acts on each server that does not run.
func (v devVerb) runOnStopped(p *cli.Program, cmd *cobra.Command, dir string, output cli.Format) error {
	r, err := askControl(cmd.Context(), dir, devRequest{Verb: "ls"})
	if err != nil {
		return err
	}
	stopped := slices.DeleteFunc(r.State.Servers, func(s cli.DevServer) bool { return s.State != "stopped" })
	if len(stopped) == 0 {
		fmt.Fprintln(p.Stderr, "perdure: no server is stopped; name the one to restart")
	}
	for _, s := range stopped {
		if err := v.run(p, cmd, dir, s.Name, output); err != nil {
			return err
		}
	}
	return nil
}

// completeCluster completes the name of a cluster of the dev in the directory data.
func completeCluster(p *cli.Program, data *string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) (names []string, none cobra.ShellCompDirective) {
		none = cobra.ShellCompDirectiveNoFileComp
		if p.FromEnvironment(cmd) != nil {
			return nil, none
		}
		dir, err := p.DevDirectory(*data)
		if err != nil {
			return nil, none
		}
		state, _ := cli.ReadDevState(dir) // nil after an error
		s, err := readSecurity(dir)
		if err != nil || state == nil {
			return nil, none
		}
		conn := &cli.Connection{Addresses: state.Connect, Timeout: cli.DefaultTimeout, Options: s.options()}
		_ = conn.Brief(cli.CompletionTimeout).Call(cmd.Context(), "completion", func(ctx context.Context, c *client.Client) (err error) {
			names, err = cli.RealmNames(ctx, c, cli.ClusterNames)
			return err
		})
		return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) }), none
	}
}

// Result is the output of `dev kill -o json` and the other actions.
type Result struct {
	Verb    string        `json:"verb"`
	Server  cli.DevServer `json:"server"` // after the action
	Warning string        `json:"warning,omitempty"`

	Leaders []Succession `json:"leaders,omitempty"` // new leaders of the clusters that the server led
}

func verbResult(verb, server string, r devResponse, led []Succession) Result {
	done := Result{Verb: verb, Server: cli.DevServer{Site: server}, Warning: r.Warning, Leaders: led}
	for _, s := range r.State.Servers {
		if s.Name == server {
			done.Server = s
		}
	}
	return done
}

// devLeader returns the server of a dev that leads a cluster.
func devLeader(cmd *cobra.Command, dir, cluster string) (string, error) {
	ctx := cmd.Context()
	r, err := askControl(ctx, dir, devRequest{Verb: "ls"})
	if err != nil {
		return "", err
	}
	s, err := readSecurity(dir)
	if err != nil {
		return "", err
	}
	conn := &cli.Connection{Addresses: r.State.Connect, Timeout: cli.DefaultTimeout, Options: s.options()}
	var leader string
	err = conn.Call(ctx, "dev", func(ctx context.Context, c *client.Client) error {
		s, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		leader, err = clustercmd.LeaderOf(s, cluster)
		var none *cli.Failure
		if errors.As(err, &none) {
			err = fmt.Errorf("%w; %s", err, whyNoLeader(r.State))
		}
		return err
	})
	return leader, err
}
