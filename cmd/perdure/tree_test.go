package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// parseAgain parses the flags of a command that may have parsed another line before. So a test needs only one tree of commands
// for all its lines. Each tree takes megabytes, and cobra never frees a flag that has a completion.
func parseAgain(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	flags.Init(flags.Name(), pflag.ContinueOnError) // forgets the position of --
	flags.Visit(func(f *pflag.Flag) {
		if list, ok := f.Value.(pflag.SliceValue); ok {
			_ = list.Replace(nil) // an empty list has no invalid element
		} else {
			_ = f.Value.Set(f.DefValue) // a flag such as --separator refuses its empty default, but no check of arguments reads it
		}
		f.Changed = false
	})
	return cmd.ParseFlags(args)
}
