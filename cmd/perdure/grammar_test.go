package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// nouns has the commands for the things of which there are several, each with the first argument of its verbs.
// Operators name the store. Commands that act as a program does name an endpoint.
var nouns = map[string]string{
	"store": "STORE", "durable": "STORE", "deadletter": "STORE",
	"endpoint": "ENDPOINT", "map": "ENDPOINT", "group": "ENDPOINT", "lock": "ENDPOINT",
	"cluster": "CLUSTER", "link": "LINK", "site": "SITE", "server": "SERVER", "dev": "SERVER", "client": "CLIENT", "user": "USER", "context": "CONTEXT",
}

// subjects are the other commands with verbs. They have nothing to list, or several kinds of things.
var subjects = strings.Fields("amqp backup bench log realm state table tls")

// otherVerbs and otherFlags have words that must not be names, each with the word to use.
var (
	otherVerbs = map[string]string{
		"list": "ls", "inspect": "show", "describe": "show", "info": "show", "add": "create", "new": "create",
		"remove": "delete", "rm": "delete", "drop": "delete", "peek": "browse",
	}
	otherFlags = map[string]string{"limit": "count", "matcher": "match", "filter": "match", "kind": "type", "force": "yes"}
)

func TestGrammarOfCommands(t *testing.T) {
	for _, top := range rootFor(t, &cli.Program{}).Commands() {
		if top.GroupID == "" && top.IsAvailableCommand() {
			t.Errorf("%s is in no section of the help", top.CommandPath())
		}
		first, noun := nouns[top.Name()]
		if top.HasSubCommands() && !noun && !slices.Contains(subjects, top.Name()) {
			t.Errorf("%s is neither in nouns nor in subjects", top.CommandPath())
		}
		if noun && !slices.ContainsFunc(top.Commands(), func(c *cobra.Command) bool { return c.Name() == "ls" }) {
			t.Errorf("%s has no ls", top.CommandPath())
		}
		for _, verb := range top.Commands() {
			if word := otherVerbs[verb.Name()]; word != "" {
				t.Errorf("%s: the verb is %s", verb.CommandPath(), word)
			}
			arguments := cli.ArgumentKinds(verb, nil)
			// A cluster has lost the messages, whichever site had them.
			if noun && verb.Name() != "lost" && (len(arguments) > 0 && strings.TrimRight(arguments[0], "].") != first || len(arguments) == 0 && verb.Name() != "ls") {
				t.Errorf("%s: the first argument must be %s", verb.UseLine(), first)
			}
			if verb.Name() == "purge" && (verb.Flag("yes") == nil || verb.Flag("dry-run") == nil) {
				t.Errorf("%s needs --yes and --dry-run", verb.CommandPath())
			}
			if verb.Name() == "ls" && (verb.Flags().ShorthandLookup("o") == nil || !verb.HasAlias("list")) {
				t.Errorf("%s needs -o, and the alias list", verb.CommandPath())
			}
		}
	}
}

func TestGrammarOfFlags(t *testing.T) {
	cli.EachCommand(rootFor(t, &cli.Program{}), func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			// Events have kinds, also in JSON and in the Go client.
			if word := otherFlags[f.Name]; word != "" && cmd.Name()+" --"+f.Name != "events --kind" {
				t.Errorf("%s --%s: the flag is --%s", cmd.CommandPath(), f.Name, word)
			}
			if (f.Name == "output" || f.Shorthand == "o") && (f.Shorthand != "o" || !strings.Contains(f.Value.Type(), "json")) {
				t.Errorf("%s --%s: --output and -o choose a format", cmd.CommandPath(), f.Name)
			}
		})
	})
}

// Help shows one spelling, and one page lists the flags that many commands share.
func TestHelpIsBrief(t *testing.T) {
	_, topic, _ := output(t, "", "help", "connection")
	for _, want := range []string{"--connect ", "[PERDURE_CONNECT]", "--token-file ", "[PERDURE_CLIENT_TLS_CA]"} {
		if !strings.Contains(topic, want) {
			t.Errorf("perdure help connection lacks %s:\n%s", want, topic)
		}
	}
	cli.EachCommand(rootFor(t, &cli.Program{}), func(cmd *cobra.Command) {
		usage := cmd.UsageString()
		if strings.Contains(usage, "Aliases:") || strings.Contains(usage, "Slice ") {
			t.Errorf("%s shows aliases, or the name of a Go type:\n%s", cmd.CommandPath(), usage)
		}
		if cmd.Flags().Lookup("context") != nil && (strings.Contains(usage, "--token-file string") || !strings.Contains(usage, "perdure help connection")) {
			t.Errorf("%s must refer to the connection flags, and not list them:\n%s", cmd.CommandPath(), usage)
		}
	})
}
