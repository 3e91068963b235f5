package main

import (
	"context"
	"fmt"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// perdure runs loads on perdure, with new servers for each run.
type perdure struct{ binary *ours.Binary }

func (perdure) name() string { return perdureName }

func (perdure) close() {} // runs leave nothing behind

// paths returns the windows to try: 8 batches of 64 KiB or of 256 KiB. There is only
// one if the window does not limit the load.
func (p perdure) paths(l load) []ratio.Path {
	if l.amqp {
		return door(p).paths(l)
	}
	if l.everyday != nil {
		return []ratio.Path{{Name: "Consume", Run: func(ctx context.Context) (ratio.Figures, error) {
			return everyday.Figures(p.binary.Run(ctx, l.Load, l.everydayLoad()))
		}}}
	}
	batches := []int{64 << 10, 256 << 10}
	if l.oneByOne || l.rate > 0 || l.drains() || l.keys > 0 {
		batches = batches[:1]
	}
	var paths []ratio.Path
	for _, batch := range batches {
		paths = append(paths, ratio.Path{
			Name: fmt.Sprintf("%d KiB x 8", batch>>10),
			Run:  func(ctx context.Context) (ratio.Figures, error) { return p.run(ctx, l, batch) },
		})
	}
	return paths
}

func (p perdure) run(ctx context.Context, l load, batch int) (ratio.Figures, error) {
	b := bench.Load{
		Scenario: "publish", Size: l.Size, Publishers: l.publishers, Window: 8, Batch: batch, Sync: l.oneByOne,
		Rate: l.rate, Workers: l.workers, Backlog: l.backlog, Warmup: l.warm, Duration: l.time,
	}
	switch {
	case l.keys > 0:
		b.Scenario, b.Workers, b.Together, b.Keys = "map", mapCallers, l.together, l.keys
	case l.subjects > 0:
		b.Scenario, b.Matchers = "rare", l.subjects
	case l.drains():
		b.Scenario = "drain"
	case l.rate > 0:
		b.Scenario = "latency"
	case l.consumed:
		b.Scenario = "stream"
	}
	f, err := p.binary.Run(ctx, l.Load, b)
	if err != nil {
		return nil, err
	}
	figures := ratio.Figures{
		ratio.MsgsPerSecond: f.MsgsPerSec, ratio.MBPerSecond: f.MBPerSec,
		ratio.CPU: f.ServersCPU, ratio.Written: f.WrittenPerByte,
	}
	switch {
	case l.oneByOne:
		figures[ratio.P50], figures[ratio.P99] = float64(f.P50), float64(f.P99)
		figures.SetCurve(f.Percentiles)
	case l.rate > 0:
		figures[ratio.P50], figures[ratio.P99] = float64(f.ReceiveP50), float64(f.ReceiveP99)
		figures.SetCurve(f.ReceivePercentiles)
	}
	return figures, nil
}
