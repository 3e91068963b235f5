package main

import (
	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/ratio"
)

const (
	// mapCallers is how many goroutines use a table at once. Each waits for its call.
	mapCallers = 64
	// mapTogether is how many values map_put puts in one transaction.
	mapTogether = 100
)

// mapGet reads random keys of a table. Both sides read what is confirmed, and not what one server
// believes.
func mapGet() scenario {
	return scenario{
		name: "map_get", units: []string{ratio.MsgsPerSecond, ratio.CPU},
		peers: map[string][]string{etcdName: {synced}}, most: 1024, // etcd refuses larger transactions
		set: func(l *load, _ bool) { l.publishers, l.keys = 1, bench.DefaultKeys },
	}
}

// mapPut writes random keys of a table, 100 in each transaction.
func mapPut() scenario {
	return scenario{
		name: "map_put100", units: []string{ratio.MsgsPerSecond, ratio.CPU},
		peers: map[string][]string{etcdName: {synced}}, most: 1024, // etcd refuses larger transactions
		set: func(l *load, _ bool) { l.publishers, l.keys, l.together = 1, bench.DefaultKeys, mapTogether },
	}
}
