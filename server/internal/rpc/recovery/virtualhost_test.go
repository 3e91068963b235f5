package recovery

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
)

const oldID, newID = "tej7m2ec6e-2", "uej7m2ec6e-7"

func TestQueuesKeepTheirNames(t *testing.T) {
	queues, index := []string{"a", "_a", "a#b", "a#" + oldID, "durable a"}, newQueueIndex()
	for _, queue := range queues {
		index.add(queuename.Durable(queue, newID))
	}
	for _, queue := range queues {
		old := queuename.Durable(queue, oldID)
		if got := targetLabel(old, true); got != "queue "+queue {
			t.Errorf("%s has the label %q", queue, got)
		}
		if got := index.durableOf(queueOf(old)); got != queuename.Durable(queue, newID) {
			t.Errorf("the messages of %s go to %q", queue, got)
		}
		if got := index.awaitedBy(deadletter.Buffer{To: queue, ToID: oldID}); got != newID {
			t.Errorf("the dead letters for %s go to %q", queue, got)
		}
	}
}

func TestQueueIndexDoesNotGuess(t *testing.T) {
	long, index := strings.Repeat("x", queuename.MaxStem), newQueueIndex()
	for _, queue := range []string{"a", "twice", long, long[1:]} {
		index.add(queuename.Durable(queue, newID))
	}
	index.add(queuename.Durable("twice", oldID))
	index.add("native")
	for durable, found := range map[string]bool{
		queuename.Durable(long[1:], oldID): true,
		queuename.Durable(long, oldID):     false,
		queuename.Durable("twice", oldID):  false,
		queuename.Durable("absent", oldID): false,
		"a#b":                              false, // not the durable of a queue
	} {
		if got := index.durableOf(queueOf(durable)); (got != "") != found {
			t.Errorf("the messages of %s go to %q", durable, got)
		}
	}
}
