//go:build unix

package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPrepareNamesTheUser(t *testing.T) {
	// Not even root can write below a file.
	file := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("change its owner to the server's user (id %d)", os.Geteuid())
	if err := Prepare("data", file); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
