package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/program"
	"github.com/perdure/perdure/bench/limit/ratio"
)

func main() {
	if served, err := serve(os.Args[1:]); served {
		if err != nil {
			fmt.Fprintln(os.Stderr, "peers: server:", err)
			os.Exit(1)
		}
		return
	}
	program.Main("peers", run)
}

// serve runs the program as a server, if the arguments say so.
func serve(args []string) (served bool, err error) {
	if len(args) == 0 {
		return false, nil
	}
	switch args[0] {
	case natsWord:
		return true, serveNATS(args[1:])
	case etcdWord:
		return true, serveEtcd(args[1:])
	}
	return false, nil
}

const longTimes = 5

// options are the values of the flags.
type options struct {
	program.Options
	trial  time.Duration    // of a run that tries a path
	trials int              // of each path
	longer *ratio.Selection // loads that run longTimes as long, or nil
	rabbit string           // the program that starts a node of RabbitMQ
}

func parse(args []string, progress io.Writer) (options, error) {
	table := program.Table{
		Name: "peers", About: "Our figures beside those of NATS JetStream, etcd and RabbitMQ.",
		Only:  "nats/everyday, amqp, 16x16/sync, nats/publish/128/async or drain,drain_shared4",
		Quick: "three pairs of 2 s instead of five of 5 s, a warm-up of a fourth, and smaller backlogs",
		Known: slices.Concat(peerNames, durabilities),
	}
	for _, s := range scenarios() {
		table.Known = append(table.Known, s.name)
	}
	for _, s := range append([]int{everyday.Size}, sizes...) {
		table.Known = append(table.Known, strconv.Itoa(s))
	}
	o := options{trials: 2}
	var err error
	var longer string
	o.Options, err = table.Parse(args, progress, func(f *flag.FlagSet) {
		f.StringVar(&o.rabbit, rabbitName, rabbitProgram, "the script of RabbitMQ that starts a node; without it the peer is skipped")
		f.StringVar(&longer, "longer", "", "loads that run five times as long, written as for --only")
	})
	if err == nil && longer != "" {
		o.longer = new(ratio.Selection)
		*o.longer, err = ratio.ParseSelection(longer, table.Known)
	}
	if o.Quick {
		o.trials, o.Warm = 1, o.Time/4
	}
	o.trial = o.Time * 3 / 5
	return o, err
}
