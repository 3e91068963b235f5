package usercmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// On Windows, "echo secret > file" writes a space behind the password.
func TestNewPasswordWithASpace(t *testing.T) {
	const saved = "secret \r\n"
	path := filepath.Join(t.TempDir(), "password.txt")
	if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{path, ""} {
		var said strings.Builder
		cmd := &cobra.Command{}
		cmd.SetIn(strings.NewReader(saved))
		cmd.SetErr(&said)
		if password, err := newPassword(cmd, file, "ann"); err != nil || password != "secret " || !strings.Contains(said.String(), "has a space") {
			t.Errorf("file %q: %q, %v; the command says %q", file, password, err, said.String())
		}
	}
}
