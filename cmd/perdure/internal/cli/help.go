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

// Section adds commands to parent. Its help lists them under a title.
func Section(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		parent.AddCommand(cmd)
	}
}

// ConnectionTopic returns the page perdure help connection.
func ConnectionTopic() *cobra.Command {
	sample := &cobra.Command{}
	ConnectionFlags(sample)
	sample.Flags().SortFlags = false
	sample.Flags().VisitAll(func(f *pflag.Flag) { nameVariable(sample, f) })
	return &cobra.Command{
		Use:   "connection",
		Short: "The flags that say how to reach servers",
		Long:  "Commands that talk to servers have these flags. perdure context stores them under a name.\n\n" + sample.Flags().FlagUsages(),
	}
}

// briefHelp makes the help of root and all commands below it omit the aliases and the flags for the
// connection. These flags are the same for many commands, and would hide the few that differ.
func briefHelp(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		var hidden []*pflag.Flag
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if _, ok := f.Annotations[forConnection]; ok && !f.Hidden {
				hidden = append(hidden, f)
				f.Hidden = true
			}
		})
		aliases := cmd.Aliases
		cmd.Aliases = nil
		err := usage(cmd)
		cmd.Aliases = aliases
		for _, f := range hidden {
			f.Hidden = false
		}
		if err != nil || len(hidden) == 0 {
			return err
		}
		_, err = fmt.Fprint(cmd.OutOrStderr(), "\nFor --connect, --context, --timeout, TLS and logging in, see \"perdure help connection\".\n")
		return err
	})
}
