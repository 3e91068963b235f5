package recovery

import (
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/store/statefile"
)

// wholeStore stands for all targets, if the store itself is full.
const wholeStore = "the store"

// retentionInWords also gives retention up, unless a durable has that name.
const retentionInWords = "retention"

// linkOrder stands for all targets while they wait for such a message.
const linkOrder = "the line behind a waiting link"

// inWords describes a target to an operator.
func inWords(name string, virtual bool) string {
	if to, ok := strings.CutPrefix(name, statefile.OutletPrefix); ok {
		return "a link to " + to
	}
	switch queue := queueOf(name); {
	case name == statefile.RetainedName:
		return retentionInWords
	case !virtual || queue == "":
		return "durable " + name
	case len(queue) >= queuename.MaxStem: // the durable has only the start of the name
		return "queue " + name
	default:
		return "queue " + queue
	}
}

func lettersInWords(name string, virtual bool) string {
	return "the dead-letter target of " + inWords(name, virtual)
}

// ofStore names a target among those of all stores.
func ofStore(target, store string) string {
	if target == wholeStore {
		return "store " + store
	}
	return target + " of store " + store
}

// withNames adds names to a sorted set.
func withNames(set []string, names ...string) []string {
	for _, name := range names {
		if at, found := slices.BinarySearch(set, name); !found {
			set = slices.Insert(set, at, name)
		}
	}
	return set
}
