package cli

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Interactive reports whether a user can answer questions.
func (p *Program) Interactive() bool {
	f, ok := p.Stdin.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Ask asks a question, and returns the first letter of the answer, in lower case. An end of the input
// is no answer.
func (p *Program) Ask(question string) string {
	fmt.Fprintf(p.Stderr, "%s ", question)
	defer p.line.answered()
	// A reader with a buffer would take the answers to later questions.
	var line strings.Builder
	for one := make([]byte, 1); ; {
		n, err := io.ReadFull(p.Stdin, one)
		if n == 0 || err != nil || one[0] == '\n' {
			break
		}
		line.WriteByte(one[0])
	}
	answer := strings.ToLower(strings.TrimSpace(line.String()))
	return answer[:min(1, len(answer))]
}

// YesFlag declares --yes.
func YesFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("yes", false, "for scripts: do not ask")
}

// CheckYes returns an error if the command would have to ask, and nobody can answer.
func (p *Program) CheckYes(cmd *cobra.Command, yes bool) error {
	if !yes && !p.Interactive() {
		return Usagef(cmd, "nothing was changed: there is no terminal for questions, so give --yes")
	}
	return nil
}

// Editor returns the command of the user's editor.
func (p *Program) Editor() string {
	for _, name := range []string{"VISUAL", "EDITOR"} {
		if value := p.Variable(name); strings.TrimSpace(value) != "" {
			return value
		}
	}
	if runtime.GOOS == "windows" {
		return "notepad"
	}
	return "vi"
}
