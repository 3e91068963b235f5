package contexts

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

const edited = `# My realms.
current: prod
contexts:
  # Ask before you change it.
  prod:
    connect:
      - a:7400
      - "[::1]:7400"
    tls-dir: ~/tls
    user: 007 # the service account
    password_file: secrets/prod
    timeout: 2 min
  eu.2:
    connect: b:7400, c:7400 # two of three
    region:
`

func saved(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "contexts.yaml")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadAsEditorsSaveIt(t *testing.T) {
	windows := strings.ReplaceAll(edited, "\n", "\r\n")
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(windows)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for name, text := range map[string]string{"plain": edited, "BOM and CRLF": "\ufeff" + windows, "UTF-16": string(wide), "marked": "---\n" + edited} {
		f, err := Read(saved(t, text))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		c, err := f.Find(f.Current)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for key, want := range map[string]string{
			"connect": "a:7400,[::1]:7400", "user": "007", "tls_dir": filepath.Join("home", "tls"), "password_file": filepath.Join("dir", "secrets", "prod"), "tls_ca": "",
		} {
			if got := c.Value(key, "dir", "home"); got != want {
				t.Errorf("%s: %s is %q, want %q", name, key, got, want)
			}
		}
	}
	for _, text := range []string{"", "\n", "# nothing yet\n", "contexts:\n", "current: none\ncontexts: {}\n"} {
		if f, err := Read(saved(t, text)); err != nil || f.Current != "" || len(f.Contexts) > 0 {
			t.Errorf("%q: %+v, %v", text, f, err)
		}
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	const begin = "contexts:\n  p:\n    connect: a:1\n"
	for text, want := range map[string]string{
		begin + "    tls_cs: x\n":                     `:4: unknown key "tls_cs"; did you mean tls_ca?`,
		begin + "    password: hunter2\n":             ":4: a context holds no secrets",
		begin + "    password: \"hunter2\n":           ":4: this is not YAML",
		begin + "    user: [a, b]\n":                  ":4: want a single value",
		begin + "    timeout: 5\n":                    `:2: context p: timeout "5"`,
		begin + "    password_file: x\n":              "give user too",
		begin + "  p:\n    connect: b:1\n":            ":4: ",
		"contexts:\n  p:\n    user: x\n":              "connect is missing",
		"contexts:\n  p:\n    connect: u:hunter2@a:1": "an address has no user",
		"contexts:\n  none:\n    connect: a:1\n":      "stands for no context",
		"contexts:\n- p\n":                            ":2: want lines of the form",
		strings.Repeat("#", maxBytes+1):               "has more than",
	} {
		if _, err := Read(saved(t, text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.60q: %v, want %s", text, err, want)
		}
	}
}

func TestChangeKeepsCommentsAndLinks(t *testing.T) {
	target := saved(t, edited)
	link := filepath.Join(t.TempDir(), "link.yaml")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	odd := Context{Name: "1.50", Values: map[string]string{"connect": "[::1]:1", "description": "a: b # c", "user": "null", "tls_ca": `C:\tls\ca.crt`}}
	now := time.Date(2026, 3, 4, 10, 0, 0, 0, time.UTC)
	if err := Change(link, func(f *File) error {
		f.Contexts = append(f.Contexts, odd)
		f.Select(odd.Name, now)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	f, err := Read(target)
	if err != nil || f.Current != "1.50" || f.Previous != "prod" || !f.SelectedAt.Equal(now) || f.Contexts[2].Values["user"] != "null" {
		t.Fatalf("%+v, %v", f, err)
	}
	for _, comment := range []string{"# My realms.", "# Ask before you change it.", "# the service account", "# two of three"} {
		if !strings.Contains(string(f.text), comment) {
			t.Errorf("%q is not in\n%s", comment, f.text)
		}
	}
	if info, err := os.Stat(target); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	if err := Change(link, func(f *File) error { f.Remove("prod"); return nil }); err != nil {
		t.Fatal(err)
	}
	if f, err := Read(link); err != nil || f.Previous != "" || len(f.Contexts) != 2 || !strings.Contains(string(f.text), "# My realms.") {
		t.Errorf("%s, %v", f.text, err)
	}
}

func TestChangeKeepsCommentsThatLoseTheirKeys(t *testing.T) {
	path := saved(t, "# one\ncontexts:\n  p:\n    connect:\n      - a:1 # two\n    tls-dir: x # three\n    region: # four\n  # five\n  q:\n    connect: b:1\n# six\n")
	for range 3 {
		if err := Change(path, func(f *File) error { f.Remove("q"); return nil }); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		for _, comment := range strings.Fields("one two three four five six") {
			if err != nil || strings.Count(string(text), "# "+comment) != 1 {
				t.Fatalf("%v; want the comment %s once in\n%s", err, comment, text)
			}
		}
	}
}

func TestFailedChangeLeavesTheFile(t *testing.T) {
	refused := errors.New("refused")
	for _, text := range []string{edited, "contexts: ["} {
		path := saved(t, text)
		err := Change(path, func(f *File) error { f.Remove("prod"); return refused })
		now, _ := os.ReadFile(path)
		files, _ := os.ReadDir(filepath.Dir(path))
		if err == nil || string(now) != text || len(files) != 1 {
			t.Errorf("%v, %d files, %q", err, len(files), now)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(edited))
	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := parse(text)
		if err != nil {
			return
		}
		if written, err := file.format(); err == nil {
			if again, err := parse(written); err != nil || !file.equal(again) {
				t.Errorf("%q became %q: %v", text, written, err)
			}
		}
	})
}
