package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/docpage"
	"github.com/perdure/perdure/server"
)

// block is a fenced block of a page.
type block struct {
	file string
	line int // number of its first line of text
	lang string
	text string
}

func (b block) String() string { return fmt.Sprintf("%s:%d", b.file, b.line) }

// pages returns the README and the pages for users, by path.
func pages(t *testing.T) map[string]string {
	t.Helper()
	texts, err := docpage.Pages("../..")
	if err != nil {
		t.Fatal(err)
	}
	return texts
}

// blocks returns the fenced blocks of all pages in one of the languages.
func blocks(t *testing.T, langs ...string) []block {
	t.Helper()
	var found []block
	for file, text := range pages(t) {
		var open *block
		n := 0
		for line := range strings.Lines(text) {
			n++
			lang, fence := strings.CutPrefix(line, "```")
			switch {
			case fence && open == nil:
				open = &block{file: file, line: n + 1, lang: strings.TrimSpace(lang)}
			case fence:
				if slices.Contains(langs, open.lang) {
					found = append(found, *open)
				}
				open = nil
			case open != nil:
				open.text += line
			}
		}
		if open != nil {
			t.Errorf("%s: the block is not closed", open)
		}
	}
	if len(found) == 0 {
		t.Fatalf("no page has a block of %s", strings.Join(langs, " or "))
	}
	return found
}

// snippetPackages are the packages that programs and snippets may import.
var snippetPackages = []string{
	"context", "errors", "fmt", "log", "os", "os/signal", "syscall", "testing", "time",
	"github.com/perdure/perdure/client", "github.com/perdure/perdure/client/tracing", "github.com/perdure/perdure/client/backup", "github.com/perdure/perdure/client/importer", "github.com/perdure/perdure/message",
	"github.com/perdure/perdure/perduretest",
}

// program returns the block as a whole file. A snippet becomes the body of a function that
// has a context, a client, a publisher and a subscription.
func (b block) program() string {
	if strings.Contains("\n"+b.text, "\npackage ") { // a comment may come first
		return fmt.Sprintf("//line %s:%d\n%s", b.file, b.line, b.text)
	}
	var imports strings.Builder
	for _, path := range snippetPackages {
		if regexp.MustCompile(`\b` + path[strings.LastIndex(path, "/")+1:] + `\.`).MatchString(b.text) {
			fmt.Fprintf(&imports, "import %q\n", path)
		}
	}
	return fmt.Sprintf(`package snippet
import (
	c0 "context"
	c1 "github.com/perdure/perdure/client"
)
%sfunc _(ctx c0.Context, c *c1.Client, p *c1.Publisher, s *c1.Subscription) error {
	{
//line %s:%d
%s
	}
	return nil
}
`, imports.String(), b.file, b.line, b.text)
}

// TestGoSnippetsCompile checks the types of every Go program and snippet of the pages.
func TestGoSnippetsCompile(t *testing.T) {
	list := exec.Command("go", append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}}={{.Export}}"}, snippetPackages...)...)
	out, err := list.Output()
	if err != nil {
		t.Fatalf("%v: %v", list, err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		exports[path] = file
	}
	fset := token.NewFileSet()
	from := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		text, err := os.ReadFile(exports[path])
		return io.NopCloser(bytes.NewReader(text)), err
	})
	for _, b := range blocks(t, "go") {
		if strings.HasSuffix(b.file, "patterns.md") {
			continue // it quotes whole programs, which integration/manual compares and runs
		}
		file, err := parser.ParseFile(fset, b.file, b.program(), parser.SkipObjectResolution)
		if err != nil {
			t.Error(err)
			continue
		}
		check := types.Config{Importer: from, Error: func(err error) { t.Error(err) }}
		_, _ = check.Check("snippet", fset, []*ast.File{file}, nil) // Error has reported it
	}
}

var (
	// invocation finds perdure where a shell would run it.
	invocation = regexp.MustCompile(`(?:^|[|;(]\s*|&& |go run \./cmd/)perdure ([^|;)]*)`)
	codeSpan   = regexp.MustCompile("`(perdure [^`]+)`")
	// placeholder matches words that stand for others.
	placeholder = regexp.MustCompile(`^(\.\.\.|COMMAND|SCENARIO)$`)
)

// TestDocumentedCommandsExist parses every perdure command of the pages: its
// subcommands and flags exist. Commands in blocks have valid arguments, too.
func TestDocumentedCommandsExist(t *testing.T) {
	tree := root(&cli.Program{})
	found := 0
	for _, b := range blocks(t, "sh") {
		for line := range strings.Lines(strings.ReplaceAll(b.text, "\\\n", " ")) {
			for _, m := range invocation.FindAllStringSubmatch(line, -1) {
				found++
				if err := checkCommand(tree, m[1], true); err != nil {
					t.Errorf("%s: %s: %v", b, strings.TrimSpace(line), err)
				}
			}
		}
	}
	for file, text := range pages(t) {
		for _, m := range codeSpan.FindAllStringSubmatch(text, -1) {
			found++
			if err := checkCommand(tree, strings.TrimPrefix(strings.Join(strings.Fields(m[1]), " "), "perdure "), false); err != nil {
				t.Errorf("%s: %s: %v", file, m[1], err)
			}
		}
	}
	if found < 100 {
		t.Errorf("found %d commands; the pattern is wrong", found)
	}
}

// checkCommand parses what follows the word perdure. If whole is false, arguments
// may be missing.
func checkCommand(tree *cobra.Command, line string, whole bool) error {
	var args []string
	for word := range strings.FieldsSeq(line) {
		if strings.HasPrefix(word, "#") || strings.HasPrefix(word, ">") || word == "<" {
			break
		}
		if placeholder.MatchString(word) {
			whole = false
			continue
		}
		args = append(args, strings.Trim(word, `'"`))
	}
	return checkArguments(tree, args, whole)
}

// checkArguments is checkCommand for the words of a command.
func checkArguments(root *cobra.Command, args []string, whole bool) error {
	root.InitDefaultHelpCmd()
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if err := parseAgain(cmd, rest); errors.Is(err, pflag.ErrHelp) {
		return nil
	} else if err != nil {
		return err
	}
	if !whole && (!cmd.HasSubCommands() || cmd.Flags().NArg() == 0) {
		return nil
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// TestDocumentedServerConfiguration loads the configuration file of docs/reference/settings.md.
func TestDocumentedServerConfiguration(t *testing.T) {
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	server.Flags(flags)
	loaded := 0
	for _, b := range blocks(t, "yaml") {
		if b.file != "docs/reference/settings.md" {
			continue
		}
		loaded++
		file := filepath.Join(t.TempDir(), "server.yaml")
		if err := os.WriteFile(file, []byte(b.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := server.LoadConfig(flags, []string{"PERDURE_CONFIG=" + file}); err != nil {
			t.Errorf("%s: %v", b, err)
		}
	}
	if loaded == 0 {
		t.Error("docs/reference/settings.md has no configuration file")
	}
}
