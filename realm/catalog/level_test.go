package catalog_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

func TestLevel(t *testing.T) {
	g := newGroup(t)
	g.found()
	if v := g.View(); v.Level != 0 || g.Extended() {
		t.Fatalf("a new realm has level %d", v.Level)
	}
	g.at(1, catalog.Raise{To: catalog.NewestLevel}.Encode())
	raised := g.Hash()
	if g.at(2, catalog.Raise{To: 0}.Encode()); g.Hash() != raised {
		t.Error("a lower level has changed the state")
	}
	g.at(3, catalog.SetAccess{ReadOnly: true}.Encode()) // it writes the page that has the level
	v, err := catalog.DecodeView(g.View().Encode())
	if err != nil || v.Level != catalog.NewestLevel || !g.Extended() {
		t.Errorf("view %+v, %v", v, err)
	}
	later := [][]byte{catalog.Raise{To: catalog.NewestLevel + 1}.Encode()}
	if _, err := g.Apply(g.index+1, 1, 4, later, nil); !errors.Is(err, catalog.ErrUnknownCommand) {
		t.Errorf("a level of a later version: %v", err)
	}
}

func TestRealmKeepsItsFirstSecret(t *testing.T) {
	g := newGroup(t)
	g.found()
	first, second := [32]byte{1}, [32]byte{2}
	g.at(1, catalog.Raise{To: catalog.LevelSecret, Secret: first}.Encode())
	g.at(2, catalog.Raise{To: catalog.NewestLevel, Secret: second}.Encode())
	g.at(3, catalog.SetAccess{ReadOnly: true}.Encode()) // it writes the page that has the secret
	if v, err := catalog.DecodeView(g.View().Encode()); err != nil || !bytes.Equal(v.Secret, first[:]) {
		t.Errorf("view %+v, %v", v, err)
	}
}
