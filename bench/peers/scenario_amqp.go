package main

import (
	"strings"

	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// amqpLoads are two everyday loads and the patterns, with the same AMQP client on both sides.
func amqpLoads() []scenario {
	all := everydayLoads()[:2]
	add := func(name string, size int, p pattern) {
		all = append(all, scenario{
			name: name, size: size, units: []string{ratio.MsgsPerSecond, ratio.P50, ratio.P99, ratio.CPU},
			set: func(l *load, _ bool) { l.pattern = p },
		})
	}
	add("lone", everyday.Size, lone)
	add("tx", everyday.Size, transactions)
	add("get", everyday.Size, gets)
	add("connection", everyday.Size, connections)
	add("declare", everyday.Size, declarations)
	add("rpc-direct", everyday.Size, calls(1, directCaller))
	add("rpc-temp", everyday.Size, calls(1, temporaryCaller))
	add("rpc-temp9", everyday.Size, calls(9, temporaryCaller))
	add("64KiB", 64<<10, confirmed(32, 32, 128))
	add("1MiB", 1<<20, confirmed(4, 4, 8))
	for i, s := range all {
		all[i].name = "amqp/" + strings.TrimPrefix(s.name, everyday.Word+"/")
		all[i].peers = map[string][]string{rabbitName: {synced}}
		all[i].set = func(l *load, quick bool) {
			s.set(l, quick)
			l.amqp = true
		}
	}
	return all
}
