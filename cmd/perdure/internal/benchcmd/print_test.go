package benchcmd

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// The command warns if a load did not reach its rate, because its times are then not those of that
// rate.
func TestRateNotReached(t *testing.T) {
	for reached, want := range map[float64]string{
		0.2: "perdure: rate not reached: 1,000 of 5,000 messages a second were consumed", 0.99: "",
	} {
		var out, errs strings.Builder
		s := &bench.Summary{Runs: 1, Figures: bench.Figures{
			Scenario: "latency", MsgsPerSec: 1000, Rate: 5000, Interested: true, More: map[string]float64{bench.RateReached: reached},
		}}
		if err := printBench((&cli.Program{Stdout: &out, Stderr: &errs}), &benchOptions{}, []*bench.Summary{s}); err != nil {
			t.Error(err)
		}
		if !strings.HasPrefix(errs.String(), want) || want == "" && errs.Len() > 0 {
			t.Errorf("%v of it: %q, want %q", reached, &errs, want)
		}
	}
}
