package client

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// maxUnheard bounds the marks of an unheard. A server reports its progress with each
// heartbeat, so more are rare.
const maxUnheard = 4096

// unheard counts the messages of an endpoint that confirms nothing. With its heartbeats, the
// server reports how far it has come. Messages after that may be lost if the stream ends.
// The publisher's lock guards it.
type unheard struct {
	marks []mark // ascending
	done  uint64 // messages up to the last batch that the server reported
	sent  uint64 // messages in all
}

// mark says how many messages were sent up to a batch.
type mark struct{ sequence, messages uint64 }

func (u *unheard) add(sequence uint64, messages int) {
	u.sent += uint64(messages)
	if len(u.marks) == maxUnheard {
		// Without every second mark, the count is less exact and never too low.
		kept := u.marks[:0]
		for i := 1; i < len(u.marks); i += 2 {
			kept = append(kept, u.marks[i])
		}
		u.marks = kept
	}
	u.marks = append(u.marks, mark{sequence, u.sent})
}

// undo forgets the last batch, which was not sent.
func (u *unheard) undo(sequence uint64) {
	n := len(u.marks)
	if n == 0 || u.marks[n-1].sequence != sequence {
		return
	}
	u.marks = u.marks[:n-1]
	if u.sent = u.done; n > 1 {
		u.sent = u.marks[n-2].messages
	}
}

// heard takes the last batch that the server has stored or dropped.
func (u *unheard) heard(sequence uint64) {
	n := 0
	for n < len(u.marks) && u.marks[n].sequence <= sequence {
		u.done = u.marks[n].messages
		n++
	}
	u.marks = slices.Delete(u.marks, 0, n)
}

// of returns how many messages a batch has that the server has not reported yet.
func (u *unheard) of(sequence uint64) int {
	before := u.done
	for _, m := range u.marks {
		if m.sequence >= sequence {
			return int(m.messages - before)
		}
		before = m.messages
	}
	return 0
}

// rest returns how many messages the server has not reported, and forgets them.
func (u *unheard) rest() int {
	n := int(u.sent - u.done)
	*u = unheard{}
	return n
}

// tells takes what the server says about messages that it does not confirm.
func (p *Publisher) tells(r *perdurepb.PublishResponse) {
	if len(r.Outcomes) == 0 && (p.c.events == nil || r.Done == 0) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range r.Outcomes {
		if o.Error != nil {
			p.noteFailure(clienterr.Of(o.Error))
			p.c.events.dropped(p, p.mu.unheard.of(o.Sequence), ReasonDiscard, clienterr.Of(o.Error))
		}
		p.mu.unheard.heard(o.Sequence) // batches are done in order
	}
	if r.Done > 0 {
		p.mu.unheard.heard(r.Done)
	}
}
