package realmcmd

import (
	"errors"
	"io"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// fullDisk accepts no data.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space left") }

func TestChangesOnFullDisk(t *testing.T) {
	if err := printChanges((&cli.Program{Stdout: fullDisk{}, Stderr: io.Discard}), "f", "applied as", &Impact{Plan: &client.Plan{}}, cli.FormatTable); err == nil {
		t.Error("a failed write is not noticed")
	}
}
