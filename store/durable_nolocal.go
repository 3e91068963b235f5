package store

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// A subscriber of a standard durable can refuse the messages that its own client publishes. The
// leader knows which publisher sessions belong to a client process, and names them in a NoLocal
// before they publish. That ends when another client process attaches.

// AppendNoLocal appends a NoLocal. As with every command of the extended state, the servers of all
// replicas must know it.
func AppendNoLocal(dst []byte, c *statepb.NoLocal) []byte { return appendProto(dst, kindNoLocal, c) }

// localSessions has the publisher sessions whose messages a durable does not want.
type localSessions struct {
	singlePage
	process  uint64 // client process to which they belong; 0: none
	sessions []uint64
}

// AppendPage implements [extension].
func (l *localSessions) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(putInts(dst, l.process, uint64(len(l.sessions))), l.sessions...), l.has(page)
}

// LoadPage implements [extension].
func (l *localSessions) LoadPage(page uint64, value []byte) error {
	if err := l.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	l.process = d.uint64()
	for range d.int(maxSessions) {
		l.sessions = append(l.sessions, d.uint64())
	}
	return d.end()
}

// noLocal applies a NoLocal.
func (m *Machine) noLocal(c *statepb.NoLocal) Result {
	d := m.byID[c.Durable]
	switch {
	case d == nil:
		return noDurable(c.Durable)
	case d.options.Kind != durable.KindStandard:
		return Result{Code: KindMismatch, Durable: d.id, Detail: "only a standard durable belongs to one client"}
	case m.suspended:
		return isSuspended("nobody attaches")
	case c.Process == 0:
		d.keepsLocal(0)
		return Result{Durable: d.id}
	case d.attach.Process != c.Process && (d.attach.Number != 0 || (Durable{d}).NoLocal() != c.Process):
		return Result{Code: Detached, Durable: d.id, Detail: fmt.Sprintf("another client has durable %q", d.name)}
	}
	l := &d.extend().local
	l.touch()
	if l.process != c.Process {
		l.process, l.sessions = c.Process, nil
	}
	for _, id := range c.Sessions {
		if at, ok := slices.BinarySearch(l.sessions, id); !ok && len(l.sessions) < maxSessions {
			l.sessions = slices.Insert(l.sessions, at, id)
		}
	}
	l.sessions = slices.DeleteFunc(l.sessions, func(id uint64) bool { return m.sessions.byID[id] == nil })
	return Result{Durable: d.id}
}

// keepsLocal ends the refusal of local messages when another client process attaches.
func (d *durableState) keepsLocal(process uint64) {
	if d.ext != nil && d.ext.local.there && d.ext.local.process != process {
		d.ext.local.process, d.ext.local.sessions = 0, nil
		d.ext.local.drop()
	}
}

// refuses reports whether d does not want the messages of a session.
func (d *durableState) refuses(session uint64) bool {
	if d.ext == nil {
		return false
	}
	_, found := slices.BinarySearch(d.ext.local.sessions, session)
	return found
}

// NoLocal returns the client process whose messages the durable does not want, or 0.
func (v Durable) NoLocal() uint64 { return v.d.extensions().local.process }
