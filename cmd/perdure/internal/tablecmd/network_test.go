package tablecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// The check opens no socket.
func TestListeningFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"":                                     "<nil>",
		"--listen [::1]:7500":                  "<nil>",
		"--listen :7500 --insecure":            "<nil>",
		"--listen :7500":                       "there is no TLS",
		"--listen 0.0.0.0:7500":                "there is no TLS",
		"--listen 7500":                        "HOST:PORT",
		"--allow=":                             "is empty",
		"--allow ada":                          "needs certificates",
		"--table-tls-cert c --table-tls-key k": "needs all of",
		"--table-tls-cert c --table-tls-key k --table-tls-ca a": "--allow '*'",
	} {
		var l listening
		cmd := new(cobra.Command)
		l.flags(cmd, "127.0.0.1:7500")
		if err := cmd.ParseFlags(strings.Fields(flags)); err != nil {
			t.Fatal(err)
		}
		if _, err := l.secure(cmd, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", flags, err, want)
		}
	}
}
