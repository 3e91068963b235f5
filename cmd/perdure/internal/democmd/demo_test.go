package democmd

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// After a failure the servers' files remain, because their logs may explain it.
func TestDemoFailed(t *testing.T) {
	dir := t.TempDir()
	cause := errors.New("server s2 ended")
	err := demoFailed(t.Context(), dir, demoOptions{}, cause)
	if !errors.Is(err, cause) || !strings.Contains(err.Error(), dir) {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(dir); err != nil {
		t.Error(err)
	}
}
