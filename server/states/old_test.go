package states

import (
	"context"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

func newStates(dir string) *States {
	return New(Options{Server: "s1", Dir: dir, Logger: slog.New(slog.DiscardHandler), Realm: func() (*catalog.View, <-chan struct{}) { return nil, nil }})
}

// The server must find each file that it saves for an epoch, however long the names are.
func TestNamesOfEpochFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"main", "ä", strings.Repeat("long", 16)} {
		saved, aside := BeginningOf(65535).File(name, name+"-1"), Name{Kind: Absent, Number: 65535}.File(name, name+"-1")
		if checkName(saved) != nil || checkName(saved+loadedSuffix) != nil || checkName(aside) != nil {
			t.Errorf("clients cannot name %s and %s", saved, aside)
		}
		if !isOld(saved+loadedSuffix) || !isOld(aside) || isOld(saved) {
			t.Errorf("%s and %s: which of them are old?", saved, aside)
		}
	}
}

// A second state of a service gets another name, which says the same about it.
func TestNoStateReplacesOneThatIsSetAside(t *testing.T) {
	t.Parallel()
	s := newStates(t.TempDir())
	for _, name := range []string{"main", strings.Repeat("long", 16)} {
		for _, want := range []Name{{Kind: Absent, Number: 7}, {Kind: Absent, Number: 7, Recovered: true}, {Kind: Astray, Number: 7}} {
			first := want.File(name, name)
			if got := s.Unused(first, math.MaxUint64); got != first {
				t.Errorf("the first state is %s, want %s", got, first)
			}
			if err := os.WriteFile(filepath.Join(s.options.Dir, first), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			second := s.Unused(first, math.MaxUint64)
			if second == first || checkName(second) != nil || !isOld(second) {
				t.Errorf("%s follows %s", second, first)
			}
			if got := ParseName(second); got.Kind != want.Kind || got.Recovered != want.Recovered {
				t.Errorf("%s is of another kind than %s", second, first)
			}
		}
	}
}

// Only states of earlier epochs can be deleted.
func TestDiscard(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newStates(dir)
	for name, old := range map[string]bool{
		"main.main-1.state": false, "main.main-1.state.loaded": false, "main.main-1.epoch-1.17.state": false,
		"main.main-1.epoch-1.17.state.loaded": true, "main.main-1.epoch-1.17.state.loaded.2": true, "main.main-1.before-epoch-1.state.set-aside": true,
		"../x.set-aside": false,
	} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		err := s.Discard(name)
		if _, there := os.Stat(path); (there == nil) == old || (err == nil) != old {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Another server copies a file as a whole, or not at all.
func TestFetch(t *testing.T) {
	t.Parallel()
	there, here := newStates(t.TempDir()), newStates(t.TempDir())
	content := strings.Repeat("0123456789abcdef", pieceBytes/16+1)
	if err := os.WriteFile(filepath.Join(there.options.Dir, "a.state"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	pieces := 0
	read := func(_ context.Context, offset int64) ([]byte, error) {
		pieces++
		return there.Piece("a.state", offset)
	}
	// The bytes arrive, but they are not a state.
	if err := here.Fetch(t.Context(), "b.state", "00", read); err == nil {
		t.Error("a file without a state is accepted")
	}
	if got, _ := os.ReadFile(filepath.Join(here.options.Dir, "b.state")); len(got) > 0 {
		t.Errorf("%d bytes of it stay", len(got))
	}
	if pieces != 3 {
		t.Errorf("it was read in %d pieces, want 2 and the end", pieces)
	}
	if err := here.Fetch(t.Context(), "../b.state", "00", read); err == nil {
		t.Error("a path is accepted")
	}
}
