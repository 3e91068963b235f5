package cli

import (
	"bytes"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"
)

// A script that asks for JSON parses standard error too, so one line of advice would hide the error behind it.
// Commands print their notes as text, and need not know. The invariant: with -o json, standard error has only
// JSON objects, unless it is a terminal. For example, the line "perdure: standing by" becomes {"note":"standing by"}.

// noteWriter writes each line of text as a JSON object. Several goroutines may write.
type noteWriter struct {
	w     io.Writer
	mu    sync.Mutex
	begun []byte // of a line without its end
}

// NotesAsJSON turns the text on standard error into JSON, if the user of cmd has asked for that format.
func (p *Program) NotesAsJSON(cmd *cobra.Command) {
	if cmd.Flags().ShorthandLookup("o") == nil || !p.wantsJSON(cmd) {
		return
	}
	if IsTerminal(p.Stderr) {
		return
	}
	p.Stderr = &noteWriter{w: Unescaped(p.Stderr)}
	cmd.Root().SetErr(p.Stderr)
}

func (n *noteWriter) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.begun = append(n.begun, b...)
	for {
		line, rest, whole := bytes.Cut(n.begun, []byte("\n"))
		if !whole {
			return len(b), nil
		}
		n.begun = rest
		note := strings.TrimPrefix(strings.TrimSpace(string(line)), "perdure: ")
		if note == "" {
			continue
		}
		if err := WriteJSONLine(n.w, map[string]string{"note": note}); err != nil {
			return 0, err
		}
	}
}
