package wholefile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// wantOnly checks that path is the only file in its directory, and has this content.
func wantOnly(t *testing.T, path, content string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != content {
		t.Errorf("the file has %q, want %q: %v", got, content, err)
	}
	if files, err := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 {
		t.Errorf("the directory has %v: %v", files, err)
	}
}

func TestReplaceKeepsNoBackup(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for content, perm := range map[string]fs.FileMode{"private": 0o600, "for all": 0o664} {
		if err := Replace(path, []byte(content), perm); err != nil {
			t.Fatal(err)
		}
		wantOnly(t, path, content)
		if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != perm {
			t.Errorf("%s: %v, %v", content, info, err)
		}
	}
	if err := Replace(filepath.Join(path+"-missing", "file"), nil, 0o600); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a directory: %v", err)
	}
}

func TestReplaceWith(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path+".new", []byte("left by a crash"), 0o600); err != nil {
		t.Fatal(err)
	}
	write := func(content string, failure error) error {
		return ReplaceWith(path, func(w io.Writer) error {
			_, err := io.WriteString(w, content)
			return errors.Join(err, failure)
		})
	}
	if err := write("first", nil); err != nil {
		t.Fatal(err)
	}
	wantOnly(t, path, "first")
	if err := write("sec", io.ErrShortWrite); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("a failed write: %v", err)
	}
	wantOnly(t, path, "first")
}
