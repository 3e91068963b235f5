package main

import (
	"strings"

	"github.com/perdure/perdure/bench/limit/everyday"
)

// amqpLoads are two everyday loads and a lone publisher, with the same AMQP client on both sides.
func amqpLoads() []scenario {
	lone := publishSync()
	lone.name, lone.size = "lone", everyday.Size
	all := append(everydayLoads()[:2], lone)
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
