package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster/clustertest"
)

// Faults selects how many faults a run has.
type Faults string

const (
	NoFaults      Faults = "none"
	DefaultFaults Faults = "default" // a subset drawn from the seed
	AllFaults     Faults = "all"     // everything at once
)

// Options are the options of a run.
type Options struct {
	Seed     uint64
	Steps    int
	Faults   Faults
	Mutant   Mutant
	Workload Workload
	Verbose  bool // the events of the workload Kinds include each command
}

// Replay returns the command that repeats the run.
func (o Options) Replay() string {
	s := fmt.Sprintf("go test ./integration/sim -run 'TestSim$' -seed %d -seeds 1 -steps %d -faults %s", o.Seed, o.Steps, o.Faults)
	if o.Workload != "" {
		s += " -workload " + string(o.Workload)
	}
	if o.Mutant != NoMutant {
		s += " -mutant " + string(o.Mutant)
	}
	return s
}

// setup is the configuration of a run, derived from the options and the seed. Times are
// in nanoseconds. Chances are for one step or one message.
type setup struct {
	mode     clustertest.Mode
	replicas int
	pace     int64 // mean time of a step

	tick             time.Duration
	delay, jitter    int64 // of the network
	disk, diskJitter int64
	wake             int64 // until a loop reads its inbox

	lose, repeat, late float64 // chances of a message

	crash, power, stop     float64 // chances of one node, in each step
	crashAll, doom         float64 // doom: a crash at a bad moment
	partition, oneWay      float64
	isolate                float64 // of the leader, or of one node for long
	oneFlow                float64 // a node's dialled connections are blocked, or those that others have dialled to it
	lapse                  float64 // the leader dies between the end of a lease and its record; a third of that: a taker forgets a lease
	slowDisk, stallDisk    float64
	freeze                 float64 // a process that does not run for a while
	clock, frozenClock     float64
	skew                   int64 // maximum offset of clocks
	transfer, checkpoint   float64
	peerDown               float64 // a connection breaks, but no process has ended
	hour                   float64 // an hour passes at once
	keepLittle             bool    // keep little of the log, so that snapshots are needed
	snapshotBreaks         float64
	cutStream, silentDeath float64 // of clients
	takeOver               float64 // of standard durables
	corrupt, gap, again    float64 // of batches
	deploy, create, remove float64 // of durables
	poison, sprinkle       float64 // invalid commands; batches without a session
	closeSession           float64
	dropStore              bool // delete a store half-way
	limit                  bool
	publish                float64 // chance that a publisher acts in a step
	publishers             int
	credit, creditBytes    uint64
	think                  int64   // how long a subscriber takes to handle a message
	lazy                   float64 // a subscriber begins late
	slowClient             float64 // a stream reads late
	large                  float64 // of a message
	nack, delayNack, sync  float64
	forget                 float64 // a subscriber never settles a message
	lull                   float64 // no client acts for a while
	suspend                float64 // an operator suspends the cluster for a while
	backup                 float64 // an operator makes a backup of a node
	adopt                  float64 // a definition lists a durable that a subscriber created
	wipe                   float64 // a node loses its disk
	resize                 float64 // the group gets more, fewer or other nodes
	readOnly               bool    // stores become read-only for a while
	amnesia                float64 // most nodes lose their data at the same time
	read                   float64 // a reader asks a node whether it has everything
	readers                int     // read replicas
	ttl                    int64   // messages of a durable expire, and another has a limit; not with adopt and amnesia
}

const (
	ms     = int64(time.Millisecond)
	second = int64(time.Second)
)

func drawSetup(o Options) setup {
	rng := rand.New(rand.NewPCG(o.Seed, 0x5e70))
	s := setup{
		mode: clustertest.Sync, replicas: 3, tick: 10 * time.Millisecond, pace: 2*ms + rng.Int64N(4*ms),
		delay: ms / 5, jitter: ms, disk: ms / 5, diskJitter: ms, publish: 0.15 + 0.3*rng.Float64(), publishers: 1 + rng.IntN(4),
		credit: 1 + rng.Uint64N(20), creditBytes: 64 << 10, think: 1 + rng.Int64N(20*ms),
		sync: 0.1, large: 0.001, read: 0.02,
	}
	switch p := rng.Float64(); {
	case p < 0.25:
		s.mode = clustertest.Async
	case p < 0.40:
		s.mode = clustertest.Memory
	}
	switch p := rng.Float64(); {
	case p < 0.06:
		s.replicas = 1
	case p < 0.16:
		s.replicas = 5
	}
	if rng.IntN(2) == 0 {
		s.wake = ms
	}
	if rng.IntN(2) == 0 {
		s.credit = 20 + rng.Uint64N(300)
	}
	if o.Faults == NoFaults {
		return s
	}
	some := func(p float64) float64 {
		if o.Faults == AllFaults || rng.IntN(2) == 0 {
			return p * (0.2 + 2*rng.Float64())
		}
		return 0
	}
	s.jitter = ms/2 + rng.Int64N(6*ms)
	s.lose, s.repeat, s.late = some(0.02), some(0.02), some(0.02)
	s.crash, s.power, s.stop, s.crashAll = some(0.004), some(0.004), some(0.002), some(0.001)
	s.doom = some(0.02)
	s.partition, s.oneWay, s.isolate = some(0.003), some(0.003), some(0.003)
	s.slowDisk, s.stallDisk, s.freeze = some(0.003), some(0.003), some(0.003)
	s.clock, s.frozenClock, s.skew = some(0.003), some(0.001), int64(some(float64(10*second)))
	s.transfer, s.checkpoint, s.peerDown = some(0.004), some(0.02), some(0.004)
	s.hour = some(0.0002)
	s.keepLittle = some(1) > 0
	s.snapshotBreaks = some(0.15)
	s.cutStream, s.silentDeath, s.takeOver = some(0.01), some(0.005), some(0.004)
	s.corrupt, s.gap, s.again = some(0.02), some(0.01), some(0.02)
	s.deploy, s.create, s.remove = some(0.002), some(0.003), some(0.02)
	s.poison, s.sprinkle, s.closeSession = some(0.003), some(0.02), some(0.003)
	s.dropStore = some(1) > 0
	s.limit = rng.IntN(3) == 0
	if rng.IntN(3) == 0 {
		s.creditBytes = 100 + rng.Uint64N(5000)
	}
	s.lazy, s.slowClient, s.large = some(0.3), some(0.3), some(0.003)
	s.nack, s.delayNack, s.forget = some(0.05), some(0.02), some(0.02)
	s.lull = some(0.001)
	s.oneFlow = some(0.003)
	s.suspend = some(0.001)
	s.backup = some(0.03)
	s.adopt = some(0.02)
	s.wipe = some(0.001)
	s.resize = some(0.002)
	s.amnesia = some(0.0004)
	s.readers = max(0, rng.IntN(5)-2)
	s.readOnly = some(1) > 0
	if s.adopt == 0 && s.amnesia == 0 && rng.IntN(2) == 0 {
		s.ttl = second/5 + rng.Int64N(2*second)
	}
	s.lapse = 0.3 + 0.5*rng.Float64() // few seeds have takers beside holders
	return s
}

// String lists the values that are not zero.
func (s setup) String() string {
	return strings.ReplaceAll(fmt.Sprintf("%+v", struct {
		Mode     clustertest.Mode
		Replicas int
		setupRest
	}{s.mode, s.replicas, setupRest(s)}), "\n", " ")
}

type setupRest setup
