package main

import (
	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

const (
	// zonesApart is the round trip between the zones of one region, in microseconds.
	zonesApart = 2000
	// agedTimes is how many times as long as other runs one on an aged store lasts.
	agedTimes = 30
	// agePerSecond is how many bytes age a store for each second of its run.
	agePerSecond = 8 << 20
)

// productionLoads are everyday loads on servers in three zones, with TLS for clients and between the servers.
func productionLoads() []scenario {
	of := func(name string, workers, rate int, more func(*load)) scenario {
		shape := &everyday.Shape{Queues: 1, Publishers: 16, Workers: workers, Rate: rate, Prefetch: bench.EverydayPrefetch}
		return scenario{
			name: "production/" + name, size: everyday.Size, peers: map[string][]string{natsName: {synced}},
			units: []string{ratio.MsgsPerSecond, ratio.P50, ratio.P99, ratio.P999, ratio.Longest, ratio.CPU},
			set: func(l *load, _ bool) {
				l.everyday, l.tls, l.RoundTrip = shape, true, zonesApart
				more(l)
			},
		}
	}
	return []scenario{
		of("zones", 16, 0, func(*load) {}),
		of("one_client", 4, 0, func(l *load) { l.oneClient = true }),
		of("aged", 4, 500, func(l *load) {
			l.time *= agedTimes
			l.age = int(l.time.Seconds() * agePerSecond)
		}),
	}
}
