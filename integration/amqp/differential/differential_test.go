//go:build amqp && linux

package differential

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Int("seeds", 2000, "the number of sequences")
	workers   = flag.Int("workers", 16, "the number of sequences that run at once")
	patience  = flag.Duration("patience", time.Second, "how long a broker may lag behind the other after a step")
	shrinking = flag.Duration("shrink", time.Minute, "how long the test shortens the sequences that fail")
	self      = flag.Bool("self", false, "compare RabbitMQ with itself")
	play      = flag.String("play", "", "play only the sequences of this file, and print their answers")
)

func TestDifferential(t *testing.T) {
	rabbit, control := broker.StartRabbitWithControl(t, nil)
	var door *broker.Door
	pairs := []pair{{rabbit, rabbit}}
	if !*self {
		pairs, door = nil, broker.StartDoor(t, nil)
		for _, server := range door.Servers {
			pairs = append(pairs, pair{rabbit, server.AMQP})
		}
	}
	if *play != "" {
		playFile(t, pairs[0])
		return
	}
	if !*self {
		t.Run("OnPurpose", func(t *testing.T) { testOnPurpose(t, pairs[0]) })
	}
	t.Run("Examples", func(t *testing.T) { testExamples(t, pairs[0]) })
	t.Run("Seeds", func(t *testing.T) { testSeeds(t, pairs) })
	if !*self {
		t.Run("Policies", func(t *testing.T) { testPolicies(t, pairs, control, door) })
		t.Run("Limits", func(t *testing.T) { testLimits(t, pairs[0], control, door) })
		t.Run("Permissions", func(t *testing.T) { testPermissions(t, pairs[0], control, door) }) // it secures the door
	}
}

// each calls f for the numbers below n, on all workers.
func each(n int, f func(i int)) {
	var all sync.WaitGroup
	places := make(chan struct{}, *workers)
	for i := range n {
		places <- struct{}{}
		all.Go(func() {
			f(i)
			<-places
		})
	}
	all.Wait()
}

func playFile(t *testing.T, p pair) {
	file, err := os.ReadFile(*play)
	if err != nil {
		t.Fatal(err)
	}
	sequences := strings.Split(string(file), "\n\n")
	each(len(sequences), func(i int) {
		steps, err := parse(sequences[i])
		if err != nil {
			t.Error(err)
		} else if o := p.run(fixed(steps), true); o.failed() {
			t.Errorf("sequence %d: %s\n%v", i+1, o.kind, o)
		} else {
			t.Logf("sequence %d: %s\n%v", i+1, cmp.Or(o.excuse, "the answers agree"), o)
		}
	})
}

func testOnPurpose(t *testing.T, p pair) {
	each(len(purposes), func(i int) {
		c := purposes[i]
		steps, err := parse(c.example)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			return
		}
		switch o := p.run(fixed(steps), true); {
		case o.kind == "" || len(o.steps) != len(steps):
			t.Errorf("%s: the last step must be the first that differs:\n%v", c.name, o)
		case c.explains != nil && o.excuse != c.name:
			t.Errorf("%s: the case does not explain its own example:\n%v", c.name, o)
		default:
			t.Logf("%s (%s). %s", c.name, o.kind, c.reason)
		}
	})
}

func testSeeds(t *testing.T, pairs []pair) {
	seedOf := func(i int) uint64 { return *firstSeed + uint64(i) }
	pairOf := func(i int) pair { return pairs[seedOf(i)%uint64(len(pairs))] }
	outcomes := make([]outcome, *seeds)
	began := time.Now()
	each(*seeds, func(i int) { outcomes[i] = pairOf(i).run(generate(seedOf(i)), false) })
	t.Logf("%d sequences took %v:\n%s", *seeds, time.Since(began).Round(time.Second), summary(outcomes))

	groups := map[string][]int{}
	for i, o := range outcomes {
		if o.failed() {
			groups[o.kind] = append(groups[o.kind], i)
		}
	}
	kinds := sorted(groups)
	slices.SortStableFunc(kinds, func(a, b string) int { return len(groups[b]) - len(groups[a]) })
	failures, unsteady := make([]string, len(kinds)), make([][]int, len(kinds))
	deadline := time.Now().Add(*shrinking)
	each(len(kinds), func(k int) {
		group := groups[kinds[k]]
		slices.SortStableFunc(group, func(a, b int) int { return len(outcomes[a].steps) - len(outcomes[b].steps) })
		for n, i := range group {
			if p := pairOf(i); p.steady(outcomes[i]) {
				var examples []uint64
				for _, i := range group[n:min(n+8, len(group))] {
					examples = append(examples, seedOf(i))
				}
				failures[k] = fmt.Sprintf("%s\n# sequences: %d, such as the seeds %v; this is the first, shortened\n%v",
					kinds[k], len(group)-n, examples, p.shrink(outcomes[i], deadline))
				return
			}
			unsteady[k] = append(unsteady[k], i)
		}
	})
	for _, failure := range failures {
		if failure != "" {
			t.Error(failure)
		}
	}
	all := slices.Concat(unsteady...)
	for _, i := range all {
		t.Logf("unsteady: seed %d: %s\n%v", seedOf(i), outcomes[i].kind, outcomes[i])
	}
	if len(all) > max(1, *seeds/100) {
		t.Errorf("%d sequences have a difference that does not repeat; a broker has a race, or the machine needs more -patience", len(all))
	}
}

// summary says how the sequences have ended, and which answers the test has compared.
func summary(outcomes []outcome) string {
	ends, answers, steps := map[string]int{}, map[string]int{}, 0
	for _, o := range outcomes {
		switch {
		case o.failed():
			ends["differ"]++
		case o.excuse != "":
			ends["end early: "+o.excuse]++
		default:
			ends["agree to their end"]++
		}
		steps += len(o.agreed)
		for _, a := range slices.Concat(o.agreed...) {
			answers[strings.TrimSpace(a.name+" "+a.fields["code"])]++
			if reason := a.fields["headers.x-last-death-reason"]; reason != "" {
				answers["dead letter "+strings.TrimPrefix(reason, "S:")]++
			}
			if strings.HasPrefix(a.fields["routing-key"], "%reply") {
				answers["direct reply"]++
			}
		}
	}
	var b strings.Builder
	for _, end := range sorted(ends) {
		fmt.Fprintf(&b, "%6d %s\n", ends[end], end)
	}
	fmt.Fprintf(&b, "%d steps had equal answers:", steps)
	for _, name := range sorted(answers) {
		fmt.Fprintf(&b, " %s: %d;", name, answers[name])
	}
	return b.String()
}
