package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// benchPoint is one load and the servers that it needs.
type benchPoint struct {
	load       bench.Load
	durability string
	servers    int
}

// points returns one load for each combination of values.
func (o *benchOptions) points() []benchPoint {
	points := []benchPoint{{load: o.load}}
	points = spread(points, o.servers, func(p *benchPoint, n int) { p.servers = n })
	points = spread(points, o.durability, func(p *benchPoint, d string) { p.durability = d })
	points = spread(points, o.tls, func(p *benchPoint, s string) { p.load.TLS = s == "on" })
	points = spread(points, o.roundTrips, func(p *benchPoint, d time.Duration) { p.load.RoundTrip = d })
	points = spread(points, o.sizes, func(p *benchPoint, n int) { p.load.Size = n })
	points = spread(points, o.publishers, func(p *benchPoint, n int) { p.load.Publishers = n })
	points = spread(points, o.workers, func(p *benchPoint, n int) { p.load.Workers = n })
	points = spread(points, o.queues, func(p *benchPoint, n int) { p.load.Queues = n })
	points = spread(points, o.durables, func(p *benchPoint, n int) { p.load.Durables = n })
	points = spread(points, o.matchers, func(p *benchPoint, n int) { p.load.Matchers = n })
	points = spread(points, o.by, func(p *benchPoint, s string) { p.load.By = s })
	points = spread(points, o.clusters, func(p *benchPoint, n int) { p.load.Clusters = n })
	points = spread(points, o.backlogs, func(p *benchPoint, n int) { p.load.Backlog = n })
	points = spread(points, o.batches, func(p *benchPoint, n int) { p.load.Together = n })
	return spread(points, o.protocols, func(p *benchPoint, s string) { p.load.Protocol = s })
}

// spread returns each point once for each value. Without values it returns the points unchanged.
func spread[T any](points []benchPoint, values []T, set func(*benchPoint, T)) []benchPoint {
	if len(values) == 0 {
		return points
	}
	var all []benchPoint
	for _, p := range points {
		for _, v := range values {
			q := p
			set(&q, v)
			all = append(all, q)
		}
	}
	return all
}

// runScenario runs all loads in turns, and prints the results.
func runScenario(p *cli.Program, cmd *cobra.Command, o *benchOptions) (err error) {
	points := o.points()
	if o.connect != "" {
		var t *benchTarget
		if t, err = benchTargetOf(p, cmd, o, points); err != nil {
			return err
		}
		defer func() { tellLeft(cmd.Context(), p, o, t, points, err != nil) }()
	}
	results := make([][]*bench.Figures, len(points))
	shown := newProgress(p, o.runs*len(points))
	for range o.runs {
		var turn []*bench.Figures
		for i, pt := range points {
			f, err := benchOnce(cmd.Context(), p, o, pt, shown)
			shown.finish()
			if err != nil {
				return err
			}
			results[i], turn = append(results[i], f), append(turn, f)
		}
		bench.SetShares(turn)
	}
	version, host, now := cli.ReadVersion(), bench.ThisHost(), time.Now().UTC().Truncate(time.Second)
	var list []*bench.Summary
	for _, figures := range results {
		s := bench.Summarize(version.Version+" ("+version.Revision+")", figures)
		s.Host, s.Time, s.Connected = host, now, o.connect != ""
		list = append(list, s)
	}
	if err := o.writeFiles(list); err != nil {
		return err
	}
	return printBench(p, o, list)
}

// benchOnce runs one load. Without --connect it starts servers for it.
func benchOnce(ctx context.Context, p *cli.Program, o *benchOptions, pt benchPoint, shown *progress) (f *bench.Figures, err error) {
	addresses, secure := o.connect, client.WithTLS(nil)
	if addresses == "" {
		shown.show(pt.load, bench.Progress{Phase: "start servers"})
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("find this program: %w", err)
		}
		realm := pt.load.Realm(pt.durability, pt.servers)
		servers, err := bench.StartServers(ctx, self, pt.servers, pt.durability, bench.ServerOptions{
			Dir: o.dir, Realm: realm.Document(), Environ: p.Environ, TLS: pt.load.TLS, RoundTrip: pt.load.RoundTrip,
			HTTP: pt.load.Protocol != "",
		})
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, servers.Stop()) }()
		addresses, pt.load.Usage, pt.load.Servers = servers.Addresses(), servers.Usage, servers
		secure = servers.Secure()
	}
	pt.load.Connect = func(ctx context.Context, name string) (*client.Client, error) {
		return client.Connect(ctx, addresses, secure, client.WithName(name), client.WithLogger(slog.New(slog.DiscardHandler)),
			client.WithConnectTimeout(o.timeout), client.WithRetry(o.timeout), client.WithProxy(o.proxy))
	}
	pt.load.Progress = func(now bench.Progress) { shown.show(pt.load, now) }
	return bench.Run(ctx, pt.load)
}

// writeFiles writes the files of --hgrm and --report.
func (o *benchOptions) writeFiles(list []*bench.Summary) error {
	if o.hgrm != "" {
		s := list[0]
		if s.Times != nil {
			if err := writeTo(o.hgrm, func(w io.Writer) error { return bench.WriteHGRM(w, s.Times) }); err != nil {
				return err
			}
		}
		if s.ReceiveTimes != nil {
			end := filepath.Ext(o.hgrm)
			name := strings.TrimSuffix(o.hgrm, end) + "-receive" + end
			if err := writeTo(name, func(w io.Writer) error { return bench.WriteHGRM(w, s.ReceiveTimes) }); err != nil {
				return err
			}
		}
	}
	if o.report != "" {
		return writeReport(o.report, append(o.earlier, bench.Results{Name: thisRun, Loads: list}))
	}
	return nil
}

// writeTo creates a file and calls write for it.
func writeTo(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
