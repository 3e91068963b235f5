package cli

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// forConnection is an annotation of the flags that say how to reach servers.
const forConnection = "for connection"

// connects returns a function that annotates the flags which were declared meanwhile.
func connects(flags *pflag.FlagSet) func() {
	earlier := map[string]bool{}
	flags.VisitAll(func(f *pflag.Flag) { earlier[f.Name] = true })
	return func() {
		flags.VisitAll(func(f *pflag.Flag) {
			if !earlier[f.Name] {
				_ = flags.SetAnnotation(f.Name, forConnection, nil) // the flag exists
			}
		})
	}
}

// ownFlagsFirst makes the help of root and all commands below it list the flags for the connection
// last. They are the same for many commands, and hide the few that differ.
func ownFlagsFirst(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		last := pflag.NewFlagSet("", pflag.ContinueOnError)
		last.SortFlags = false
		var hidden []*pflag.Flag
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if _, ok := f.Annotations[forConnection]; ok && !f.Hidden {
				shown := *f
				last.AddFlag(&shown)
				hidden = append(hidden, f)
				f.Hidden = true
			}
		})
		err := usage(cmd)
		for _, f := range hidden {
			f.Hidden = false
		}
		if err != nil || len(hidden) == 0 {
			return err
		}
		_, err = fmt.Fprintf(cmd.OutOrStderr(), "\nConnection flags:\n%s", last.FlagUsages())
		return err
	})
}
