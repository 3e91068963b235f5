//go:build unix

package manual

import (
	"path/filepath"
	"testing"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/integration/internal/tutorial"
	"github.com/perdure/perdure/internal/testtier"
)

// TestPages runs the commands and the Go code of every page.
func TestPages(t *testing.T) {
	testtier.Long(t)
	pages := readPages(t)
	files := readFiles(t, pages)
	bin := install(t)
	for _, p := range pages {
		if p.name == tutorial.Page {
			continue // see TestTutorial
		}
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			r := newReader(t, p, bin, files)
			if prepare := preparations[p.name]; prepare != nil {
				prepare(r)
			}
			for _, b := range p.blocks {
				r.followBlock(b)
			}
			r.finishCode()
		})
	}
}

// install builds the program, and returns the directory that has it.
func install(t *testing.T) string {
	return filepath.Dir(harness.Program(t))
}
