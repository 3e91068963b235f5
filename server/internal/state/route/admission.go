package route

import (
	"cmp"

	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/memory"
)

// A leader must refuse a write before it enters the log: the state machine knows nothing of disks and memory, and it
// could refuse only after every replica has written the messages. But some writes drain a backlog, and so end the shortage.
//
// So each writer names its kind of write, and only the table admission says what stops that kind. For example, a server
// in the stage memory.Full stops each Publish, while a Drain continues. internal/lint finds a file that proposes messages and never
// calls Admit. docs/operate/failures.md explains the table to operators.

// Write is a kind of write.
type Write uint8

// The kinds of write.
const (
	Publish      Write = iota // adds messages; so does the recovery of lost ones
	FanOut                    // a worker's transaction that asks for the reserve, and publishes more than it acknowledges
	Drain                     // a transaction that acknowledges at least as many messages as it publishes
	Move                      // replaces messages one for one: a move between queues, a redrive, or dead letters of AMQP
	DeadLetter                // the leader moves failed messages to their dead-letter store
	Link                      // brings messages from Target.Source
	Load                      // brings a saved state
	RequiredLoad              // a Load before whose end nobody can drain the stores: at a start, in a new epoch, or when a store moves
	NewDurable                // a client creates a dynamic durable
)

var admission = [...]struct {
	writable bool       // a suspended cluster or a read-only store stops it here; otherwise the state machine decides
	disk     bool       // full disks stop it
	memory   memoryRule // nil: no shortage of memory stops it
	// refused names what the whole cluster refuses for lack of memory. If it is empty, the target's store refuses messages.
	refused string
}{
	Publish:      {writable: true, disk: true, memory: whenLargeOrFull},
	FanOut:       {writable: true, disk: true, memory: whenSpent},
	Drain:        {writable: true, disk: true, memory: whenLargeAndExhausted},
	Move:         {writable: true, disk: true},
	DeadLetter:   {},
	Link:         {writable: true, disk: true, memory: unlessSourceIsLarge},
	Load:         {disk: true, memory: whenSpent, refused: "saved states"},
	RequiredLoad: {disk: true},
	NewDurable:   {memory: whenSpent, refused: "new durables"},
}

// Admit returns why the target takes no such write now, or nil.
func (t *Target) Admit(w Write) *fault.Fault {
	if admission[w].writable {
		if f := cmp.Or(t.Suspended(), t.ReadOnly()); f != nil {
			return f
		}
	}
	return t.Shortage(w)
}

// Shortage is the part of Admit that concerns disks and memory. It is for forecasts, which write nothing.
func (t *Target) Shortage(w Write) *fault.Fault {
	f := t.memoryRefusal(w)
	if admission[w].disk {
		f = cmp.Or(t.diskRefusal(), f)
	}
	return t.exceptTopology(w, f)
}

// exceptTopology lets a gateway write the topology of a virtual host in any shortage. It must do that to begin a consumer, or to delete a queue.
// The gateway itself keeps a large topology from growing meanwhile.
func (t *Target) exceptTopology(w Write, f *fault.Fault) *fault.Fault {
	if f == nil || admission[w].refused != "" || w == RequiredLoad {
		return f
	}
	if t.keepsTopology() {
		return nil
	}
	return f
}

// A memoryRule reports whether the shortage of one server stops a write. s may be nil.
type memoryRule func(t *Target, s *memory.Shortage) bool

func whenLargeOrFull(t *Target, s *memory.Shortage) bool { return s.Stops(t.Store.ID) }

func whenSpent(_ *Target, s *memory.Shortage) bool { return s.Reached(memory.Spent) }

// Even a Drain can fill the memory: its results may be larger, or a second durable may keep them.
func whenLargeAndExhausted(t *Target, s *memory.Shortage) bool {
	return s.Reached(memory.Exhausted) && s.Blames(t.Store.ID)
}

// The backlog of a link's source may cause the shortage. So a small destination continues until memory is spent, and
// also then if the source is large.
func unlessSourceIsLarge(t *Target, s *memory.Shortage) bool {
	if s.Blames(t.Store.ID) {
		return true
	}
	if !s.Reached(memory.Spent) {
		return false
	}
	_, source := t.finder.Realm.View().StoreNamed(t.Source)
	return source == nil || !s.Blames(source.ID)
}
