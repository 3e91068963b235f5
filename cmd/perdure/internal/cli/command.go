package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/realm"
)

// Group completes a command that only has other commands below it.
func (p *Program) Group(cmd *cobra.Command) *cobra.Command {
	cmd.Args = KnownCommand
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.HasParent() {
			return Usagef(cmd, "no verb given: %s", strings.Join(verbs(cmd), ", "))
		}
		return cmd.Help()
	}
	return cmd
}

// KnownCommand accepts no arguments: a word there is a mistyped command. The error suggests the
// command that was probably meant.
func KnownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if near := meantCommands(cmd, args[0]); len(near) > 0 {
		return Usagef(cmd, "unknown command %q; did you mean \"%s\"?", args[0], strings.Join(near, `" or "`))
	}
	return Usagef(cmd, "unknown command %q; there are: %s", args[0], strings.Join(verbs(cmd), ", "))
}

// HelpCommand returns the command help. It refuses words that are not a command.
func (p *Program) HelpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND...]",
		Short: "Help about any command",
		RunE: func(cmd *cobra.Command, args []string) error {
			about := cmd.Root()
			for _, name := range args {
				i := slices.IndexFunc(about.Commands(), func(c *cobra.Command) bool { return c.Name() == name || c.HasAlias(name) })
				switch {
				case i >= 0:
					about = about.Commands()[i]
				case !about.HasAvailableSubCommands():
					return Usagef(about, "%s has no command %q", about.CommandPath(), name)
				default:
					return KnownCommand(about, []string{name})
				}
			}
			about.InitDefaultHelpFlag()
			return about.Help()
		},
	}
}

func verbs(cmd *cobra.Command) []string {
	return namesOf(availableCommands(cmd), (*cobra.Command).Name)
}

// NoArgs accepts no arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef(cmd, "unknown argument %q; %s takes flags only", args[0], cmd.CommandPath())
	}
	return nil
}

// OneArg requires exactly one argument. what is its name in errors.
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0:
			return Usagef(cmd, "no %s given", what)
		case len(args) > 1:
			return Usagef(cmd, "unknown argument %q; one %s is enough", args[1], what)
		}
		return nil
	}
}

// OptionalArg accepts one argument or none. what is its name in errors.
func OptionalArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return OneArg(what)(cmd, args)
	}
}

// AtLeastArgs requires n arguments or more. missing is the text of the error.
func AtLeastArgs(n int, missing string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < n {
			return Usagef(cmd, "%s", missing)
		}
		return nil
	}
}

// ArgsBetween requires from least to most arguments. what describes them in the error.
func ArgsBetween(least, most int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return Usagef(cmd, "give %s; you gave %s", what, CountOf(len(args), "argument"))
		}
		return nil
	}
}

// Choices makes shells complete a flag with fixed values.
func Choices(cmd *cobra.Command, flag string, values ...string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
}

// Finish adds the common error handling, synonyms, variables and value syntax to root and to every
// command below it.
func Finish(root *cobra.Command) {
	root.SilenceErrors, root.SilenceUsage = true, true
	briefHelp(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		var invalid *pflag.InvalidValueError
		if errors.As(err, &invalid) {
			return Usagef(cmd, "--%s %s", invalid.GetFlag().Name, badValue(invalid.GetFlag(), invalid.GetValue(), err))
		}
		return Usagef(cmd, "%w", unknownFlag(cmd, err))
	})
	EachCommand(root, func(cmd *cobra.Command) {
		cmd.Aliases = append(cmd.Aliases, synonyms[cmd.Name()]...)
		cmd.Flags().SortFlags = false
		cmd.DisableFlagsInUseLine = !cmd.HasAvailableFlags()
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			nameVariable(cmd, f)
			readTyped(f)
			readLines(f)
		})
	})
}

// nameVariable adds the variable of a flag to its description.
func nameVariable(cmd *cobra.Command, f *pflag.Flag) { f.Usage += " [" + EnvName(cmd, f.Name) + "]" }

// EachCommand calls do for cmd and for every command below it.
func EachCommand(cmd *cobra.Command, do func(*cobra.Command)) {
	do(cmd)
	for _, c := range cmd.Commands() {
		EachCommand(c, do)
	}
}

// typedValue is the value of a flag that accepts several spellings, as people type them.
type typedValue struct {
	pflag.Value
	plain func(string) string
}

// Set implements [pflag.Value].
func (v typedValue) Set(s string) error { return v.Value.Set(v.plain(s)) }

// readTyped makes a flag read numbers as decimal, and times as in realm definitions.
func readTyped(f *pflag.Flag) {
	switch f.Value.Type() {
	case "int", "int64", "uint", "uint64":
		f.Value = typedValue{f.Value, realm.Decimal}
	case "duration":
		f.Value = typedValue{f.Value, func(s string) string {
			if d, err := realm.ParseDuration(s); err == nil {
				return d.String()
			}
			return s
		}}
		if f.DefValue == "0s" {
			f.DefValue = "0" // help omits this default
		}
	}
}

func availableCommands(cmd *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
}
