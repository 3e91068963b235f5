package cli

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
)

const (
	// CompletionTimeout limits how long a shell waits for names.
	CompletionTimeout = 500 * time.Millisecond
	// mostCompleted bounds the names that a shell gets.
	mostCompleted = 1000
)

// CompleteNames makes root and the commands below it complete names. It leaves arguments and flags
// alone that have a completion.
//
// The usage line of a command says what its arguments name, as in "show STORE DURABLE", and the
// name of a flag says it for the flag, as in --store. [KnownKind] tells which words count.
// exceptions replaces these words. Its keys are commands, such as "server drain", and flags, such
// as "server drain --to". A flag with the word TEXT names nothing.
func (p *Program) CompleteNames(root *cobra.Command, exceptions map[string]string) {
	EachCommand(root, func(cmd *cobra.Command) {
		arguments := ArgumentKinds(cmd, exceptions)
		if cmd.ValidArgsFunction == nil && len(cmd.ValidArgs) == 0 && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
				kind, many := kindAt(arguments, len(args))
				names, directive := p.names(kind, &scope{p, cmd, arguments, args, prefix})
				if many { // each name is needed once
					names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(args[len(arguments)-1:], name) })
				}
				return names, directive
			}
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			kind := FlagKind(cmd, f, exceptions)
			if _, has := cmd.GetFlagCompletionFunc(f.Name); has || kinds[kind] == nil {
				return
			}
			_ = cmd.RegisterFlagCompletionFunc(f.Name, func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
				return p.names(kind, &scope{p, cmd, arguments, args, prefix})
			})
		})
	})
}

// pathOf returns the path of a command without the program.
func pathOf(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return path
}

var placeholder = regexp.MustCompile(`\b[A-Z][A-Z-]*\b(?:\]?\.\.\.)?`)

// ArgumentKinds returns what the arguments of a command name. The last kind ends with ... if it
// may be repeated.
func ArgumentKinds(cmd *cobra.Command, exceptions map[string]string) []string {
	return placeholder.FindAllString(cmp.Or(exceptions[pathOf(cmd)], cmd.Use), -1)
}

// FlagKind returns what the value of a flag names.
func FlagKind(cmd *cobra.Command, f *pflag.Flag, exceptions map[string]string) string {
	if kind := exceptions[pathOf(cmd)+" --"+f.Name]; kind != "" {
		return kind
	}
	if f.Name == "context" {
		return "ANY-CONTEXT"
	}
	// Only commands that find their servers by themselves can ask them.
	if cmd.Flags().Lookup("context") == nil || !strings.HasPrefix(f.Value.Type(), "string") {
		return "TEXT"
	}
	return strings.ToUpper(f.Name)
}

// kindAt returns the kind of an argument, or "" if there is no such argument.
func kindAt(arguments []string, at int) (kind string, many bool) {
	if len(arguments) == 0 {
		return "", false
	}
	last := len(arguments) - 1
	kind, many = strings.CutSuffix(arguments[min(at, last)], "...")
	if at > last && !many {
		return "", false
	}
	return strings.TrimSuffix(kind, "]"), many
}

// KnownKind reports whether a shell gets names for a word of a usage line.
func KnownKind(word string) bool {
	kind, _ := kindAt([]string{word}, 0)
	return kinds[kind] != nil || kind == "FILE" || kind == "DIR"
}

// names returns the names of a kind that begin with the typed text.
func (p *Program) names(kind string, s *scope) ([]string, cobra.ShellCompDirective) {
	switch {
	case kind == "FILE":
		return nil, cobra.ShellCompDirectiveDefault
	case kind == "DIR":
		return nil, cobra.ShellCompDirectiveFilterDirs
	case kinds[kind] == nil || p.FromEnvironment(s.cmd) != nil:
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	// In a list with commas, the shell replaces the whole word.
	before := ""
	if strings.HasSuffix(kind, "-LIST") {
		before = s.prefix[:strings.LastIndex(s.prefix, ",")+1]
		s.prefix = s.prefix[len(before):]
	}
	var names []string
	seen := map[string]bool{"": true}
	for name := range strings.SplitSeq(before, ",") {
		seen[name] = true
	}
	for _, name := range kinds[kind](s) {
		// Clients choose some names. A shell would obey a line end or a control character in one.
		if strings.HasPrefix(name, s.prefix) && !seen[name] && usertext.Shown(name) == name && len(names) < mostCompleted {
			names, seen[name] = append(names, before+name), true
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// scope is a command line that a shell completes.
type scope struct {
	p         *Program
	cmd       *cobra.Command
	arguments []string // their kinds
	args      []string // those that are complete
	prefix    string   // of the word that is being typed
}

// argument returns the first argument of a kind, or "".
func (s *scope) argument(kind string) string {
	for i, arg := range s.args {
		if is, _ := kindAt(s.arguments, i); is == kind {
			return arg
		}
	}
	return ""
}

// flag returns the value of a flag that has one text, or "".
func (s *scope) flag(name string) string {
	value, _ := s.cmd.Flags().GetString(name) // empty if the command does not have it
	return value
}

// given returns the name of a kind that the command line has, as an argument or as a flag.
func (s *scope) given(kind string) string {
	return cmp.Or(s.argument(kind), s.flag(strings.ToLower(kind)))
}

// CompleteFrom returns the names that find returns, if a server answers in time.
func (p *Program) CompleteFrom(cmd *cobra.Command, find func(context.Context, *client.Client) ([]string, error)) (names []string) {
	if p.FromEnvironment(cmd) != nil {
		return nil
	}
	_ = connectionOf(cmd, CompletionTimeout).Call(cmd.Context(), "completion", func(ctx context.Context, c *client.Client) (err error) {
		names, err = find(ctx, c)
		return err
	})
	return names
}

// Complete returns the completion of a kind of names, for commands whose arguments depend on each other.
func (p *Program) Complete(kind string, cmd *cobra.Command, prefix string) ([]string, cobra.ShellCompDirective) {
	return p.names(kind, &scope{p: p, cmd: cmd, prefix: prefix})
}
