package routing

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testtier"
)

// naive compares a message with every binding.
type naive struct {
	kinds, alternates map[string]string
	bindings          []Binding
}

func naiveTopic(pattern, key []string) bool {
	switch {
	case len(pattern) == 0:
		return len(key) == 0
	case pattern[0] == "#":
		return naiveTopic(pattern[1:], key) || len(key) > 0 && naiveTopic(pattern, key[1:])
	}
	return len(key) > 0 && (pattern[0] == "*" || pattern[0] == key[0]) && naiveTopic(pattern[1:], key[1:])
}

func naiveHeaders(args, headers wire.Table) bool {
	mode, _ := args.Get("x-match").Text()
	hits, misses := 0, 0
	for name, want := range args.All() {
		switch got := headers.Get(name); {
		case name == "x-match", strings.HasPrefix(name, "x-") && mode != "all-with-x" && mode != "any-with-x":
		case got.Kind != 0 && (want.Kind == wire.KindVoid || got.String() == want.String()):
			hits++
		default:
			misses++
		}
	}
	if mode == "any" || mode == "any-with-x" {
		return hits > 0
	}
	return misses == 0
}

func (n *naive) route(name string, keys []string, headers wire.Table, seen, queues map[string]bool) {
	kind := n.kinds[name]
	if kind == "" || seen[name] {
		return
	}
	seen[name] = true
	matched := false
	for _, b := range n.bindings {
		if b.Source != name || !slices.ContainsFunc(keys, func(key string) bool {
			return kind == Fanout || kind == Direct && key == b.Key || kind == Topic && naiveTopic(words(b.Key, nil), words(key, nil)) ||
				kind == Headers && naiveHeaders(b.Args, headers)
		}) {
			continue
		}
		if matched = true; b.Target.Exchange {
			n.route(b.Target.Name, keys, headers, seen, queues)
		} else {
			queues[b.Target.Name] = true
		}
	}
	if !matched {
		n.route(n.alternates[name], keys, headers, seen, queues)
	}
}

type chance struct{ *rand.Rand }

func (c chance) of(all ...string) string { return all[c.IntN(len(all))] }

func (c chance) exchange() string { return c.of("x1", "x2", "x3", "x4", "x5") }

func (c chance) key() string {
	parts := make([]string, c.IntN(5))
	for i := range parts {
		parts[i] = c.of("a", "a", "b", "", "*", "#", "#")
	}
	return strings.Join(parts, ".")
}

func (c chance) table() wire.Table {
	values := []wire.Value{wire.Int(1), {Kind: 'b', Raw: "\x01"}, wire.String("v"), {Kind: wire.KindBytes, Raw: "v"}, {Kind: wire.KindVoid}}
	var fields []wire.Field
	for _, name := range []string{"h", "i", "x-j"} {
		if c.IntN(2) == 0 {
			fields = append(fields, wire.Field{Name: name, Value: values[c.IntN(len(values))]})
		}
	}
	if mode := c.of("", "all", "any", "all-with-x", "any-with-x"); mode != "" {
		fields = append(fields, wire.Field{Name: "x-match", Value: wire.String(mode)})
	}
	return wire.NewTable(fields...)
}

// edit makes one change to both.
func (c chance) edit(r *Router, n *naive) {
	switch name, roll := c.exchange(), c.IntN(40); {
	case n.kinds[name] == "":
		n.kinds[name], n.alternates[name] = c.of(Direct, Fanout, Topic, Topic, Headers), c.of("", c.exchange())
		r.Declare(name, n.kinds[name], n.alternates[name])
	case roll == 0:
		delete(n.kinds, name)
		n.bindings = slices.DeleteFunc(n.bindings, func(b Binding) bool { return b.Source == name })
		r.Remove(name)
	case roll < 14 && len(n.bindings) > 0:
		at := c.IntN(len(n.bindings))
		r.Unbind(n.bindings[at])
		n.bindings = slices.Delete(n.bindings, at, at+1)
	default:
		b := Binding{Source: name, Key: c.key(), Args: c.table(), Target: Target{Name: fmt.Sprint("q", c.IntN(8))}}
		if c.IntN(3) == 0 {
			b.Target = Target{c.exchange(), true} // cycles are common
		}
		if !slices.Contains(n.bindings, b) {
			n.bindings = append(n.bindings, b)
			r.Bind(b)
		}
	}
}

func TestAgainstNaiveMatcher(t *testing.T) {
	for seed := range testtier.Size[uint64](60, 10_000) {
		c, r, n := chance{rand.New(rand.NewPCG(seed, 0))}, new(Router), &naive{kinds: map[string]string{}, alternates: map[string]string{}}
		for step := range 100 {
			c.edit(r, n)
			for range 4 {
				name, keys, headers, queues := c.exchange(), slices.Compact([]string{c.key(), c.key()}[c.IntN(2):]), c.table(), map[string]bool{}
				n.route(name, keys, headers, map[string]bool{}, queues)
				if got, want := r.Route(nil, name, keys, headers), slices.Sorted(maps.Keys(queues)); !slices.Equal(got, want) {
					t.Fatalf("seed %d, step %d: %s routes %q with %v to %v, want %v", seed, step, name, keys, wire.Nested(headers), got, want)
				}
			}
		}
		for _, b := range n.bindings {
			r.Unbind(b)
		}
		for name, x := range r.exchanges {
			if len(x.byKey)+len(x.filters)+len(x.patterns.next) > 0 || !x.patterns.targets.empty() {
				t.Errorf("seed %d: %s keeps %+v without bindings", seed, name, x)
			}
		}
	}
}

func topicMatches(pattern, key string) bool {
	var r Router
	r.Declare("x", Topic, "")
	r.Bind(Binding{Source: "x", Key: pattern, Target: Target{Name: "q"}})
	return len(r.Route(nil, "x", []string{key}, "")) == 1
}

func TestEmptyWords(t *testing.T) {
	for _, c := range []struct {
		pattern, key string
		want         bool
	}{
		{"", "", true}, {"#", "", true}, {"*", "", false}, {"", ".", false}, {"*.*", ".", true}, {"a.*", "a.", true}, {"a.*", "a", false},
		{"a.#", "a", true}, {"a.*.b", "a..b", true}, {"a*", "ab", false}, {"a", "*", false}, {"a", "#", false},
	} {
		if got := topicMatches(c.pattern, c.key); got != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.key, got)
		}
	}
}

// A matcher that backtracks needs more than 2^60 steps for each of these, so the test would never end.
func TestManyWildcards(t *testing.T) {
	key := strings.Repeat("a.", 127)
	for _, pattern := range []string{strings.Repeat("#.", 127), strings.Repeat("#.a.", 63), strings.Repeat("#.*.", 63)} {
		if topicMatches(pattern+"b", key+"c") || !topicMatches(pattern+"b", key+"b") {
			t.Errorf("%.12s... is wrong about the last word", pattern)
		}
	}
}

// Each exchange has two ways to the next one, and the last leads back to the first.
func TestLongCycleOfExchanges(t *testing.T) {
	const count = 10_000
	var r Router
	for i := range count {
		name, next := fmt.Sprint(i), Target{fmt.Sprint((i + 1) % count), true}
		r.Declare(name, Topic, "")
		r.Bind(Binding{Source: name, Key: "#", Target: next})
		r.Bind(Binding{Source: name, Key: "*", Target: next})
	}
	r.Bind(Binding{Source: "0", Key: "k", Target: Target{Name: "q"}})
	if got := r.Route(nil, "1", []string{"k"}, ""); !slices.Equal(got, []string{"q"}) {
		t.Errorf("got %v", got)
	}
}

func TestValidMatch(t *testing.T) {
	for v, want := range map[wire.Value]bool{wire.String("any-with-x"): true, wire.String("some"): false, wire.String(""): false, wire.Int(1): false} {
		if ValidMatch(wire.NewTable(wire.Field{Name: "x-match", Value: v})) != want || !ValidMatch("") {
			t.Errorf("x-match %v: want %v", v, want)
		}
	}
}
