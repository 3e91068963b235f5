package cli

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
)

// A variable with only the name of its flag lets a new flag capture a variable that scripts set for another command.
// So only a fixed list of flags has short variables. Any other flag gets a variable with the name of its command.

//go:embed short_variables.txt
var shortVariables string

// shortFlags has some commands, each with the flags that have short variables.
var shortFlags = sync.OnceValue(func() map[string][]string {
	all := map[string][]string{}
	for line := range strings.Lines(shortVariables) {
		if command, flags, _ := strings.Cut(line, ":"); line[0] != '#' {
			all[command] = strings.Fields(flags)
		}
	}
	return all
})

// commandName returns the words that select a command, such as "map ls".
func commandName(cmd *cobra.Command) string {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	return name
}

var underscores = strings.NewReplacer("-", "_", " ", "_")

// variable returns the variable for some words: those of a flag, perhaps after those of its command.
func variable(words string) string {
	return "PERDURE_" + strings.ToUpper(underscores.Replace(words))
}

// EnvName returns the name of the environment variable for a flag of a command, or for an alias of a flag.
func EnvName(cmd *cobra.Command, flag string) string {
	if _, own := cmd.Annotations[OwnEnvironment]; own {
		return variable(flag)
	}
	command := commandName(cmd)
	short, released := shortFlags()[command]
	f, connection := cmd.Flags().Lookup(flag), false
	if f != nil {
		_, connection = f.Annotations[forConnection]
	}
	switch {
	case connection || slices.Contains(short, flag):
		return shortVariable(cmd, flag)
	case !released && f != nil && f.Shorthand == "o":
		return variable("output") // no released script runs this command
	}
	return variable(command + " " + flag)
}

// shortVariable is EnvName for a flag of shortFlags. If the same flag has another meaning in another command,
// the name contains a word of the command: a variable that is set for pub --connect must not affect bench, nor
// one for server --data affect dev.
func shortVariable(cmd *cobra.Command, flag string) string {
	switch {
	case flag == "print":
		return variable("output") // the same variable as for -o of other commands
	case (flag == "file" || flag == "output") && cmd.Flags().Lookup("print") != nil:
		return variable(cmd.Name() + "-" + flag) // this --output is an alias of --file
	}
	switch flag {
	case "proxy", "region", "tls-ca", "tls-cert", "tls-key", "tls-dir", "user", "password-file", "token-file", "plain-login":
		return variable("client-" + flag) // the variables without client are those of a server
	}
	top, _, _ := strings.Cut(commandName(cmd), " ")
	if top == "bench" && flag != "output" || top == "dev" && flag == "data" || top == "demo" && flag == "count" {
		return variable(top + "-" + flag)
	}
	return variable(flag)
}
