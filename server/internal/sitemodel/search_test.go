package sitemodel

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The invariants, named by their violations.
const (
	twoSites  = "two sites confirm"
	lost      = "a confirmed message is lost"
	idTwice   = "an id names two messages"
	twoRealms = "two realm groups decide"
	sameEra   = "two promotions have one number"
	diverged  = "a replica has applied what its leader lacks"
	stuck     = "no promotion can be finished"
)

// A bug is the name of a rule that a model leaves out.
type bug string

// A step is an action and its argument: a server, or a set of servers as bits.
type step struct {
	action string
	arg    int
}

type model[S comparable] interface {
	start() S
	next(s S, emit func(step, S))
	// broken returns the invariant that s violates, if any.
	broken(s S) string
	// settled is true for the states of which one must always stay reachable.
	settled(s S) bool
}

// search visits all states, breadth first. It returns a violation with its shortest trace.
func search[S comparable](m model[S]) (violation, trace string, count int) {
	type node struct {
		parent int
		step   step
		before []int32
	}
	states, nodes := []S{m.start()}, []node{{}}
	seen := map[S]int{m.start(): 0}
	path := func(i int) string {
		var steps []string
		for ; i > 0; i = nodes[i].parent {
			steps = append(steps, fmt.Sprintf("%s(%d)", nodes[i].step.action, nodes[i].step.arg))
		}
		slices.Reverse(steps)
		return strings.Join(steps, ", ")
	}
	var queue []int32
	for i := 0; i < len(states); i++ {
		if v := m.broken(states[i]); v != "" {
			return v, path(i), len(states)
		}
		if m.settled(states[i]) {
			queue = append(queue, int32(i))
		}
		m.next(states[i], func(by step, s S) {
			j, ok := seen[s]
			if !ok {
				j = len(states)
				seen[s], states, nodes = j, append(states, s), append(nodes, node{parent: i, step: by})
			}
			if j != i {
				nodes[j].before = append(nodes[j].before, int32(i))
			}
		})
	}
	live := make([]bool, len(states))
	for ; len(queue) > 0; queue = queue[1:] {
		if i := queue[0]; !live[i] {
			live[i], queue = true, append(queue, nodes[i].before...)
		}
	}
	if i := slices.Index(live, false); i >= 0 {
		return stuck, path(i), len(states)
	}
	return "", "", len(states)
}

// expect checks that the search finds the violation want, or none if want is empty.
func expect[S comparable](t *testing.T, m model[S], want string) {
	t.Helper()
	got, trace, count := search(m)
	t.Logf("%+v: %d states; %s: %s", m, count, got, trace)
	if got != want {
		t.Errorf("%+v: the search found %q, want %q", m, got, want)
	}
}
