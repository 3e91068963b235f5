package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/internal/usertext"
)

// abbreviation is the length from which the beginning of a name counts more than a similar name:
// comp means completion, although top is only two typing errors away.
const abbreviation = 4

// meantCommands returns the commands below cmd that a mistyped word may mean: a command whose name
// begins the word, as sub begins subscribe; else all deeper commands with that name; else the
// command with the most similar name. Any command comes first whose SuggestFor has the typed words.
func meantCommands(cmd *cobra.Command, word string) []string {
	var elsewhere []string
	EachCommand(cmd.Root(), func(c *cobra.Command) {
		if slices.Contains(c.SuggestFor, commandName(cmd)+" "+word) {
			elsewhere = append(elsewhere, c.CommandPath())
		}
	})
	if len(elsewhere) > 0 {
		return elsewhere
	}
	names := verbs(cmd)
	for _, name := range names {
		if len(name) >= 3 && strings.HasPrefix(word, name) {
			return []string{name}
		}
	}
	var below []string
	EachCommand(cmd, func(c *cobra.Command) {
		if (c.Name() == word || c.HasAlias(word)) && c.IsAvailableCommand() {
			below = append(below, strings.TrimPrefix(c.CommandPath(), cmd.CommandPath()+" "))
		}
	})
	if len(below) > 0 {
		return below
	}
	begun := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, word) })
	if name := usertext.Nearest(word, names); name != "" && (begun < 0 || len(word) < abbreviation) {
		return []string{name}
	}
	if begun >= 0 {
		return []string{names[begun]}
	}
	return nil
}

// unknownFlag adds to the error about an unknown flag the name that was probably meant.
func unknownFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) || unknown.GetSpecifiedShortnames() != "" {
		return err
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	word := unknown.GetSpecifiedName()
	name := usertext.Nearest(word, names)
	if begun := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, word+"-") }); begun >= 0 {
		name = names[begun]
	}
	if name != "" {
		return fmt.Errorf("%w; did you mean --%s?", err, name)
	}
	return err
}
