package recovery

import (
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/store/statefile"
)

// A label names a target for the operator, such as "queue orders". Clients send labels back, to say which targets have refused.
// So labels are also keys, and their texts never change. Code compares whole labels, and reads nothing out of them.

// storeLabel stands for all targets, if the store itself is full.
const storeLabel = "the store"

// retentionLabel is also the argument of --without that excludes retention, unless a durable has that name.
const retentionLabel = "retention"

// linkOrderLabel stands for all targets while they wait to keep the order of a link; see refusals.keepOrder.
const linkOrderLabel = "the line behind a waiting link"

// targetLabel describes a target to an operator.
func targetLabel(name string, virtual bool) string {
	if to, ok := strings.CutPrefix(name, statefile.OutletPrefix); ok {
		return "a link to " + to
	}
	switch queue := queueOf(name); {
	case name == statefile.RetainedName:
		return retentionLabel
	case !virtual || queue == "":
		return "durable " + name
	case len(queue) >= queuename.MaxStem: // the durable has only the start of the name
		return "queue " + name
	default:
		return "queue " + queue
	}
}

func deadLetterLabel(name string, virtual bool) string {
	return "the dead-letter target of " + targetLabel(name, virtual)
}

// lostLettersLabel stands for the dead letters that the old site had not delivered; see targetFilter.queueOfDeadLetter.
func lostLettersLabel(queue string) string { return "the dead letters of queue " + queue }

// qualifiedLabel names a target among those of all stores.
func qualifiedLabel(target, store string) string {
	if target == storeLabel {
		return "store " + store
	}
	return target + " of store " + store
}

// addSorted adds names to a sorted set.
func addSorted(set []string, names ...string) []string {
	for _, name := range names {
		if at, found := slices.BinarySearch(set, name); !found {
			set = slices.Insert(set, at, name)
		}
	}
	return set
}
