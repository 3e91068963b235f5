package sim

import (
	"strings"
	"testing"
)

// A definition that names no deletion loses no message, although each of its limits is reached.
func TestDefaults(t *testing.T) {
	var seen Seen
	for seed := uint64(1); seed <= uint64(few(8, 4)); seed++ {
		o := Options{Seed: seed, Steps: 1000, Faults: []Faults{NoFaults, AllFaults, AllFaults, DefaultFaults}[seed%4], Workload: Defaults}
		r := run(t, o)
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s\nreplay with\n\t%s", seed, r.Err, r.Last, o.Replay())
		}
		if seed == 1 && run(t, o).Hash != r.Hash {
			t.Error("the same seed gives another run")
		}
		seen.Add(r.Seen)
	}
	for _, e := range []Event{DurableRefused, TemplateRefused, RetentionRefused, BacklogRefused, BuiltinLetter} {
		if seen[e] == 0 {
			t.Errorf("never seen: %v", e)
		}
	}
}

// The audit of the rule finds an unsafe default, and names the element that has it. The seed of DefaultOldest chooses the limit.
func TestUnsafeDefaultsAreFound(t *testing.T) {
	for _, c := range []struct {
		mutant Mutant
		seed   uint64
		want   string
	}{
		{DefaultOldest, 4, "durable tight has lost"},
		{DefaultOldest, 1, "durable patterned has lost"},
		{DefaultOldest, 2, "the retention has lost"},
		{DefaultOldest, 3, "the link has lost"},
		{DefaultShared, 1, "has lost the confirmed value"},
		{DefaultDelete, 1, "has lost the confirmed message"},
	} {
		o := Options{Seed: c.seed, Steps: 1000, Faults: NoFaults, Mutant: c.mutant, Workload: Defaults}
		if err := run(t, o).Err; err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s reports %v, want %q", o.Replay(), err, c.want)
		}
	}
}
