package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// load describes the load of one run, for both sides of a comparison.
type load struct {
	ratio.Load
	everyday   *everyday.Shape // if it is set, only warm and time apply besides
	oneClient  bool            // with everyday; see bench.Load
	age        int             // likewise
	tls        bool            // likewise; only Perdure and NATS have it
	amqp       bool            // Perdure gets it through its AMQP door, and the clients of both sides are spread over the servers
	pattern    pattern         // what these clients do, unless everyday is set
	publishers int             // each with a connection
	oneByOne   bool            // a publisher waits for each message
	rate       int             // messages a second of an open loop; 0: as fast as they are confirmed
	consumed   bool            // the messages are received and acknowledged while they are published
	backlog    int             // number of messages to drain; if consumed: limit of unconsumed messages
	subjects   int             // that take turns in the backlog; the consumer has a wildcard filter for one. 0: no filter
	keys       int             // of a table that is read, or written if together is set; 0: no table
	together   int             // values that one transaction puts
	workers    int             // consumers that share a durable; 0: one consumer of a durable of its own
	warm, time time.Duration   // before the measurement, and of the measurement
}

// drains reports whether the load consumes a backlog.
func (l load) drains() bool { return l.backlog > 0 && !l.consumed }

// share returns how many messages of the backlog publisher i sends.
func (l load) share(i int) int { return (l.backlog + l.publishers - 1 - i) / l.publishers }

// drained returns how many messages of the backlog the consumers get. Each publisher begins with the subject that they want.
func (l load) drained() (n int) {
	subjects := max(1, l.subjects)
	for i := range l.publishers {
		n += (l.share(i) + subjects - 1) / subjects
	}
	return n
}

// longestWarmup suffices for hundreds of connections.
const longestWarmup = 3 * time.Second

func (l load) everydayLoad() bench.Load {
	b := l.everyday.Load(l.Size, l.warm, l.time)
	b.OneClient, b.Age, b.TLS, b.Warmup = l.oneClient, l.age, l.tls, max(l.warm, min(b.Warmup, longestWarmup))
	return b
}

// A system runs loads on three servers. One goroutine uses it.
type system interface {
	name() string
	// paths returns the ways to put the load on the system. Each run returns figures
	// for all units of the load's scenario.
	paths(l load) []ratio.Path
	// close stops what the paths have started.
	close()
}

// scenario is a kind of load.
type scenario struct {
	name  string
	units []string
	peers map[string][]string // by peer: the durabilities that it can be compared in
	size  int                 // the only size; 0: all of sizes
	most  int                 // the greatest size; 0: any
	// set fills in the load for a size. quick runs have less time.
	set func(l *load, quick bool)
}

// Words that several scenarios use.
const (
	memory, async, synced = "memory", "async", "sync"

	perdureName, natsName, etcdName, rabbitName = "perdure", "nats", "etcd", "rabbitmq"
)

var (
	sizes        = []int{128, 1024, 16384}
	durabilities = []string{async, synced, memory}
	peerNames    = []string{natsName, etcdName, rabbitName}

	rates = []string{ratio.MsgsPerSecond, ratio.MBPerSecond, ratio.CPU}
)

// scenarios returns all scenarios, in the order of the table.
func scenarios() []scenario {
	others := []scenario{publish(), publishSync(), stream(), latency(), drain(), drainShared(), drainWildcard(), mapGet(), mapPut()}
	return slices.Concat(everydayLoads(), others, productionLoads(), amqpLoads())
}

// sizes returns the sizes of the scenario's loads.
func (s scenario) sizes() []int {
	if s.size > 0 {
		return []int{s.size}
	}
	return slices.DeleteFunc(slices.Clone(sizes), func(size int) bool { return s.most > 0 && size > s.most })
}

// wait waits for d and returns nil, or returns the reason why ctx ended.
func wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// only keeps the units of a scenario, and the additional values of its rows. It returns
// an error if one is missing.
func (s scenario) only(f ratio.Figures) (ratio.Figures, error) {
	kept := ratio.Figures{}
	for _, unit := range s.units {
		v, ok := f[unit]
		if !ok {
			return nil, fmt.Errorf("%s was not measured", unit)
		}
		kept[unit] = v
	}
	if v, ok := f[ratio.Written]; ok {
		kept[ratio.Written] = v
	}
	kept.SetCurve(f.Curve())
	return kept, nil
}
