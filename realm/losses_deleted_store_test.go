package realm_test

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/realm"
)

// A change that destroys needs a deletion. Otherwise nobody counts its messages, and a plan must assume that it has some.
func TestDeletedStoreCountsForItsTemplates(t *testing.T) {
	const (
		head    = "realm: shop\nclusters:\n  - name: main\n    services: [{name: m1, server: s1}]\n    stores:\n      - name: failed\n"
		jobs    = "      - {name: jobs, templates: [{name: worker, type: shared, dead_letter: failed}]}\n"
		builtin = "      - name: perdure.dead-letters.main\n"
	)
	for _, tail := range []string{"", builtin} {
		old, next := parse(t, head+jobs+tail), parse(t, head+tail)
		losses := realm.Deletions(old, next)
		for _, c := range realm.Diff(old, next) {
			if counted := slices.ContainsFunc(losses, func(d realm.Deletion) bool { return d.Path == c.Path }); counted != c.Destroys {
				t.Errorf("%+v has the deletions %+v", c, losses)
			}
		}
	}
}
