package main

import "github.com/perdure/perdure/bench/limit/ratio"

// drain empties a backlog into one consumer that acknowledges each message. The
// clock runs from subscribing until every acknowledgement is confirmed.
func drain() scenario {
	return scenario{
		name: "drain", units: rates,
		peers: map[string][]string{natsName: {async}},
		set:   setBacklog,
	}
}

// drainShared empties a backlog into four consumers that share a durable: a work
// queue, from which both sides remove what was acknowledged.
func drainShared() scenario {
	return scenario{
		name: "drain_shared4", units: rates,
		peers: map[string][]string{natsName: {async}},
		set: func(l *load, quick bool) {
			setBacklog(l, quick)
			l.workers = 4
		},
	}
}

// drainWildcard is drain for a consumer whose wildcard filter selects one message in a thousand. The
// run is too short for the steps in which the system counts processor time.
func drainWildcard() scenario {
	return scenario{
		name: "drain_wildcard", units: []string{ratio.MsgsPerSecond}, most: 1024,
		peers: map[string][]string{natsName: {async}},
		set: func(l *load, quick bool) {
			setBacklog(l, quick)
			l.subjects = 1000
		},
	}
}

// setBacklog sets a backlog that takes a peer several seconds. Both sides drain the
// same one.
func setBacklog(l *load, quick bool) {
	l.publishers = 4
	most, bytes := 1_000_000, 512<<20
	if quick {
		most, bytes = 150_000, 96<<20
	}
	l.backlog = min(most, bytes/l.Size)
}
