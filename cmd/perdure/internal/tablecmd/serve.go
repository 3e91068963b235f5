package tablecmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// ReadyView is the output of `table serve -o json` and `table front -o json`.
type ReadyView struct {
	Address string              `json:"address"`
	Table   *client.TableStatus `json:"table,omitempty"`
}

func (v ReadyView) print(p *cli.Program, output cli.Format) error {
	if output == cli.FormatJSON {
		return cli.WriteJSONLine(p.Stdout, v)
	}
	text := "front end is ready at " + v.Address
	if t := v.Table; t != nil {
		text = fmt.Sprintf("table of store %s is ready at %s: %s up to message %v; source: %s; durable: %s",
			t.Store, v.Address, cli.CountOf(t.Rows, "row"), t.Position, t.Source, t.Durable)
	}
	_, err := fmt.Fprintln(p.Stdout, usertext.Shown(text))
	return err
}

// serving has the flags of perdure table serve.
type serving struct {
	listening
	p                           *cli.Program
	key, dir, peers, lastValues string
	acceptGaps                  bool
	conn                        *cli.Connection
	output                      *cli.Format
}

func serveCommand(p *cli.Program) *cobra.Command {
	s := &serving{p: p}
	cmd := &cobra.Command{
		Use:   "serve ENDPOINT",
		Short: "Keep a table of a store, and answer queries",
		Long: "Keeps the newest message of each key, until Ctrl-C. The table recovers from its log, else from a peer, else\n" +
			"from the store alone. If messages would be missing, the command fails.\n\n" +
			"The table creates a standard durable. Use a template with a durable_ttl, such as ftl.pubsub.template:\n" +
			"otherwise the durable of a table that never returns keeps messages forever.",
		Example: "  perdure table serve flights --key origin\n" +
			"  perdure table serve flights --key origin --log-dir b --listen 127.0.0.1:7501 --peers 127.0.0.1:7500",
		Args: cli.OneArg("ENDPOINT"),
		RunE: s.run,
	}
	f := cmd.Flags()
	f.StringVar(&s.key, "key", "", "field that is the key of a row; unless given, the key of the message")
	f.StringVar(&s.dir, "log-dir", "", "directory for the log of the table; unless given, there is no log")
	f.StringVar(&s.peers, "peers", "", "addresses of table servers to recover from, with commas")
	f.BoolVar(&s.acceptGaps, "accept-gaps", false, "skip messages that no source has; rows may then be missing or outdated")
	f.StringVar(&s.lastValues, "last-values", "", "mirror this last-value or map durable, instead of reading all messages")
	s.flags(cmd, "127.0.0.1:7500")
	s.conn, s.output = cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	return cmd
}

func (s *serving) run(cmd *cobra.Command, args []string) error {
	if err := s.conn.Check(cmd); err != nil {
		return err
	}
	logger := newLogger(s.p, *s.output)
	config, err := s.secure(cmd, logger)
	if err != nil {
		return err
	}
	options, err := s.tableOptions(cmd)
	if err != nil {
		return err
	}
	// A wrong address must fail before the table creates a durable. But the port stays closed during
	// the recovery, so that peers and front ends do not wait for this server.
	probe, err := s.listen()
	if err != nil {
		return err
	}
	if err := probe.Close(); err != nil {
		return err
	}
	s.conn.Options = append(s.conn.Options, client.WithLogger(logger))
	return s.conn.CallLong(cmd.Context(), "table", func(ctx context.Context, c *client.Client) error {
		t, err := c.Table(ctx, args[0], options...)
		if err == nil {
			err = s.serve(ctx, t, config)
			if err := t.Close(ctx); err != nil {
				logger.Warn("table could not clean up", "err", err)
			}
		}
		if gap, ok := errors.AsType[*client.Error](err); ok && errors.Is(gap, client.ErrTableGap) {
			return cli.Failuref(gap.Reason, "%s; see --peers and --accept-gaps", gap.Message)
		}
		return err
	})
}

func (s *serving) tableOptions(cmd *cobra.Command) ([]client.TableOption, error) {
	if s.lastValues != "" && (s.dir != "" || s.peers != "" || s.acceptGaps) {
		return nil, cli.Usagef(cmd, "--last-values recovers from its durable alone; omit --log-dir, --peers and --accept-gaps")
	}
	options := []client.TableOption{client.Key(s.key), client.TableLog(s.dir), client.OfLastValues(s.lastValues)}
	if s.acceptGaps {
		options = append(options, client.AcceptGaps())
	}
	if s.peers == "" {
		return options, nil
	}
	if _, err := s.remote(cmd, s.peers); err != nil { // reports wrong addresses before the command connects
		return nil, err
	}
	dial, err := s.options()
	return append(options, client.TablePeers(s.peers, dial...)), err
}

// serve answers queries until ctx or the table ends.
func (s *serving) serve(ctx context.Context, t *client.Table, config *tls.Config) error {
	l, err := s.listen()
	if err != nil {
		return err
	}
	defer l.Close()
	if err := (ReadyView{Address: l.Addr().String(), Table: new(t.Status())}).print(s.p, *s.output); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	served := make(chan error, 1)
	go func() { served <- client.ServeTable(ctx, l, t, config, client.TableInsecure(s.insecure)) }()
	select {
	case err := <-served:
		return err
	case <-t.Done():
		cancel()
		return errors.Join(t.Err(), <-served)
	}
}
