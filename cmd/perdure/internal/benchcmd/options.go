package benchcmd

import (
	"cmp"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// benchOptions are the values of a scenario's flags. A list makes one load for each value.
type benchOptions struct {
	load       bench.Load
	scenario   string
	sizes      numbers
	publishers numbers
	servers    numbers
	durability []string
	tls        []string // off, on
	protocols  []string
	by         []string
	batches    numbers
	roundTrips []time.Duration
	workers    numbers
	queues     numbers
	durables   numbers
	matchers   numbers
	clusters   numbers
	backlogs   numbers
	runs       int
	connect    string
	proxy      client.Proxy
	timeout    time.Duration
	dir        string
	hgrm       string
	report     string
	baselines  []string
	earlier    []bench.Results // what the baselines hold
	output     benchFormat
}

// flags declares the flags of a scenario.
func (o *benchOptions) flags(cmd *cobra.Command, v benchVerb) {
	f := cmd.Flags()
	f.VarP(&o.output, "output", "o", "how to print")
	o.output = benchTable
	cli.Choices(cmd, "output", "table", "json", "csv")
	o.loadFlags(v).VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(v.lacks, flag.Name) {
			f.AddFlag(flag)
		}
	})
	o.ownFlags(cmd, v)
	f.IntVar(&o.runs, "runs", 1, "how often each load is run; the medians are printed; 3 with --report unless given")
	numbersFlag(f, &o.servers, "servers", max(3, v.servers), "servers to start: 1, 3, 5 or 7")
	f.DurationSliceVar(&o.roundTrips, "round-trip", []time.Duration{0}, "`times` to add to a round trip between servers, such as 1ms between zones")
	f.StringVar(&o.connect, "connect", "", "addresses of servers of a running cluster")
	cli.ProxyFlag(cmd, &o.proxy)
	f.StringVar(&o.load.Endpoint, "endpoint", "", "endpoint of the running cluster; bench unless given")
	f.StringVar(&o.dir, "data", "", "where to put the servers' files; the system's temporary directory unless given")
	f.StringVar(&o.hgrm, "hgrm", "", "file for the times in HDR histogram format")
	f.StringVar(&o.report, "report", "", "file for a page with charts")
	f.StringArrayVar(&o.baselines, "baseline", nil, "results of an earlier run, from -o json, that --report compares with; may be repeated")
	f.DurationVar(&o.timeout, "timeout", bench.Patience, "how long clients wait for servers before the run fails")
	// Help omits flags that check always refuses.
	for name, hidden := range map[string]bool{"connect": bench.NeedsServers(v.name), "proxy": bench.NeedsServers(v.name), "endpoint": bench.NeedsServers(v.name), "hgrm": v.timeless} {
		f.Lookup(name).Hidden = hidden
	}
}

// loadFlags declares the flags that most scenarios have.
func (o *benchOptions) loadFlags(v benchVerb) *pflag.FlagSet {
	f := pflag.NewFlagSet(v.name, pflag.ContinueOnError)
	f.SortFlags = false
	numbersFlag(f, &o.sizes, "size", cmp.Or(v.size, 128), "bytes of a body")
	numbersFlag(f, &o.publishers, "publishers", max(1, v.clients), "publishers, each with a connection")
	f.IntVar(&o.load.Window, "window", bench.DefaultWindow, "batches of a publisher in its window")
	f.IntVar(&o.load.Batch, "batch", client.DefaultBatchTarget, "bytes at which a batch is sent")
	f.StringSliceVar(&o.durability, "durability", []string{"async"}, "durability of the store: memory, async or sync")
	f.StringSliceVar(&o.tls, "tls", []string{"off"}, "whether clients and servers use TLS: off or on")
	duration := "how long to measure"
	if v.counts {
		f.IntVar(&o.load.Count, "count", bench.DefaultCount, "messages that are measured; 5 % more warm up")
		duration += ", instead of --count"
	}
	f.DurationVar(&o.load.Warmup, "warmup", bench.DefaultWarmup, "how long the load runs before the measurement")
	f.DurationVar(&o.load.Duration, "duration", bench.DefaultDuration, duration)
	return f
}

// ownFlags declares the flags that only some scenarios have.
func (o *benchOptions) ownFlags(cmd *cobra.Command, v benchVerb) {
	f := cmd.Flags()
	for _, name := range v.flags {
		switch name {
		case "wait-each":
			f.BoolVar(&o.load.Sync, name, false, "wait for the confirmation of each message before the next")
			cli.Alias(cmd, name, "sync")
		case "atomic-batch":
			f.IntVar(&o.load.Together, name, 0, "messages that one call publishes as a unit and waits for; 0 for single messages")
			cli.Alias(cmd, name, "together")
		case "atomic-batches":
			o.batches = numbers{bench.HTTPBatch, 0}
			f.Var(&o.batches, "atomic-batch", "messages that one call publishes as a unit and waits for; 0 for single messages")
		case "protocol":
			f.StringSliceVar(&o.protocols, name, []string{bench.ProtocolGRPC, bench.ProtocolHTTP}, "how clients talk to the servers: grpc, http or http-keys")
		case "rate":
			rate, usage := bench.DefaultRate, "messages a second, of all publishers"
			switch v.name {
			case "everyday":
				rate, usage = 0, usage+"; 0 for as many as are confirmed"
			case "backup":
				rate = bench.DefaultBackupRate
			case "rejoin", "resize":
				rate = bench.DefaultSteadyRate
			}
			f.IntVar(&o.load.Rate, name, rate, usage)
		case "workers":
			usage := "subscribers that share a durable"
			if v.clients == 0 {
				usage += "; 0 for one of a standard durable"
			}
			numbersFlag(f, &o.workers, name, v.clients, usage)
		case "queues":
			numbersFlag(f, &o.queues, name, 1, "stores among which the publishers and workers are divided; at least one in each cluster")
		case "durables":
			numbersFlag(f, &o.durables, name, 1, "durables that consume, each with a subscriber")
		case "prefetch":
			prefetch, usage := bench.EverydayPrefetch, "messages that a subscriber holds unacknowledged"
			if v.name == "http" {
				prefetch = bench.HTTPPrefetch
			} else if v.name != "everyday" {
				prefetch, usage = 0, usage+"; 0 for the durable's limit"
			}
			f.IntVar(&o.load.Prefetch, name, prefetch, usage)
		case "matchers":
			numbersFlag(f, &o.matchers, name, 100, "durables that each want a part of the messages")
		case "by":
			f.StringSliceVar(&o.by, name, []string{bench.ByValue}, "what the durables compare: value or subject")
		case "clusters":
			numbersFlag(f, &o.clusters, name, 1, "clusters, each with a member on every server")
		case "backlog":
			numbersFlag(f, &o.backlogs, name, 0, "messages that wait to be consumed")
		case "kills":
			f.IntVar(&o.load.Kills, name, 3, "how often a leader is killed")
		case "kill-leader":
			f.BoolVar(&o.load.KillLeader, name, false, "kill the leader when half of the backlog is copied, and restart it")
		case "fast":
			f.BoolVar(&o.load.Fast, name, false, "use the profile that elects leaders soon")
		}
	}
}
