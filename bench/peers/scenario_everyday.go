package main

import "github.com/perdure/perdure/bench/limit/everyday"

// everydayLoads have many publishers and workers, each with a connection. A publisher waits
// for each message, and a worker handles and acknowledges each. The time of a message begins
// with its publish call, and ends in the handler.
func everydayLoads() []scenario {
	var all []scenario
	for _, shape := range everyday.Shapes {
		all = append(all, scenario{
			name: shape.Name, units: everyday.Units, size: everyday.Size,
			peers: map[string][]string{natsName: {async, synced}, rabbitName: {synced}},
			set:   func(l *load, _ bool) { l.everyday = &shape },
		})
	}
	return all
}
