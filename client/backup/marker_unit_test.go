package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The marker is written to the byte, and lists what it has listed before and more.
func TestMarker(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	dir := Dir(path)
	w := &writer{dir: dir}
	for _, names := range [][]string{{"realm.yaml", "a.state"}, {"realm.yaml", "b.state"}} {
		if err := w.claim(t.Context(), names...); err != nil {
			t.Fatal(err)
		}
	}
	const want = "This directory holds an incomplete backup of Perdure. The next backup replaces these files:\nrealm.yaml\na.state\nb.state\n"
	if text, err := os.ReadFile(filepath.Join(path, "incomplete-backup.txt")); err != nil || string(text) != want {
		t.Errorf("the marker is %q, %v", text, err)
	}
	if listed, err := vacant(t.Context(), dir); err != nil || !slices.Equal(listed, []string{"realm.yaml", "a.state", "b.state"}) {
		t.Errorf("the marker lists %q, %v", listed, err)
	}
	for text, ours := range map[string]bool{"": true, want[:20]: true, "my own notes\n": false} {
		if err := os.WriteFile(filepath.Join(path, "incomplete-backup.txt"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if listed, err := vacant(t.Context(), dir); len(listed) > 0 || ours && err != nil || !ours && !errors.Is(err, Occupied) {
			t.Errorf("the marker %q lists %q, %v", text, listed, err)
		}
	}
}
