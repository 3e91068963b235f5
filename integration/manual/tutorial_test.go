//go:build unix

package manual

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/internal/tutorial"
	"github.com/perdure/perdure/internal/testtier"
)

// TestTutorialQuotesItsPrograms finds the lines of each snippet in its program, in the same order.
// The program may have others between them, and the snippet may have comments of its own.
func TestTutorialQuotesItsPrograms(t *testing.T) {
	for _, step := range tutorial.Steps(t) {
		for _, snippet := range step.Snippets {
			rest := linesOfCode(snippet.Source)
			for _, line := range linesOfCode(snippet.Text) {
				at := slices.Index(rest, line)
				if at < 0 {
					t.Errorf("%s, %s: %s lacks this line, or has it earlier:\n%s", tutorial.Page, step.Title, snippet.Program, line)
					break
				}
				rest = rest[at+1:]
			}
		}
	}
}

func linesOfCode(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "//") && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// TestTutorial follows the tutorial in Go.
func TestTutorial(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	r := newReader(t, page{name: tutorial.Page}, install(t), nil)
	r.run(tutorial.Command(t, "perdure dev --"))
	r.environ = append(r.environ, "PERDURE_DEV_DATA=tutorial") // the servers have free ports, which commands find there
	servers := r.addresses()
	tutorial.Follow(t, "go", tutorial.Command(t, "go run "), func(t *testing.T, command string) string {
		// The reader's patience does not apply, because go run first builds the program.
		command = fmt.Sprintf("go -C examples/tutorial/go %s %s", strings.TrimPrefix(command, "go "), servers)
		var logged strings.Builder // the client logs the failures of the step with retries
		program := r.command(t.Context(), command, nil)
		program.Stderr = &logged
		out, err := program.Output()
		if err != nil {
			t.Fatalf("%s ended with %v, and printed:\n%s%s", command, err, out, &logged)
		}
		return string(out)
	})
	if letters := r.run(tutorial.Command(t, "perdure deadletter ")); strings.Count(letters, "no pineapple") != tutorial.Runs {
		t.Errorf("each run must leave one dead letter; there are\n%s", letters)
	}
}
