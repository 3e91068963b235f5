package main

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/program"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// tested returns all scenarios, but only one of the everyday loads, which differ only in numbers.
func tested() []scenario { return scenarios()[len(everyday.Shapes)-1:] }

// small is a load of a scenario for a moment.
func small(s scenario, durability string) comparison {
	l := load{
		Load: ratio.Load{Scenario: s.name, Size: 128, Durability: durability, RoundTrip: 2000},
		warm: 10 * time.Millisecond, time: 20 * time.Millisecond,
	}
	s.set(&l, true)
	if l.everyday != nil {
		l.everyday = &everyday.Shape{Queues: 2, Publishers: 3, Workers: 2, Prefetch: 1}
	}
	l.keys = min(l.keys, 2*mapTogether)
	if l.drains() {
		l.backlog, l.subjects = 500, min(l.subjects, 10)
	}
	if l.rate > 0 {
		l.rate = 500
	}
	return comparison{s, l}
}

// check runs a path and wants a figure for each unit of the scenario.
func check(t *testing.T, s system, c comparison, p ratio.Path) {
	t.Helper()
	o := options{Options: program.Options{Progress: io.Discard}}
	f, err := o.tell(c, s, p)(t.Context())
	if err != nil {
		t.Errorf("%s, %s: %v: %v", s.name(), p.Name, c.load.Load, err)
		return
	}
	// No message can be confirmed before it has been to a follower and back.
	if p50, ok := f[ratio.P50]; ok && c.load.everyday != nil && p50 < float64(c.load.RoundTrip) {
		t.Errorf("%s, %s: %v is faster than its round trip: %v", s.name(), p.Name, c.load.Load, f)
	}
	if rate, ok := f[ratio.MsgsPerSecond]; ok && rate <= 0 {
		t.Errorf("%s, %s: %v: %v", s.name(), p.Name, c.load.Load, f)
	}
}

// TestPeers puts every scenario on each peer, by every path, with real servers.
func TestPeers(t *testing.T) {
	for _, s := range []system{&natsPeer{}, &etcdPeer{}} {
		t.Run(s.name(), func(t *testing.T) {
			defer s.close()
			for _, scenario := range tested() {
				durabilities := scenario.peers[s.name()]
				if len(durabilities) == 0 {
					continue
				}
				c := small(scenario, durabilities[0])
				for _, p := range s.paths(c.load) {
					check(t, s, c, p)
				}
			}
		})
	}
}

// TestOurs puts every scenario on perdure, with real servers.
func TestOurs(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	binary, err := ours.Open(ctx, "")
	if err != nil {
		t.Fatal(err)
	}
	defer binary.Close()
	us := perdure{binary}
	var patterns []comparison
	for _, scenario := range tested() {
		if c := small(scenario, memory); c.load.pattern != nil {
			patterns = append(patterns, c)
		} else {
			t.Run(scenario.name, func(t *testing.T) { check(t, us, c, us.paths(c.load)[0]) })
		}
	}
	t.Run("amqp/patterns", func(t *testing.T) { // they share their servers, to save time
		s := must(binary.StartDoor(t.Context(), patterns[0].load.Load))
		defer func() {
			if err := s.Stop(); err != nil {
				t.Error(err)
			}
		}()
		d := must(driverOf(t.Context(), s))
		for _, c := range patterns {
			check(t, us, c, ratio.Path{Run: func(ctx context.Context) (ratio.Figures, error) { return d.run(ctx, c.load) }})
		}
	})
}
