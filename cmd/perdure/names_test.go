package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// freeArguments are the words of usage lines that name nothing which exists on servers.
var freeArguments = strings.Fields("TEXT BODY KEY VALUE ID ADDRESS HOST PORT MATCHER COMMAND")

// ownArguments are the words of usage lines that commands complete themselves.
var ownArguments = strings.Fields("CLIENT COMPONENT LETTERS LEVEL PERMISSION POLICY QUEUE REASON REV TYPE")

// freeFlags are the flags with texts that name nothing which exists on servers.
var freeFlags = strings.Fields(`
	allow at back clients config connect cursor data definitions description dir field file from from-file from-id from-time header host ids if-revision
	if-version jsonl
	key listen log-dir map map-server match new-password-file output owner password-file peers place prefix publish-key realm search servers session since
	subject subscriber table-tls-ca table-tls-cert table-tls-key tls-ca tls-cert tls-dir tls-key token-file until-id yes-lose-data`)

// Every argument and every flag with a text either has a completion, or is listed here as one
// that needs none. So the author of a new command has to decide.
func TestNamesAreCompleted(t *testing.T) {
	used := map[string]bool{}
	cli.EachCommand(root(&cli.Program{}), func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "perdure ")
		used[path] = true
		for _, word := range cli.ArgumentKinds(cmd, names) {
			bare := strings.TrimRight(word, "].")
			if !cli.KnownKind(word) && !slices.Contains(freeArguments, bare) && !slices.Contains(ownArguments, bare) {
				t.Errorf("%s: nothing completes %s; say in names.go what it names", path, word)
			}
		}
		// These start servers, or configure connections, so they have no servers to ask.
		if path == "server" || path == "context create" || strings.HasPrefix(path, "bench ") {
			return
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			used[path+" --"+f.Name] = true
			named := strings.HasPrefix(f.Value.Type(), "string") || strings.HasSuffix(f.Name, "revision")
			free := slices.Contains(freeFlags, f.Name) || names[path+" --"+f.Name] == "TEXT"
			if _, has := cmd.GetFlagCompletionFunc(f.Name); named && !has && !free {
				t.Errorf("%s: nothing completes --%s; say in names.go what it names", path, f.Name)
			}
		})
	})
	for key := range names {
		if !used[key] {
			t.Errorf("names.go has %q, which does not exist", key)
		}
	}
}
