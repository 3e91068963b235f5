package tutorial

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	// Page is the path of the tutorial in the repository.
	Page = "docs/start/patterns.md"
	// Runs is how often Follow runs each program. The second run meets what the first has left.
	Runs = 2

	checkout = "../.." // as the tests of a package in integration see it
)

// Languages are those of the snippets, as their blocks name them.
var Languages = []string{"go", "python", "ts", "java"}

// A Step is a section of the page.
type Step struct {
	Title    string
	Output   string
	Snippets map[string]Snippet // by language
}

// A Snippet is a block with lines of a program.
type Snippet struct {
	Text    string
	Program string // the absolute path of its source file
	Source  string // the content of that file
}

// name returns the word by which a command names the program.
func (s Snippet) name() string {
	if filepath.Base(s.Program) == "main.go" {
		return filepath.Base(filepath.Dir(s.Program))
	}
	return strings.TrimSuffix(filepath.Base(s.Program), filepath.Ext(s.Program))
}

var (
	numbered = regexp.MustCompile(`^\d`) // the title of a step
	snippet  = regexp.MustCompile("(?s)\\]\\(([^()]+)\\)\n\n```(\\w+)\n(.*?)```")
	output   = regexp.MustCompile("(?s)```text\n(.*?)```")
)

// Steps reads the page. It ends the test if a step lacks a language or its output, or has a further block.
func Steps(t *testing.T) []Step {
	t.Helper()
	page, err := filepath.Abs(filepath.Join(checkout, Page))
	if err != nil {
		t.Fatal(err)
	}
	var steps []Step
	for _, section := range strings.Split(read(t, page), "\n## ")[1:] {
		title, _, _ := strings.Cut(section, "\n")
		if !numbered.MatchString(title) && !strings.Contains(section, "```") {
			continue
		}
		printed := output.FindStringSubmatch(section)
		if printed == nil || strings.Count(section, "```") != 2*(len(Languages)+1) {
			t.Fatalf("%s, %s: a step has one block for each of %v, and one of language text", Page, title, Languages)
		}
		step := Step{Title: title, Output: printed[1], Snippets: map[string]Snippet{}}
		for _, m := range snippet.FindAllStringSubmatch(section, -1) {
			program := filepath.Join(filepath.Dir(page), m[1])
			step.Snippets[m[2]] = Snippet{Text: m[3], Program: program, Source: read(t, program)}
		}
		for _, language := range Languages {
			if step.Snippets[language].Text == "" {
				t.Fatalf("%s, %s: no block of language %s follows a link to its program", Page, title, language)
			}
		}
		steps = append(steps, step)
	}
	if len(steps) == 0 {
		t.Fatalf("%s has no step", Page)
	}
	return steps
}

// Command returns the first command of the page that begins with prefix. It stands between backticks, or begins a block.
func Command(t *testing.T, prefix string) string {
	t.Helper()
	m := regexp.MustCompile("`(?:sh\n)?(" + regexp.QuoteMeta(prefix) + "[^`#\n]*)").FindStringSubmatch(read(t, filepath.Join(checkout, Page)))
	if m == nil {
		t.Fatalf("%s has no command that begins with %q", Page, prefix)
	}
	return strings.TrimSpace(m[1])
}

// Follow runs the programs of a language in the order of the page, and compares their output with the page.
// first is the page's command for the first step; the other steps get it with the name of their program.
// run returns the standard output and error of a command. It ends its test if the command fails.
func Follow(t *testing.T, language, first string, run func(t *testing.T, command string) string) {
	t.Helper()
	steps := Steps(t)
	before, after, ok := strings.Cut(first, steps[0].Snippets[language].name())
	if !ok {
		t.Fatalf("%s: %s does not run %s", Page, first, steps[0].Snippets[language].Program)
	}
	for _, step := range steps {
		t.Run(step.Title, func(t *testing.T) {
			command := before + step.Snippets[language].name() + after
			for i := range Runs {
				if got := run(t, command); got != step.Output {
					t.Fatalf("run %d of %s printed\n%s\nbut %s shows\n%s", i+1, command, got, Page, step.Output)
				}
			}
		})
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
