package main

import (
	"context"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// perdure runs loads on perdure's own servers.
type perdure struct{ binary *ours.Binary }

// run does the same as runPipeline, on three servers of perdure.
func (p perdure) run(ctx context.Context, l load) (ratio.Figures, error) {
	if l.everyday != nil {
		return everyday.Figures(p.binary.Run(ctx, l.Load, l.everydayLoad()))
	}
	f, err := p.binary.Run(ctx, l.Load, bench.Load{
		Scenario: publish, Size: l.Size, Publishers: l.publishers, Window: l.window, Batch: l.batch,
		Sync: l.oneByOne(), Warmup: l.warm, Duration: l.time,
	})
	if err != nil {
		return nil, err
	}
	return ratio.Figures{
		ratio.MsgsPerSecond: f.MsgsPerSec, ratio.MBPerSecond: f.MBPerSec, ratio.P50: float64(f.P50), ratio.P99: float64(f.P99),
	}, nil
}
