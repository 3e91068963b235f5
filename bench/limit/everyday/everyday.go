package everyday

import (
	"context"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/ratio"
)

const (
	// Word is the first word of the name of each load.
	Word = "everyday"
	// Size is the size of all bodies, in bytes.
	Size = bench.EverydaySize
)

// Units are the units of the figures.
var Units = []string{ratio.MsgsPerSecond, ratio.P50, ratio.P99, ratio.CPU, ratio.ClientsCPU}

// Shape is one everyday load.
type Shape struct {
	Name                        string // the scenario of its rows
	Queues, Publishers, Workers int
	Rate                        int // of all publishers; 0: as fast as messages are confirmed
	Prefetch                    int
}

// Shapes are all loads, in the order of the table.
var Shapes = []Shape{
	{Word + "/16x16", 1, 16, 16, 0, bench.EverydayPrefetch},
	{Word + "/256x64", 1, 256, 64, 0, bench.EverydayPrefetch},
	{Word + "/256x64_at_2000", 1, 256, 64, 2000, bench.EverydayPrefetch},
	{Word + "/100_queues", 100, 100, 100, 0, bench.EverydayPrefetch},
	{Word + "/100_queues_at_2000", 100, 100, 100, 2000, bench.EverydayPrefetch},
	{Word + "/prefetch_1", 1, 4, 16, 0, 1},
}

// Load returns the load of a run. It warms up for at least half of its duration, because
// hundreds of connections take a while to settle.
func (s Shape) Load(size int, warm, duration time.Duration) bench.Load {
	return bench.Load{
		Scenario: Word, Size: size, Queues: s.Queues, Publishers: s.Publishers, Workers: s.Workers,
		Rate: s.Rate, Prefetch: s.Prefetch, Warmup: max(warm, duration/2), Duration: duration,
	}
}

// Run puts a load on another system than perdure. servers has the process ids of its servers.
func Run(ctx context.Context, l bench.Load, b bench.Broker, servers []int) (ratio.Figures, error) {
	l.Broker, l.Usage = b, func() (bench.Usage, error) { return bench.ProcessUsage(servers...) }
	return Figures(bench.Run(ctx, l))
}

// Figures converts the result of a run. Its times end in the handler.
func Figures(f *bench.Figures, err error) (ratio.Figures, error) {
	if err != nil {
		return nil, err
	}
	figures := ratio.Figures{
		ratio.MsgsPerSecond: f.MsgsPerSec, ratio.P50: float64(f.ReceiveP50), ratio.P99: float64(f.ReceiveP99),
		ratio.CPU: f.ServersCPU, ratio.ClientsCPU: f.ClientsCPU,
	}
	if f.ReceiveTimes != nil {
		figures[ratio.P999], figures[ratio.Longest] = float64(f.ReceiveTimes.ValueAtQuantile(99.9)), float64(f.ReceiveMax)
	}
	figures.SetCurve(f.ReceivePercentiles)
	return figures, nil
}
