package benchcmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// numbers is the value of a flag that accepts several numbers.
type numbers []int

// numbersFlag declares such a flag with a default.
func numbersFlag(f *pflag.FlagSet, n *numbers, name string, value int, usage string) {
	*n = numbers{value}
	f.Var(n, name, usage)
}

func (n *numbers) String() string {
	var list []string
	for _, v := range *n {
		list = append(list, strconv.Itoa(v))
	}
	return strings.Join(list, ",")
}

// Set implements [pflag.Value].
func (n *numbers) Set(s string) error {
	var list numbers
	for word := range strings.SplitSeq(s, ",") {
		v, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil {
			return fmt.Errorf("%q is not a number; want one or several, as in 1,4,16", word)
		}
		list = append(list, v)
	}
	*n = list
	return nil
}

// Type implements [pflag.Value].
func (n *numbers) Type() string { return "numbers" }

// benchFormat is the value of -o.
type benchFormat string

const (
	benchTable benchFormat = "table"
	benchJSON  benchFormat = "json"
	benchCSV   benchFormat = "csv"
)

func (f *benchFormat) String() string { return string(*f) }

// Set implements [pflag.Value].
func (f *benchFormat) Set(s string) error {
	all := []benchFormat{benchTable, benchJSON, benchCSV}
	if !slices.Contains(all, benchFormat(s)) {
		return fmt.Errorf("%q is not table, json or csv", s)
	}
	*f = benchFormat(s)
	return nil
}

// Type implements [pflag.Value].
func (f *benchFormat) Type() string { return strings.Join([]string{"table", "json", "csv"}, "|") }
