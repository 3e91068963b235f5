package cli

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
)

// Up to release 0.3.0, a variable had only the name of its flag. So a new flag could capture a variable that
// scripts set for another command. These flags keep their short variables. A later flag gets a variable
// with the name of its command, and needs no code for that.

//go:embed short_variables.txt
var shortVariables string

// shortFlags has the commands of release 0.3.0, each with the flags that have short variables.
var shortFlags = sync.OnceValue(func() map[string][]string {
	all := map[string][]string{}
	for line := range strings.Lines(shortVariables) {
		if command, flags, _ := strings.Cut(line, ":"); line[0] != '#' {
			all[command] = strings.Fields(flags)
		}
	}
	return all
})

// changedVariables has, for a command, the variables that release 0.2.0 read only for other commands. It omits
// settings with one meaning everywhere, such as PERDURE_CONNECT or PERDURE_YES, if the command was new.
var changedVariables = map[string][]string{
	"dev":           {"PERDURE_STANDBY"},
	"events":        {"PERDURE_COUNT"},
	"map ls":        {"PERDURE_COUNT"},
	"realm can-i":   {"PERDURE_DURABLE"},
	"realm history": {"PERDURE_COUNT"},
	"site lost":     {"PERDURE_STORE"},
	"site release":  {"PERDURE_CLUSTER"},
	"site switch":   {"PERDURE_CLUSTER"},
	"state diff":    {"PERDURE_COUNT"},
	"state export":  {"PERDURE_MATCH"},
	"store export":  {"PERDURE_MATCH"},
	"sub":           {"PERDURE_EARLIEST", "PERDURE_FROM_ID", "PERDURE_FROM_TIME"},
}

// changedMeaning reports whether a variable with this value meant something else to a script for release 0.2.0.
func changedMeaning(cmd *cobra.Command, name, value string) bool {
	command := commandName(cmd)
	if command == "sub" && name == "PERDURE_DURABLE" {
		return strings.Contains(value, ",") // that was one name
	}
	return slices.Contains(changedVariables[command], name)
}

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

// shortVariable is EnvName for a flag of release 0.3.0. If the same flag has another meaning in another command,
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
