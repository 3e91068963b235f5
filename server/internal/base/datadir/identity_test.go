package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIdentityIsRefused(t *testing.T) {
	for what, content := range map[string]string{
		"nothing":        "",
		"no JSON":        "install: 1",
		"cut off":        `{"install": "12", "na`,
		"a bad realm id": `{"install": "12", "name": "s1", "realm": "abc"}`,
		"a bad number":   `{"install": "many", "name": "s1"}`,
		"a changed bit":  `{"install": "12", "name": "s1", "sum": 1}`,
		"no install":     `{"name": "s1"}`,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, identityFile), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenIdentity(dir, "s1"); err == nil || !strings.Contains(err.Error(), identityFile) || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("%s: %v", what, err)
		}
	}
	dir := t.TempDir()
	if _, err := OpenIdentity(dir, "s1"); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenIdentity(dir, "s2"); err == nil || !strings.Contains(err.Error(), `"s1"`) || !strings.Contains(err.Error(), "--data") {
		t.Errorf("of another server: %v", err)
	}
	if _, err := OpenIdentity(filepath.Join(dir, "missing"), "s1"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no directory: %v", err)
	}
}
