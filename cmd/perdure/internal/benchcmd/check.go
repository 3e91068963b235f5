package benchcmd

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// reportRuns is the default of --runs with --report. A single run does not show how much of a
// result is chance.
const reportRuns = 3

// check returns an error if flags are invalid or contradict each other. It runs before anything
// is started.
func (o *benchOptions) check(cmd *cobra.Command, v benchVerb) error {
	if err := o.checkZeros(cmd, v); err != nil {
		return err
	}
	timed := cmd.Flags().Changed("duration") || cmd.Flags().Changed("warmup")
	switch {
	case v.counts && timed && cmd.Flags().Changed("count"):
		return cli.Usagef(cmd, "--count is a load of so many messages, --duration and --warmup go by time: give one or the other")
	case timed:
		o.load.Count = 0
	}
	if o.timeout <= 0 {
		return cli.Usagef(cmd, "--timeout %v: it must be positive", o.timeout)
	}
	if err := o.checkLists(cmd, v); err != nil {
		return err
	}
	if o.report != "" && !cmd.Flags().Changed("runs") {
		o.runs = reportRuns
	}
	if o.runs < 1 || o.runs > 1000 {
		return cli.Usagef(cmd, "--runs %d: it must be 1 to 1000", o.runs)
	}
	if err := o.checkConnect(cmd); err != nil {
		return err
	}
	if o.load.Sync && o.load.Together > 0 {
		return cli.Usagef(cmd, "--wait-each publishes single messages, --atomic-batch %d several at once: give one or the other", o.load.Together)
	}
	points := o.points()
	for _, pt := range points {
		if err := pt.load.Validate(); err != nil {
			return cli.Usagef(cmd, "%s", flagErrors(err))
		}
	}
	switch {
	case o.hgrm != "" && v.timeless:
		return cli.Usagef(cmd, "--hgrm: %s measures no times of messages", v.name)
	case o.hgrm != "" && len(points) > 1:
		return cli.Usagef(cmd, "--hgrm: there are %d loads, and the file holds the times of one", len(points))
	}
	return o.checkReport(cmd)
}

// flagErrors returns the text of an error of a bench.Load with the names of flags. Each line of the
// error begins with the JSON key of a setting, which is also the flag, except for atomic-batch.
func flagErrors(err error) string {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		if rest, found := strings.CutPrefix(line, "together "); found {
			line = "atomic-batch " + rest
		}
		lines[i] = "--" + line
	}
	return strings.Join(lines, "\n")
}

// checkZeros returns an error if the user has given 0 for a flag that needs a positive number. In
// a bench.Load such a 0 would mean the default.
func (o *benchOptions) checkZeros(cmd *cobra.Command, v benchVerb) error {
	positive := []string{"count", "publishers", "window", "batch", "rate", "durables", "matchers", "clusters", "backlog", "kills"}
	if v.clients > 0 {
		positive = []string{"publishers", "workers", "queues", "clusters", "prefetch", "backlog"}
	}
	for _, name := range positive {
		f := cmd.Flags().Lookup(name)
		if f == nil || !f.Changed || name == "backlog" && v.name == "backlog" {
			continue
		}
		if slices.Contains(strings.Split(f.Value.String(), ","), "0") {
			return cli.Usagef(cmd, "--%s 0: it must be at least 1", name)
		}
	}
	if f := cmd.Flags().Lookup("duration"); f != nil && o.load.Duration <= 0 {
		return cli.Usagef(cmd, "--duration %v: it must be positive", o.load.Duration)
	}
	if f := cmd.Flags().Lookup("warmup"); f != nil {
		if o.load.Warmup < 0 {
			return cli.Usagef(cmd, "--warmup %v: it cannot be negative", o.load.Warmup)
		}
		if o.load.Warmup == 0 {
			o.load.Warmup = -1 // no warm-up; 0 would mean the default
		}
	}
	return nil
}

// checkLists returns an error if a value in a list is invalid.
func (o *benchOptions) checkLists(cmd *cobra.Command, v benchVerb) error {
	for _, d := range o.durability {
		if !slices.Contains([]string{"memory", "async", "sync"}, d) {
			return cli.Usagef(cmd, "--durability %q: it must be memory, async or sync", d)
		}
		if d == "memory" && v.name == "recover" {
			return cli.Usagef(cmd, "--durability memory: all servers restart, and would lose their messages; use async or sync")
		}
	}
	for _, s := range o.tls {
		if s != "off" && s != "on" {
			return cli.Usagef(cmd, "--tls %q: it must be off or on", s)
		}
	}
	for _, n := range o.servers {
		if !slices.Contains([]int{1, 3, 5, 7}, n) {
			return cli.Usagef(cmd, "--servers %d: it must be 1, 3, 5 or 7", n)
		}
		if n == 1 && slices.Contains([]string{"recover", "failover", "rejoin"}, v.name) {
			return cli.Usagef(cmd, "--servers 1: %s needs a cluster that survives the loss of a server; give it 3", v.name)
		}
		if n < 5 && v.name == "resize" {
			return cli.Usagef(cmd, "--servers %d: resize needs three servers for the members and two more; give it 5", n)
		}
	}
	return nil
}

// checkConnect returns an error if flags contradict --connect, or need it.
func (o *benchOptions) checkConnect(cmd *cobra.Command) error {
	if o.connect == "" {
		if cmd.Flags().Changed("endpoint") {
			return cli.Usagef(cmd, "--endpoint needs --connect")
		}
		return nil
	}
	if bench.NeedsServers(o.scenario) {
		return cli.Usagef(cmd, "--connect: %s needs servers of its own; omit --connect", o.scenario)
	}
	for _, flag := range []string{"servers", "fast", "tls", "round-trip"} {
		if cmd.Flags().Changed(flag) {
			return cli.Usagef(cmd, "--%s cannot be combined with --connect: the cluster runs already", flag)
		}
	}
	o.load.Endpoint = cmp.Or(o.load.Endpoint, bench.DefaultEndpoint)
	return cli.CheckAddresses(cmd, o.connect)
}
