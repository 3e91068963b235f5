package benchcmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Command returns perdure bench with all scenarios.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "bench",
		Short: "Measure how fast a cluster is",
		Example: "  perdure bench everyday\n" +
			"  perdure bench publish\n" +
			"  perdure bench stream --runs 3 --report stream.html",
	})
	var scenarios []*cobra.Command
	for _, v := range benchVerbs {
		scenarios = append(scenarios, benchScenarioCommand(p, v))
	}
	cli.Section(cmd, "Loads", scenarios...)
	cli.Section(cmd, "Results and the machine", benchCompareCommand(p), benchReportCommand(p), benchMachineCommand(p))
	return cmd
}

func benchScenarioCommand(p *cli.Program, v benchVerb) *cobra.Command {
	o := &benchOptions{scenario: v.name, load: bench.Load{Scenario: v.name}}
	cmd := &cobra.Command{
		Use: v.name, Aliases: v.aliases, Short: bench.About(v.name), Args: cli.NoArgs, Example: v.example,
		Long: bench.About(v.name) + ".\n\n" + v.long + "\n\n" + benchLong(v.name),
	}
	o.flags(cmd, v)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(cmd, v); err != nil {
			return err
		}
		return runScenario(p, cmd, o)
	}
	return cmd
}
