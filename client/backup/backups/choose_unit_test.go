package backups

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/client/backup"
)

func TestChoiceAmongGaps(t *testing.T) {
	entry := func(state State, c backup.Cluster, missing ...backup.Missing) *Entry {
		return &Entry{State: state, manifest: &backup.Manifest{Clusters: []backup.Cluster{c}, Missing: missing}, files: map[string]int64{"": 0}}
	}
	for name, list := range map[string][]*Entry{
		"a new log":      {entry(Gaps, backup.Cluster{Service: "x", Applied: 4}), entry(Good, backup.Cluster{Applied: 900, StateHash: "old"})},
		"no good backup": {entry(Gaps, backup.Cluster{Name: "a"}, backup.Missing{Name: "b"}), entry(Gaps, backup.Cluster{Name: "b"})},
	} {
		if _, err := new(Place).chooseAmong(t.Context(), list); !errors.As(err, new(*UndecidedError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
