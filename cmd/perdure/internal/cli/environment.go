package cli

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// OwnEnvironment is an annotation of commands that read their environment themselves.
const OwnEnvironment = "environment"

// FromVariable is an annotation of flags whose value comes from the environment. It has the name of
// the variable.
const FromVariable = "from variable"

// FromEnvironment sets the flags that are missing on the command line from their variables. An
// empty variable counts as missing.
func (p *Program) FromEnvironment(cmd *cobra.Command) error {
	if _, own := cmd.Annotations[OwnEnvironment]; own {
		return nil
	}
	var err error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		name, value := p.variableOf(cmd, f)
		if value == "" || f.Changed || f.Name == "help" || f.Name == "version" || err != nil {
			return
		}
		e := cmd.Flags().SetAnnotation(f.Name, FromVariable, []string{name})
		values := []string{value}
		if _, repeatable := f.Value.(pflag.SliceValue); repeatable && e == nil {
			if values, e = csv.NewReader(strings.NewReader(usertext.OneLineList(value))).Read(); e != nil {
				err = Usagef(cmd, "environment: %s: %q: it must be a list with commas between; quote what has one itself: %v", name, value, e)
				return
			}
		}
		for _, v := range values {
			if e == nil {
				e = cmd.Flags().Set(f.Name, v)
			}
		}
		if e != nil {
			err = Usagef(cmd, "environment: %s: %s", name, badValue(f, value, e))
		}
	})
	if err == nil {
		p.findServers(cmd)
		p.rememberPassword(cmd)
	}
	return err
}

// VariableHint returns the end of an error about a flag: it names the variable if the value comes
// from the environment, because the user has not typed that flag.
func (p *Program) VariableHint(cmd *cobra.Command, flag string) string {
	f := cmd.Flags().Lookup(flag)
	from := f.Annotations[FromVariable]
	if len(from) == 0 {
		return ""
	}
	return fmt.Sprintf("; %s=%s is in the environment", from[0], f.Value)
}

// badValue describes the value that a flag expects. err is the reason why the flag refused value.
func badValue(f *pflag.Flag, value string, err error) string {
	switch kind := f.Value.Type(); kind {
	case "duration":
		if _, e := strconv.ParseFloat(value, 64); e == nil {
			return fmt.Sprintf("%q: it has no unit; write %ss", value, value)
		}
		return fmt.Sprintf("%q: it must be a time, such as 500ms, 5s or 2m", value)
	case "bool":
		return fmt.Sprintf("%q: it must be true or false", value)
	case "int", "int64", "uint64", "uint":
		if _, e := strconv.ParseFloat(value, 64); errors.Is(e, strconv.ErrRange) || e == nil && !strings.ContainsAny(value, ".eE-") {
			return fmt.Sprintf("%q: it is too large", value)
		}
		if strings.HasPrefix(kind, "u") {
			return fmt.Sprintf("%q: it must be a whole number from 0 on", value)
		}
		return fmt.Sprintf("%q: it must be a whole number", value)
	}
	// Our own value types return complete errors.
	if _, text, ok := strings.Cut(err.Error(), " flag: "); ok {
		return text
	}
	return err.Error()
}

// Variable returns the last value of an environment variable, or "". It removes a line end, which can
// remain from a file of variables.
func (p *Program) Variable(name string) string {
	for _, kv := range slices.Backward(p.Environ) {
		if key, value, _ := strings.Cut(kv, "="); key == name {
			return strings.TrimRight(value, "\r\n")
		}
	}
	return ""
}
