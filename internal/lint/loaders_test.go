package lint

import (
	"go/ast"
	"strings"
	"testing"
)

// loadsUnreserved returns the places at which a handler of calls reads the log, unless its file takes a meter.Grant.
func loadsUnreserved(s *source) (places []string) {
	if s.test() || !strings.HasPrefix(s.dir(), "server/internal/rpc/") {
		return nil
	}
	imports := s.imports()
	for n := range ast.Preorder(s.file) {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			switch nameIn(s, imports, n) {
			case "meter.Grant":
				return nil
			case ".EntryReader", "raftlog.EntryReader", "stored.Reader":
				places = append(places, s.at(n))
			}
		case *ast.CallExpr:
			if nameIn(s, imports, n.Fun) == ".Command" {
				places = append(places, s.at(n))
			}
		}
	}
	return places
}

func TestHandlersReserveWhatTheyLoad(t *testing.T) {
	for _, s := range mustSources(t) {
		for _, place := range loadsUnreserved(s) {
			t.Errorf("%s loads stored messages; take a meter.Grant in the same file, and call its Check first", place)
		}
	}
}

func TestReservationsSeePlantedLoaders(t *testing.T) {
	const head = `package fresh; import ("` + module + `server/meter"; "` + module + `server/service/stored"); `
	for code, want := range map[string]int{
		"func f() { log.EntryReader(1, nil) }":           1,
		"func f() { log.Command(1) }":                    1,
		"var r = stored.Reader{}":                        1,
		"func f(room meter.Grant) { t.Log.Command(1) } ": 0,
	} {
		s, err := parse("server/internal/rpc/fresh/fresh.go", []byte(head+code))
		if err != nil {
			t.Fatal(err)
		}
		if got := loadsUnreserved(s); len(got) != want {
			t.Errorf("%s: %q, want %d places", code, got, want)
		}
	}
}
