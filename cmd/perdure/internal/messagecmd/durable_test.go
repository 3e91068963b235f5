package messagecmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestDurableShowNamesATrial(t *testing.T) {
	trial := regexp.MustCompile(`(?m)^trial.* lost with \d+ messages`)
	for _, d := range []client.DurableInfo{{Name: "jobs"}, {Name: "jobs", Suspects: 3}} {
		var out strings.Builder
		if err := printDurable(&cli.Program{Stdout: &out}, &DurableView{DurableInfo: d}, nil); err != nil {
			t.Fatal(err)
		}
		if trial.MatchString(out.String()) != (d.Suspects > 0) {
			t.Errorf("with %d suspects:\n%s", d.Suspects, &out)
		}
	}
}
