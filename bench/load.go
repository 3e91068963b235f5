package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/bench/internal/delay"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// Limits and defaults of a Load.
const (
	maxPublishers = 1024
	MaxSize       = message.MaxMessageSize - 1<<10 // of a body; the rest of the message needs some room

	DefaultWarmup   = 2 * time.Second
	DefaultDuration = 5 * time.Second
	DefaultCount    = 1_000_000 // of publish on the command line
	DefaultRate     = 20_000
	DefaultKeys     = 100_000 // of map
	DefaultWindow   = 8       // batches; the loads of other systems have the same

	DefaultBackupRate = 100_000 // of backup
	DefaultSteadyRate = 50_000  // of rejoin and resize
	defaultBound      = 100_000 // messages of a stream that are published but not consumed

	// stampSize is how many bytes of a body the time of publishing takes.
	stampSize = 8
	// defaultBacklogBytes bounds the default backlog.
	defaultBacklogBytes = 256 << 20
	maxBacklog          = 1 << 30
)

// Load describes a run. Zero values become the defaults that the comments name. A
// scenario ignores fields that it does not need. The scenario everyday has defaults of its
// own: see EverydayClients. So has http: see HTTPClients.
type Load struct {
	Scenario string // one of Scenarios
	Endpoint string // "bench", or "shared" where Workers share a durable
	Protocol string // of the clients in the scenario http; ProtocolHTTP
	By       string // what the durables of the scenario match compare; ByValue

	Size       int // bytes of a body; at least 8 if the scenario times receiving
	Publishers int // each with a client of its own; 1
	Window     int // unconfirmed batches of a publisher; default: the client's
	Batch      int // bytes at which a batch is sent; default: the client's
	Together   int // messages published by one atomic call, which waits for their confirmation; 0: single messages
	Sync       bool
	Rate       int // messages a second of an open loop, or the maximum in backup; 20,000 unless the scenario has another default; everyday has no limit

	Workers  int // subscribers that share a durable; 0: one subscriber of a standard durable
	Durables int // durables that consume; 1
	Prefetch int // unacknowledged messages that a subscriber holds; default: the durable's limit
	Matchers int // durables with matchers; each wants one value of a field, or the subjects of one pattern
	Clusters int // each with a publisher of its own, or in everyday with a part of the queues; 1
	Keys     int // of the map, in the scenario map; 100,000
	Queues   int // stores among which everyday divides its publishers and workers; at least one for each cluster

	OneClient bool // in everyday, the publishers of a queue are callers of one client
	Age       int  // bytes that pass through the first queue before everyday begins, so that the servers reuse their files

	Warmup, Duration time.Duration // 2 s and 5 s; a negative Warmup is none
	Count            int           // instead of Duration: number of messages, besides a twentieth for the warm-up
	Backlog          int           // messages to drain, or the limit of unconsumed messages in a stream; 100,000 there

	Kills int  // of leaders, in failover; 3
	Fast  bool // the realm has the profile with short election timeouts

	TLS       bool          // the servers and Connect use it
	RoundTrip time.Duration // the servers were started with it

	KillLeader bool // in rejoin, when half of the backlog is copied

	// Connect makes a client; Run closes it.
	Connect func(ctx context.Context, name string) (*client.Client, error)
	// Broker takes the load of everyday instead of Perdure, and Connect is not used. It may
	// be nil.
	Broker Broker
	// Usage returns the resources that the servers have used so far. An error ends the
	// run. It may be nil.
	Usage func() (Usage, error)
	// Servers are the servers to kill and restart. Only some scenarios need them: see
	// NeedsServers.
	Servers *Servers
	// Progress is called about once a second. It may be nil.
	Progress func(Progress)
}

// PhaseMeasure is the phase of a Progress that lasts for the Duration or Count of a load.
const PhaseMeasure = "measure"

// Progress describes how far a run is.
type Progress struct {
	Phase      string
	Elapsed    time.Duration // of the phase
	Messages   int64         // of the phase
	MsgsPerSec float64       // since the last Progress
}

// A scenario is one kind of load.
type scenario struct {
	about string
	times bool // bodies carry the time, so that receiving is timed
	takes bool // consumes what it publishes
	own   bool // needs Servers
	run   func(*run) (*Figures, error)
}

// Scenarios returns the names that Run knows, sorted.
func Scenarios() []string { return slices.Sorted(maps.Keys(scenarios())) }

// About describes a scenario in one line.
func About(name string) string { return scenarios()[name].about }

// NeedsServers reports whether a scenario needs Load.Servers, because it kills
// servers, measures their resources, or needs a realm of its own.
func NeedsServers(name string) bool { return scenarios()[name].own }

// Endpoints returns the names of the endpoints to which the load publishes.
func (l Load) Endpoints() []string {
	l = l.withDefaults()
	n := 1
	switch l.Scenario {
	case "clusters":
		n = l.Clusters
	case "everyday":
		n = l.Queues
	}
	var names []string
	for i := range n {
		names = append(names, numbered(l.Endpoint, i))
	}
	return names
}

// Consumes returns the names of the durables that the load consumes; "" is the
// endpoint's default. No one else may use these durables.
func (l Load) Consumes() []string {
	if !scenarios()[l.Scenario].takes {
		return nil
	}
	names := []string{""}
	if l.Workers == 0 {
		for i := range max(1, l.Durables) - 1 {
			names = append(names, numbered(standardDurable, i+1))
		}
	}
	return names
}

// Run connects, puts the load on the servers, and returns the figures. It ends
// early with an error if ctx ends, if a message is refused, or if a received
// message differs from the published one.
func Run(ctx context.Context, l Load) (*Figures, error) {
	if err := l.Validate(); err != nil {
		return nil, err
	}
	if NeedsServers(l.Scenario) && l.Servers == nil {
		return nil, fmt.Errorf("bench: %s: it needs servers of its own; give it Servers", l.Scenario)
	}
	l = l.withDefaults()
	r := newRun(ctx, l)
	defer r.close()
	f, err := scenarios()[l.Scenario].run(r)
	if cause := context.Cause(r.ctx); cause != nil {
		return nil, fmt.Errorf("bench: %s: %w", l.Scenario, cause)
	}
	if err != nil {
		return nil, fmt.Errorf("bench: %s: %w", l.Scenario, err)
	}
	return f, nil
}

// Validate returns an error with one line for each value that is out of range. Each
// line begins with the name of the value.
func (l Load) Validate() error {
	s, known := scenarios()[l.Scenario]
	if !known {
		return fmt.Errorf("there is no scenario %q; there are: %s", l.Scenario, strings.Join(Scenarios(), ", "))
	}
	l = l.withDefaults()
	var errs []error
	check := func(name string, value, low, high int) {
		if value < low || value > high {
			errs = append(errs, fmt.Errorf("%s %d: it must be %d to %d", name, value, low, high))
		}
	}
	if s.times {
		check("size", l.Size, stampSize, MaxSize)
	} else {
		check("size", l.Size, 0, MaxSize)
	}
	check("count", l.Count, 0, 1<<40)
	check("publishers", l.Publishers, 1, maxPublishers)
	check("window", l.Window, 1, client.MaxWindowBatches)
	check("batch", l.Batch, 1, message.MaxBatchSize)
	check("together", l.Together, 0, message.MaxBatchMessages)
	if l.Rate != 0 { // everyday needs none
		check("rate", l.Rate, 1, 10_000_000)
	}
	check("workers", l.Workers, 0, 1024)
	check("durables", l.Durables, 1, 1024)
	check("matchers", l.Matchers, 0, 10_000)
	check("clusters", l.Clusters, 1, 1024)
	check("queues", l.Queues, 1, 1024)
	check("keys", l.Keys, 0, 1_000_000)
	check("prefetch", l.Prefetch, 0, 1<<20)
	check("kills", l.Kills, 1, 1000)
	check("backlog", l.Backlog, 0, maxBacklog)
	if l.Workers > 1 && l.Durables > 1 {
		errs = append(errs, fmt.Errorf("workers %d: workers share one durable, and there are %d", l.Workers, l.Durables))
	}
	if l.Scenario == "everyday" && l.Queues > 1 && l.Queues > min(l.Publishers, l.Workers) {
		errs = append(errs, fmt.Errorf("queues %d: each needs a publisher and a worker, and there are %d and %d", l.Queues, l.Publishers, l.Workers))
	}
	if l.Keys > 0 && l.Together > l.Keys {
		errs = append(errs, fmt.Errorf("together %d: the map has only %d keys", l.Together, l.Keys))
	}
	if l.Scenario == "http" {
		check("together", l.Together, 0, maxReceive)
		check("prefetch", l.Prefetch, 1, maxReceive)
		if !slices.Contains([]string{ProtocolGRPC, ProtocolHTTP, ProtocolHTTPKeys}, l.Protocol) {
			errs = append(errs, fmt.Errorf("protocol %q: it must be %s, %s or %s", l.Protocol, ProtocolGRPC, ProtocolHTTP, ProtocolHTTPKeys))
		}
	}
	if !slices.Contains([]string{"", ByValue, BySubject}, l.By) {
		errs = append(errs, fmt.Errorf("by %q: it must be %s or %s", l.By, ByValue, BySubject))
	}
	if l.Broker != nil && l.Scenario != "everyday" {
		errs = append(errs, fmt.Errorf("broker: only everyday runs on other systems, and %s does not", l.Scenario))
	}
	if l.RoundTrip < 0 || l.RoundTrip > delay.Longest {
		errs = append(errs, fmt.Errorf("round-trip %v: it must be 0 to %v", l.RoundTrip, delay.Longest))
	}
	if l.Together > 0 && l.Sync {
		errs = append(errs, fmt.Errorf("together %d: with sync there is one message at a time; give one of them", l.Together))
	}
	if l.Together > 0 && l.Together*(l.Size+64) > message.MaxBatchSize && l.Together > 1 {
		errs = append(errs, fmt.Errorf("together %d: so many messages of %d bytes are more than a batch may have; the limit is %d bytes",
			l.Together, l.Size, message.MaxBatchSize))
	}
	for name, d := range map[string]time.Duration{"duration": l.Duration, "warmup": l.Warmup} {
		if d < 0 || d > 24*time.Hour {
			errs = append(errs, fmt.Errorf("%s %v: it must be 0 to 24 hours", name, d))
		}
	}
	return errors.Join(errs...)
}

func (l Load) withDefaults() Load {
	set := func(value *int, unless int) { *value = cmp.Or(*value, unless) }
	switch l.Scenario {
	case "everyday":
		l.Sync, l.Queues = true, max(l.Queues, l.Clusters)
		set(&l.Publishers, EverydayClients)
		set(&l.Workers, EverydayClients)
		set(&l.Prefetch, EverydayPrefetch)
		set(&l.Backlog, everydayBound)
	case "http":
		l.Sync, l.Protocol = l.Together == 0, cmp.Or(l.Protocol, ProtocolHTTP)
		set(&l.Publishers, HTTPClients)
		set(&l.Workers, HTTPClients)
		set(&l.Prefetch, HTTPPrefetch)
		set(&l.Backlog, max(everydayBound, boundBatches*l.Together))
	case "backup":
		set(&l.Rate, DefaultBackupRate)
	case "rejoin", "resize":
		set(&l.Rate, DefaultSteadyRate)
	default:
		set(&l.Rate, DefaultRate)
	}
	set(&l.Publishers, 1)
	set(&l.Window, DefaultWindow)
	set(&l.Batch, client.DefaultBatchTarget)
	set(&l.Queues, 1)
	set(&l.Durables, 1)
	set(&l.Clusters, 1)
	set(&l.Kills, 3)
	if l.Scenario == "map" {
		set(&l.Workers, mapCallers)
		set(&l.Keys, DefaultKeys)
		l.Endpoint = cmp.Or(l.Endpoint, mapEndpoint)
	}
	if l.Endpoint == "" {
		l.Endpoint = DefaultEndpoint
		if l.Workers > 0 {
			l.Endpoint = sharedEndpoint
		}
	}
	l.Duration, l.Warmup = cmp.Or(l.Duration, DefaultDuration), max(0, cmp.Or(l.Warmup, DefaultWarmup))
	return l
}

// Realm returns the realm that the load needs.
func (l Load) Realm(durability string, servers int) Realm {
	r := Realm{Durability: durability, Servers: servers, Clusters: l.Clusters, Durables: l.Durables, Fast: l.Fast}
	switch l.Scenario {
	case "everyday":
		r.Queues = max(l.Queues, l.Clusters)
	case "match":
		r.Matchers, r.Subjects = max(1, l.Matchers), l.By == BySubject
	case "rare":
		r.Matchers, r.Subjects = max(1, l.Matchers), true
	case "map":
		r.Map = true
	case "resize":
		r.On = serverNames(max(1, servers-spares))
	}
	return r
}

// backlog returns the default size of the backlog in messages: a million, or as
// many as fit into 256 MiB.
func (l *Load) backlog() int {
	if l.Backlog > 0 {
		return l.Backlog
	}
	return max(100, min(1_000_000, defaultBacklogBytes/max(1, l.Size)))
}
