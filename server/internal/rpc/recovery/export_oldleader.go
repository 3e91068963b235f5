package recovery

import (
	"slices"

	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A leader of release 0.4.0 runs no targetFilter in a dry run. It sends only a label for each target that its store does not have.
//
// So the export handles these targets itself. It takes their names from the messages, and never from the labels.
// For example, a message has the targets billing and mail, and the leader sends the label of mail. Then mail is missing.

// missingTargets returns the names of the targets whose labels are in Missing, in that order.
func (a *dryRunResponse) missingTargets() (names []string) {
	byLabel := map[string]string{retentionLabel: statefile.RetainedName}
	for _, l := range a.Lost {
		for _, name := range l.Durables {
			byLabel[targetLabel(name, false)] = name
		}
	}
	for _, label := range a.Missing {
		names = append(names, byLabel[label])
	}
	return names
}

// filterForOldLeader writes a note for each missing target of a store, and returns the messages to export.
func (x *export) filterForOldLeader(name string, virtual bool, a *dryRunResponse) []store.LostMessage {
	lost, missing := a.Lost, a.missingTargets()
	if virtual {
		missing = slices.DeleteFunc(missing, isBuffer) // the recovery creates them
		all := len(missing)
		lost, missing = withoutServerNamed(lost, missing)
		if len(missing) < all {
			x.noteTemporary(name)
		}
	}
	for _, target := range missing {
		if queue := queueOf(target); virtual && queue != "" {
			x.note("the old site had kept messages for an earlier queue %s of store %s; a queue of that name must exist when you recover them", queue, name)
		} else {
			x.noteMissing(name, targetLabel(target, false))
		}
	}
	return lost
}

// withoutServerNamed removes the missing server-named queues, and the messages that only these want.
func withoutServerNamed(lost []store.LostMessage, missing []string) (kept []store.LostMessage, others []string) {
	gone := map[string]bool{}
	for _, name := range missing {
		if isServerNamed(name) {
			gone[name] = true
		} else {
			others = append(others, name)
		}
	}
	for _, l := range lost {
		had := len(l.Durables)
		l.Durables = slices.DeleteFunc(slices.Clone(l.Durables), func(name string) bool { return gone[name] })
		if had == 0 || len(l.Durables) > 0 {
			kept = append(kept, l)
		}
	}
	return kept, others
}
