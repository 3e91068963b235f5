package lint

import (
	"go/ast"
	"testing"
)

// encodesMessages reports whether a call encodes a command with messages.
func encodesMessages(name string, call *ast.CallExpr) bool {
	const withoutBatches = 5 // arguments of store.AppendTransact
	switch name {
	case "store.AppendTransact":
		return len(call.Args) > withoutBatches
	case "store.AppendPublish", "store.AppendPublishHeader", "store.AppendPublishMoreHeader", "store.AppendPublishWantedHeader", "store.AppendLoadPart":
		return true
	}
	return false
}

// unadmitted returns the places at which a file of the server proposes messages, unless that file asks the admission.
// A literal of cluster.Proposal counts too: a stream builds one for the bytes that it has received.
func unadmitted(s *source) (places []string) {
	if s.test() || topFolder(s.dir()) != "server" || s.dir() == "server/internal/base/submit" {
		return nil
	}
	imports := s.imports()
	for n := range ast.Preorder(s.file) {
		switch n := n.(type) {
		case *ast.CompositeLit:
			if nameIn(s, imports, n.Type) == "cluster.Proposal" {
				places = append(places, s.at(n))
			}
		case *ast.CallExpr:
			name := nameIn(s, imports, n.Fun)
			if name == ".Admit" {
				return nil
			}
			if encodesMessages(name, n) {
				places = append(places, s.at(n))
			}
		}
	}
	return places
}

func TestWritersNameTheirKind(t *testing.T) {
	for _, s := range mustSources(t) {
		for _, place := range unadmitted(s) {
			t.Errorf("%s proposes messages; call route.Target.Admit with a kind of write in the same file", place)
		}
	}
}

func TestAdmissionSeesPlantedWriters(t *testing.T) {
	const head = `package fresh; import ("` + module + `store"; "` + module + `cluster"); func f() { `
	for code, want := range map[string]int{
		"store.AppendTransact(nil, 0, 0, 0, head)":                             0,
		"store.AppendTransact(nil, 0, 0, 0, head, batches...)":                 1,
		"store.AppendPublishHeader(nil, 1, 0, 0, 0)":                           1,
		"g.Propose(ctx, cluster.Proposal{Command: received})":                  1,
		"t.Admit(route.Move); store.AppendTransact(nil, 0, 0, 0, head, batch)": 0,
	} {
		s, err := parse("server/internal/control/fresh/fresh.go", []byte(head+code+"}"))
		if err != nil {
			t.Fatal(err)
		}
		if got := unadmitted(s); len(got) != want {
			t.Errorf("%s: %q, want %d places", code, got, want)
		}
	}
}
