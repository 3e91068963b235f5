package cli

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/perdure/perdure/internal/usertext"
)

// splitByCommands are the flags whose type does not show that their value is a list with commas.
var splitByCommands = []string{"connect", "ids", "map-server"}

// listValue is the value of a flag that takes a list, and may be repeated.
type listValue struct {
	typedValue
	pflag.SliceValue
}

// readLines makes a flag that takes a list with commas accept line breaks in their place. pflag would drop all lines but the first.
// Other repeatable flags take each value as one entry, which may have line breaks.
func readLines(f *pflag.Flag) {
	kind := f.Value.Type()
	if !strings.HasSuffix(kind, "Slice") && kind != "numbers" && !slices.Contains(splitByCommands, f.Name) {
		return
	}
	lines := typedValue{f.Value, usertext.OneLineList}
	if repeatable, ok := f.Value.(pflag.SliceValue); ok {
		f.Value = listValue{lines, repeatable}
	} else {
		f.Value = lines
	}
	if f.DefValue == "[]" {
		f.DefValue = "" // help omits this default only for the types of pflag
	}
}
