package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// aliases is an annotation of flags with their other names.
const aliases = "aliases"

// synonyms has the other words for the verbs of commands. Help does not show them.
var synonyms = map[string][]string{
	"ls":     {"list"},
	"show":   {"inspect"},
	"create": {"add"},
	"delete": {"remove", "rm"},
	"browse": {"peek"},
	"pub":    {"publish"},
}

// Alias gives a flag another name, on the command line and in the environment. Help does not show
// it. If both names are given, the last one counts, as for a flag that is given twice.
func Alias(cmd *cobra.Command, flag, alias string) {
	f := cmd.Flags()
	own := f.Lookup(flag)
	_ = f.SetAnnotation(flag, aliases, append(own.Annotations[aliases], alias)) // the flag exists
	normalize := f.GetNormalizeFunc()
	f.SetNormalizeFunc(func(f *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == alias {
			name = flag
		}
		return normalize(f, name)
	})
}

// variableOf returns the environment variable from which a flag gets its value, and that value. The
// variable of the flag's own name comes before those of its aliases. An empty variable counts as
// missing; if all are missing, the value is "".
func (p *Program) variableOf(cmd *cobra.Command, f *pflag.Flag) (name, value string) {
	for _, flag := range append([]string{f.Name}, f.Annotations[aliases]...) {
		name = EnvName(cmd, flag)
		if value = p.Variable(name); value != "" {
			break
		}
	}
	return name, value
}
