package main

import (
	"io"
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestOpsHostsAreNames(t *testing.T) {
	var log strings.Builder
	code := run(t.Context(), []string{"server", "--ops-hosts", "http://perdure.example:7402"}, strings.NewReader(""), io.Discard, &log, nil)
	if code != cli.ExitUsage || !strings.Contains(log.String(), "without scheme and port") {
		t.Errorf("ended with %d, said %s", code, log.String())
	}
}
