package streaming

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/peer"

	"github.com/perdure/perdure/internal/heap"
	"github.com/perdure/perdure/internal/idle"
)

// resting lets a stream share its heartbeats, as [idle.Pulse] describes. The client begins with that, and names the pulse.
// The server rests only while the client does.
type resting struct {
	liveness *Liveness
	pulses   *idle.Pulses
	sender   *idle.Alarm
	send     func() (sent bool, err error)

	share  atomic.Pointer[idle.Share] // nil before the client's first shared heartbeat
	join   sync.Once
	joined atomic.Bool // and the sender has not seen that yet
	lost   atomic.Bool // the pulse has timed out
}

// openingGarbage is about what a stream leaves behind before its first rest, with the stacks of its goroutines.
const openingGarbage = 32 << 10

// pulsePath names a pulse. All clients of a relaying server have the same connection, but cannot guess each other's numbers.
type pulsePath struct {
	connection *peer.Peer
	number     uint64
}

// AllowRest lets a stream rest. Call it before the receiver and Converse begin. send sends a shared heartbeat, unless the client has something to read.
func AllowRest[T any](pulses *idle.Pulses, o *Outbox[T], p *Liveness, send func() (sent bool, err error)) {
	p.resting = &resting{liveness: p, pulses: pulses, sender: o.wake, send: send}
	p.startTimer()
}

// Heard is Beat for a frame of a stream that may rest. pulse is the number in a shared heartbeat, and 0 for any other frame.
func (p *Liveness) Heard(ctx context.Context, pulse uint64) {
	p.Beat()
	r, first := p.resting, false
	if pulse != 0 {
		r.join.Do(func() {
			from, _ := peer.FromContext(ctx)
			r.share.Store(r.pulses.Join(pulsePath{from, pulse}, idle.Times{Interval: p.Heartbeat, Timeout: p.Timeout}, r))
			first = true
		})
	}
	share := r.shared()
	ends := share.Covered() && pulse == 0
	share.Heard(pulse != 0)
	if ends || pulse != 0 {
		r.lost.Store(false)
	}
	switch {
	case ends:
		p.timer.Reset(p.Timeout)
	case first: // when thousands of streams open, their senders should not wait for another interval
		r.joined.Store(true)
		r.sender.Wake()
		heap.LeftGarbage(openingGarbage)
	}
}

// shared returns the stream's part in a pulse, or nil.
func (r *resting) shared() *idle.Share {
	if r == nil {
		return nil
	}
	return r.share.Load()
}

// begins reports, once, that the client has sent its first shared heartbeat.
func (r *resting) begins() bool { return r != nil && r.joined.Load() && r.joined.Swap(false) }

// leave follows the end of the stream. The receiver may run a little longer, but joins no pulse any more.
func (r *resting) leave() {
	if r != nil {
		r.join.Do(func() {})
		r.shared().Leave()
	}
}

// Carry implements [idle.Stream].
func (r *resting) Carry() { r.sender.Wake() }

// Overdue implements [idle.Stream]. A server has no other peer to look for.
func (r *resting) Overdue() {}

// Lost implements [idle.Stream].
func (r *resting) Lost(error) {
	r.lost.Store(true)
	r.liveness.timer.Reset(0)
}
