package realmnode

import (
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

func TestWhoRaisesALevel(t *testing.T) {
	const upgrade = "perdure realm upgrade"
	for _, c := range []struct {
		realm   catalog.Level
		level   uint32
		holding []string
		want    string
	}{
		{0, 1, nil, ""}, // as in release 0.3.0
		{0, 1, []string{"s1", "s3"}, upgrade + ", because --hold-level is set on s1, s3"},
		{0, 2, nil, upgrade},
		{1, 1, nil, ""},
		{1, 2, nil, upgrade},
		{2, 2, nil, ""}, // a cluster follows its realm
		{2, 3, nil, upgrade},
	} {
		if got := awaited(c.realm, c.level, c.holding); got != c.want {
			t.Errorf("in a realm of level %d, held by %v, level %d waits for %q, want %q", c.realm, c.holding, c.level, got, c.want)
		}
	}
}
