package main

import (
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// The scenarios besides the everyday loads: publishers with full windows, and one that
// waits for each message.
const (
	publish     = "publish"
	publishSync = "publish_sync"

	durabilitySync = "sync"
)

var (
	scenarios    = []string{publish, publishSync}
	sizes        = []int{128, 1024, 16384, 1 << 20}
	durabilities = []string{"async", durabilitySync}
)

// load describes the load of one run, for both sides.
type load struct {
	ratio.Load
	everyday   *everyday.Shape // if it is set, the next three do not apply
	publishers int             // each with a connection
	batch      int             // approximate bytes of one batch; at least one message
	window     int             // unconfirmed batches of a publisher
	warm, time time.Duration   // before the measurement, and of the measurement
}

func (l load) oneByOne() bool { return l.Scenario == publishSync }

func (l load) everydayLoad() bench.Load { return l.everyday.Load(l.Size, l.warm, l.time) }

// only returns the units that the table shows for this load: rates, or the times of
// single messages.
func (l load) only(runs []ratio.Figures) []ratio.Figures {
	if l.everyday != nil {
		return runs
	}
	units := []string{ratio.MsgsPerSecond, ratio.MBPerSecond}
	if l.oneByOne() {
		units = []string{ratio.P50, ratio.P99}
	}
	var all []ratio.Figures
	for _, f := range runs {
		some := ratio.Figures{}
		for _, unit := range units {
			some[unit] = f[unit]
		}
		all = append(all, some)
	}
	return all
}

// loads returns the loads of one durability, in the order of the table.
func (o options) loads(durability string) []load {
	var all []load
	for _, shape := range everyday.Shapes {
		l := load{Load: o.Load(shape.Name, everyday.Size, durability), everyday: &shape, warm: o.Warm, time: o.Time}
		if o.Only.Wants(l.Load, peerName) {
			all = append(all, l)
		}
	}
	for _, scenario := range scenarios {
		for _, size := range sizes {
			l := load{
				Load:       o.Load(scenario, size, durability),
				publishers: o.publishers, batch: o.batch, window: o.window, warm: o.Warm, time: o.Time,
			}
			if l.oneByOne() {
				l.publishers, l.window = 1, 1
			}
			if o.Only.Wants(l.Load, peerName) {
				all = append(all, l)
			}
		}
	}
	return all
}
