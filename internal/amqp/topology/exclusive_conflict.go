package topology

import (
	"maps"
	"slices"
)

// ExclusiveConflict is the refusal of a method because of the exclusive queue or the consumer of a connection.
// That connection may be dead, and only its gateway knows.
//
// So the entry has the counter "asked". Another gateway asks by making it odd. The owner's gateway answers by making it even, but only for an open
// connection. Many callers share one question, and it ends with its entry.
type ExclusiveConflict struct {
	Refusal   error
	Key       string // of the entry that is in the way
	Owner, By Owner  // of that entry, and of the method
}

func (t ExclusiveConflict) Error() string { return t.Refusal.Error() }

func (t ExclusiveConflict) Unwrap() error { return t.Refusal }

func unanswered(asked int64) bool { return asked%2 == 1 }

// Asked returns the counter of a queue or a consumer by its key, and whether that entry exists.
func (t *Topology) Asked(key string) (asked int64, exists bool) {
	switch prefix, id := splitKey(key); {
	case prefix == QueuePrefix && t.Alive(id):
		return t.queues[id].Asked, true
	case prefix == ConsumerPrefix && t.consumers[id] != nil:
		return t.consumers[id].Asked, true
	}
	return 0, false
}

func (e *Editor) setAsked(key string, asked int64) {
	prefix, id := splitKey(key)
	if prefix == QueuePrefix {
		q := *e.queues[id]
		q.Asked = asked
		e.PutQueue(q)
		return
	}
	c := *e.consumers[id]
	c.Asked = asked
	e.put(key, encode(c.fields()))
}

// Ask asks whether the connection of an entry is open. It returns the counter, which the answer raises. A missing entry is no error.
func (e *Editor) Ask(key string) int64 {
	asked, exists := e.Asked(key)
	if exists && !unanswered(asked) {
		asked++
		e.setAsked(key, asked)
	}
	return asked
}

// Questions returns the connections of a gateway for which an answer is missing.
func (t *Topology) Questions(gateway string) []Owner {
	return slices.DeleteFunc(slices.Collect(maps.Keys(t.questions)), func(o Owner) bool { return o.Gateway != gateway })
}

// Answer says that connections are open.
func (e *Editor) Answer(open []Owner) error {
	for _, owner := range open {
		for _, key := range e.questions.sorted(owner) {
			if e.Full() {
				return ErrAgain
			}
			asked, _ := e.Asked(key)
			e.setAsked(key, asked+1)
		}
	}
	return nil
}
