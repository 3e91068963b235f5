package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestSecretsAsEchoWritesThem(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret.txt")
	for text, want := range map[string]string{"hunter2 \r\n": "a space", "\thunter2": "a space", `"hunter2"`: "quotes", "hunter2 too\r\n": "", `"`: ""} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		cmd := &cobra.Command{}
		cmd.SetErr(&said)
		password, err := (&login{passwordFile: file}).password(t.Context(), cmd, true)
		if err != nil || password != strings.TrimRight(text, "\r\n") {
			t.Errorf("%q is read as %q: %v", text, password, err)
		}
		if got := said.String(); (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: the command says %q, want %q", text, got, want)
		}
		if token, err := readToken(file); err != nil || token != strings.TrimSpace(text) {
			t.Errorf("%q is read as the token %q: %v", text, token, err)
		}
	}
}
