package datadir

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/realm"
)

// Two goroutines make copies in one engine, and one of them fails. The server then
// forgets which copies the engine has, and must ask it again. The copy of the other
// goroutine must not look like the whole list.
func TestACopyIsMadeWhileAnotherFails(t *testing.T) {
	t.Parallel()
	e := &Engines{there: map[realm.Durability]map[uint64]bool{realm.Sync: {1: true}}}
	e.made(realm.Sync, 2, nil)
	if there := e.there[realm.Sync]; !there[1] || !there[2] {
		t.Errorf("there are %v, want copies 1 and 2", there)
	}
	e.made(realm.Sync, 3, errors.New("no space left"))
	e.made(realm.Sync, 4, nil)
	if there := e.there[realm.Sync]; there != nil {
		t.Errorf("there are %v, though the engine is to be asked again", there)
	}
}
