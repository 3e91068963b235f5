package opscmd

import (
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

// defaults warns of a definition from before level 5. It reports nothing otherwise.
func (r *report) defaults(definition *realm.Realm) {
	if open := definition.OpenChoices(); len(open) > 0 {
		r.add("defaults", warning, "", "run perdure realm upgrade; --dry-run shows what it changes",
			"the definition has %s that can delete or overwrite messages unasked, as in release 0.6", cli.CountOf(len(open), "default"))
	}
}
