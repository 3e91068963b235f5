package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// StoppedServer is a server that was asked to stop. Its JSON keys are stable.
type StoppedServer struct {
	Name    string `json:"name"`
	Stopped bool   `json:"stopped"` // the server no longer listens
}

// ShutdownView is the output of `server shutdown -o json`.
type ShutdownView struct {
	Servers []StoppedServer `json:"servers"`
	Saved   []SavedView     `json:"saved,omitempty"` // with --save
}

// ShutdownCommand returns perdure server shutdown.
func ShutdownCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "shutdown {SERVER... | --all}",
		Short: "Stop servers",
		Long: "Asks servers to stop, as SIGTERM does, and waits until they no longer listen. A server first hands\n" +
			"leadership over. A supervisor may restart the server; systemd does not with Restart=on-failure.\n\n" +
			"With --save the command first suspends all clusters that have a service on these servers. Then each\n" +
			"of these services is saved into its server's state directory. A cluster without a leader is saved\n" +
			"as each service has it. The command cannot save services that do not run, such as fenced ones: it\n" +
			"names them, and ends with 3. If a running service cannot be saved, the command stops no server, and\n" +
			"resumes the clusters that it suspended. When the servers start again, they continue with the\n" +
			"saved state. Only other servers need --load for that.",
		Example: "  perdure server shutdown s2\n" +
			"  perdure server shutdown --all --save",
	}
	all := cmd.Flags().Bool("all", false, "every server of the realm")
	save := cmd.Flags().Bool("save", false, "first suspend and save the clusters")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *all == (len(args) > 0) {
			return cli.Usagef(cmd, "give the names of servers, or --all")
		}
		if err := conn.Check(cmd); err != nil {
			return err
		}
		var view ShutdownView
		var unsaved []string
		err := conn.Work(cmd.Context(), "server shutdown", func(ctx context.Context, c *client.Client) error {
			status, err := c.Admin().Status(ctx)
			if err != nil {
				return err
			}
			chosen, err := chooseServers(p, status, args)
			if err != nil {
				return err
			}
			each, err := connectEach(ctx, conn, chosen)
			if err != nil {
				return err
			}
			defer cli.CloseClient(each)
			for _, warning := range shutdownWarnings(status, chosen, *save) {
				fmt.Fprintf(p.Stderr, "perdure: warning: %s\n", warning)
			}
			if *save {
				if view.Saved, unsaved, err = saveServers(ctx, p, c, status, chosen); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(ctx, conn.Timeout)
			defer cancel()
			defer p.Meter(cli.Step{What: "stopping " + cli.CountOf(len(chosen), "server")}).End()
			view.Servers, err = stopServers(ctx, each, chosen)
			return err
		})
		if err = errors.Join(err, printShutdown(p, view, *output)); err != nil {
			return err
		}
		return cli.Incomplete("the servers are stopped, but not everything was saved", unsaved)
	}
	return cmd
}

// shutdownWarnings names the clusters that lose their majority, or their messages, when the chosen
// servers stop.
func shutdownWarnings(status *client.Status, chosen []client.ServerStatus, save bool) (warnings []string) {
	for _, c := range status.Clusters {
		stay, stop, voters := 0, 0, c.Voters()
		for _, svc := range voters {
			switch {
			case slices.ContainsFunc(chosen, func(s client.ServerStatus) bool { return s.Name == svc.Server }):
				stop++
			case svc.State == "candidate" && c.Leader != "": // it is cut off
			case svc.Running():
				stay++
			}
		}
		name := cli.Cell(c.Name)
		switch {
		case stop == 0 || 2*stay > len(voters):
		case c.Durability == client.Memory.String() && stay == 0 && !save:
			warnings = append(warnings, fmt.Sprintf("cluster %s keeps its messages in memory, and loses them; --save saves them first", name))
		case stay > 0:
			warnings = append(warnings, fmt.Sprintf("cluster %s is not available until more of its servers run: only %d of %d services remain", name, stay, len(voters)))
		}
	}
	return warnings
}

// chooseServers returns the named servers. Without names it returns all servers that are up.
func chooseServers(p *cli.Program, status *client.Status, names []string) ([]client.ServerStatus, error) {
	var chosen []client.ServerStatus
	for _, name := range names {
		i := slices.IndexFunc(status.Servers, func(s client.ServerStatus) bool { return s.Name == name })
		if i < 0 {
			return nil, cli.Failuref("INVALID_ARGUMENT", "the realm has no server %q", name)
		}
		if !status.Servers[i].Up {
			return nil, cli.Failuref("UNAVAILABLE", "server %s does not answer", name)
		}
		chosen = append(chosen, status.Servers[i])
	}
	if len(names) > 0 {
		return chosen, nil
	}
	for _, s := range status.Servers {
		if !s.Up {
			fmt.Fprintf(p.Stderr, "perdure: server %s does not answer, and is omitted\n", s.Name)
			continue
		}
		chosen = append(chosen, s)
	}
	return chosen, nil
}

// connectEach returns a client that knows the address of each of the servers. The addresses that the user
// gave may be only those of servers that stop first.
func connectEach(ctx context.Context, conn *cli.Connection, servers []client.ServerStatus) (*client.Client, error) {
	known := *conn
	for _, s := range servers {
		known.Addresses += "," + s.Client
	}
	return known.Open(ctx, "server shutdown")
}

// stopServers asks all servers to stop before it waits for the first one. Otherwise a server could
// hand its leadership over to a server that is asked to stop next. It returns the servers that
// accepted the request.
func stopServers(ctx context.Context, c *client.Client, chosen []client.ServerStatus) (done []StoppedServer, err error) {
	var errs []error
	for _, s := range chosen {
		if err := c.Admin().StopServer(ctx, s.Name); err != nil {
			errs = append(errs, fmt.Errorf("server %s: %w", s.Name, err))
			continue
		}
		done = append(done, StoppedServer{Name: s.Name})
	}
	for i := range done {
		at := slices.IndexFunc(chosen, func(s client.ServerStatus) bool { return s.Name == done[i].Name })
		if err := awaitStopped(ctx, chosen[at].Peer); err != nil {
			errs = append(errs, fmt.Errorf("server %s was asked to stop, but still listens at %s: %w", done[i].Name, chosen[at].Peer, err))
			continue
		}
		done[i].Stopped = true
	}
	return done, errors.Join(errs...)
}

// awaitStopped waits until a server no longer listens at its address for peers. A server closes that
// listener last.
func awaitStopped(ctx context.Context, peer string) error {
	for {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", peer)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return nil
		}
		_ = conn.Close() // it was only opened to see whether the server listens
		if !cli.Sleep(ctx, cli.ReadyPoll) {
			return context.Cause(ctx)
		}
	}
}

func printShutdown(p *cli.Program, view ShutdownView, output cli.Format) error {
	if len(view.Servers)+len(view.Saved) == 0 {
		return nil
	}
	return p.Print(output, view, func(w io.Writer) {
		for _, s := range view.Saved {
			for _, f := range s.Files {
				fmt.Fprintf(w, "cluster %s: service %s saved on server %s as %s\n", cli.Cell(s.Cluster), cli.Cell(f.Service), cli.Cell(f.Server), f.File)
			}
		}
		for _, d := range view.Servers {
			what := "asked to stop"
			if d.Stopped {
				what = "stopped"
			}
			fmt.Fprintf(w, "server %s: %s\n", cli.Cell(d.Name), what)
		}
	})
}
