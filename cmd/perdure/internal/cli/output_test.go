package cli

import (
	"errors"
	"io"
	"testing"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space left") }

// The error of a failed write is the same, whether a command returns it or ignores it.
func TestFailedWriteSaysThatOutputIsIncomplete(t *testing.T) {
	const want = "the output is incomplete: no space left"
	for _, output := range []Format{FormatTable, FormatJSON} {
		p, out := NewProgram(nil, nil, fullDisk{}, io.Discard, nil)
		for _, err := range []error{p.Printf(output, 7, "seven\n"), out.Failed()} {
			if err == nil || err.Error() != want {
				t.Errorf("-o %s: %v", output, err)
			}
		}
	}
}
