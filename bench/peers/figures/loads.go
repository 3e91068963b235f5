package main

import (
	"fmt"
	"slices"
	"strings"
)

const nats, rabbit = "nats", "rabbitmq"

var peerNames = map[string]string{nats: "NATS JetStream", rabbit: "RabbitMQ"}

// A load is one comparison of peers, and its name for readers.
type load struct {
	peer, scenario string
	size           int // 0 if the scenario has only one
	durability     string
	label          string
}

// A table is one table of docs/reference/benchmarks.md, and one part of the chart.
type table struct {
	marker, title string
	units         []string
	loads         []load
}

// The loads that more than one list has.
var (
	fewSync   = load{nats, "everyday/16x16", 0, "sync", "16 publishers, 16 workers"}
	fewAsync  = load{nats, "everyday/16x16", 0, "async", "16 publishers, 16 workers"}
	manySync  = load{nats, "everyday/256x64", 0, "sync", "256 publishers, 64 workers"}
	paced     = load{nats, "everyday/256x64_at_2000", 0, "async", "256 publishers, 64 workers, 2,000 messages a second"}
	bulkSync  = load{nats, "publish", 1024, "sync", "publish 1 KiB in bulk"}
	bulkBoth  = load{nats, "stream", 1024, "async", "publish and consume 1 KiB in bulk"}
	bulkDrain = load{nats, "drain", 1024, "async", "drain a backlog of 1 KiB messages"}
	aged      = load{nats, "production/aged", 0, "sync", "a minute at 500 messages a second, on an aged store"}
	fewAMQP   = load{rabbit, "amqp/16x16", 0, "sync", "16 publishers, 16 workers"}
	manyAMQP  = load{rabbit, "amqp/256x64", 0, "sync", "256 publishers, 64 workers"}
	temporary = load{rabbit, "amqp/rpc-temp9", 0, "sync", "nine callers, a new queue for each call"}
	declare   = load{rabbit, "amqp/declare", 0, "sync", "declare the queue before each publish"}
)

// tables has all loads. Together they must fit into the time limit of the script run.
var tables = []table{
	{"everyday", "Single messages, beside NATS JetStream", []string{rate, p50, p99, serversCPU, clientsCPU}, []load{
		fewSync,
		fewAsync,
		manySync,
		{nats, "everyday/256x64", 0, "async", "256 publishers, 64 workers"},
		paced,
	}},
	{"production", "In three zones with TLS, beside NATS JetStream", []string{rate, p50, p99, p999, longest}, []load{
		{nats, "production/zones", 0, "sync", "16 publishers, 16 workers"},
		{nats, "production/one_client", 0, "sync", "16 callers of one client, 4 workers"},
		aged,
	}},
	{"bulk", "Bulk, beside NATS JetStream", []string{rate, serversCPU}, []load{
		bulkSync,
		{nats, "publish", 1024, "async", "publish 1 KiB in bulk"},
		{nats, "publish", 128, "async", "publish 128 B in bulk"},
		{nats, "publish", 16384, "async", "publish 16 KiB in bulk"},
		bulkBoth,
		bulkDrain,
	}},
	{"amqp", "AMQP, beside RabbitMQ's quorum queues", []string{rate, p50, p99, serversCPU}, []load{
		fewAMQP,
		manyAMQP,
		{rabbit, "amqp/lone", 0, "sync", "one publisher waits for each confirm"},
		{rabbit, "amqp/get", 0, "sync", "basic.get from a backlog"},
		{rabbit, "amqp/64KiB", 0, "sync", "messages of 64 KiB"},
		{rabbit, "amqp/rpc-direct", 0, "sync", "calls with direct reply-to"},
		temporary,
		declare,
	}},
}

// headlines are the loads of the README, beside the one in which Perdure does worst.
var headlines = []load{fewSync, fewAsync, bulkSync, fewAMQP}

// forms has the loads of each form of the script run. It measures the long ones for five times as long.
var forms = map[string][]load{
	"long":  append(slices.Clip(headlines), declare, temporary),
	"all":   allLoads(),
	"smoke": {fewAsync, bulkBoth, bulkDrain, fewAMQP, declare},
}

func allLoads() (all []load) {
	for _, t := range tables {
		all = append(all, t.loads...)
	}
	return all
}

// atFullSpeed leaves out the loads with a fixed rate, which say nothing about throughput.
func atFullSpeed(loads []load) []load {
	return slices.DeleteFunc(slices.Clone(loads), load.isPaced)
}

func (l load) isPaced() bool { return l == paced || l == aged }

// selection returns the value for --only of peers.
func selection(loads []load) string {
	var choices []string
	for _, l := range loads {
		choice := l.peer + "/" + l.scenario + "/" + l.durability
		if l.size > 0 {
			choice += fmt.Sprint("/", l.size)
		}
		choices = append(choices, choice)
	}
	return strings.Join(choices, ",")
}

func (l load) name() string { return l.label + ", `" + l.durability + "`" }

func (l load) nameWithClient() string {
	if strings.HasPrefix(l.scenario, "amqp/") {
		return "AMQP: " + l.name()
	}
	return "Go: " + l.name()
}
