package idle

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Pulse is the heartbeat of streams that take the same connections to the same peer. With a heartbeat for each
// stream, 15,000 idle subscriptions would exchange 45,000 frames a second.
//
// Each direction of a stream rests by itself. Its sender sends a shared heartbeat, and is then quiet. For the receiver, the stream is
// covered from that frame until any other one. In each interval, the pulse lets a few quiet streams send a shared heartbeat again.
//
// So either a stream's own timers watch the peer, or the pulse does, with the same timeout. A busy stream never stands for
// others, because back-pressure may hold it up. The time in which this process stood still is not the peer's silence.
//
// For example, a client has 1,000 idle subscriptions, and the server sends heartbeats on two of them each second. If the server
// hangs, one of them asks for another leader after about two seconds. After five seconds, all of them end.
type Pulse struct {
	id     uint64
	times  Times
	forget func() // removes the pulse from its table
	table  *sync.Mutex
	shares atomic.Int64 // changed under the lock of the table
	beats  atomic.Uint64

	mu struct {
		sync.Mutex
		quiet, covered map[*Share]struct{}
		timer          *time.Timer
		due            time.Time // of timer; zero while it is stopped
		heard, sent    time.Time
		asker          *Share // it was told that the peer is overdue
	}
}

const (
	// carriers is how many streams send each heartbeat. The peer may just have ended one of them.
	carriers = 2
	// LeastShares is the number of streams from which a pulse saves work.
	LeastShares = 2 * carriers
)

// Times are those of a pulse.
type Times struct {
	Interval time.Duration // between its heartbeats
	Overdue  time.Duration // of silence, after which one stream looks for another peer; 0: never
	Timeout  time.Duration // of silence, after which the covered streams end
}

// Stream is one end of a stream. The pulse calls it with its lock held, so no method may block or call the pulse.
type Stream interface {
	// Carry makes a quiet stream send a shared heartbeat, or end its rest.
	Carry()
	// Overdue says that the peer's heartbeat is late.
	Overdue()
	// Lost ends a covered stream. why is nil after the timeout, and otherwise that of [Share.LoseAll].
	Lost(why error)
}

// Pulses has a pulse for each key that a stream uses. The zero value is empty.
type Pulses struct {
	mu  sync.Mutex
	all map[pulseKey]*Pulse
}

type pulseKey struct {
	path  any
	times Times
}

// Share is the part of one stream in a pulse. A nil Share is neither quiet nor covered.
type Share struct {
	pulse          *Pulse
	stream         Stream
	quiet, covered atomic.Bool // changed under the lock of the pulse
	left           bool        // that lock guards it
}

// Join adds a stream to the pulse of a path, which must be comparable. The caller calls Leave once.
func (ps *Pulses) Join(path any, times Times, stream Stream) *Share {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	key := pulseKey{path, times}
	p := ps.all[key]
	if p == nil {
		p = &Pulse{id: rand.Uint64() | 1, times: times, table: &ps.mu, forget: func() { delete(ps.all, key) }}
		p.mu.quiet, p.mu.covered = map[*Share]struct{}{}, map[*Share]struct{}{}
		if ps.all == nil {
			ps.all = map[pulseKey]*Pulse{}
		}
		ps.all[key] = p
	}
	p.shares.Add(1)
	sharesOfProcess.Add(1)
	return &Share{pulse: p, stream: stream}
}

// Leave follows the end of the stream. Quiet and Covered keep their last results.
func (s *Share) Leave() {
	if s == nil {
		return
	}
	p := s.pulse
	p.mu.Lock()
	s.left = true
	delete(p.mu.quiet, s)
	delete(p.mu.covered, s)
	p.schedule(time.Now())
	p.mu.Unlock()

	sharesOfProcess.Add(-1)
	p.table.Lock()
	defer p.table.Unlock()
	if p.shares.Add(-1) == 0 {
		p.forget()
	}
}

// ID returns the random number of the pulse. It is not 0.
func (s *Share) ID() uint64 { return s.pulse.id }

// Worthwhile reports whether the pulse has enough streams to save work.
func (s *Share) Worthwhile() bool { return s != nil && s.pulse.shares.Load() >= LeastShares }

// Quiet reports whether this side sends only the heartbeats for which the pulse asks.
func (s *Share) Quiet() bool { return s != nil && s.quiet.Load() }

// Covered reports whether the peer's last frame was a shared heartbeat.
func (s *Share) Covered() bool { return s != nil && s.covered.Load() }

// Beats counts the signs of life that the pulse has got for a covered stream. It is 0 for other streams.
func (s *Share) Beats() uint64 {
	if !s.Covered() {
		return 0
	}
	return s.pulse.beats.Load()
}

// SetQuiet goes with a shared heartbeat that this side sends, or with the return to its own heartbeats.
func (s *Share) SetQuiet(quiet bool) {
	if s.Quiet() == quiet {
		return
	}
	p, now := s.pulse, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.quiet) == 0 {
		p.mu.sent = now
	}
	s.quiet.Store(quiet)
	s.list(p.mu.quiet, quiet)
	p.schedule(now)
}

// Heard follows each frame of the peer. shared says that it is a shared heartbeat. The frame that ends a rest
// also counts for the pulse, because it may have taken the place of a heartbeat.
func (s *Share) Heard(shared bool) {
	if s == nil || !shared && !s.Covered() {
		return
	}
	p, now := s.pulse, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beats.Add(1)
	p.mu.heard, p.mu.asker = now, nil
	s.covered.Store(shared)
	s.list(p.mu.covered, shared)
	p.schedule(now)
}

// LoseAll ends all covered streams of the pulse, if this is one of them.
func (s *Share) LoseAll(why error) {
	if s.Covered() {
		s.pulse.mu.Lock()
		defer s.pulse.mu.Unlock()
		s.pulse.lose(why)
	}
}

func (s *Share) list(set map[*Share]struct{}, in bool) {
	if in && !s.left {
		set[s] = struct{}{}
	} else {
		delete(set, s)
	}
}

func (p *Pulse) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(time.Now())
}

// The caller of the remaining methods holds the lock.

// advance does what is due.
func (p *Pulse) advance(now time.Time) {
	if p.mu.due.IsZero() {
		return
	}
	if late := now.Sub(p.mu.due); late > p.times.Interval {
		p.mu.heard = p.mu.heard.Add(min(late, now.Sub(p.mu.heard)))
	}
	switch silent := now.Sub(p.mu.heard); {
	case silent >= p.times.Timeout:
		p.lose(nil)
	case silent >= p.times.Overdue && p.needsAsker():
		for s := range p.mu.covered {
			p.mu.asker = s
			s.stream.Overdue()
			break
		}
	}
	if now.Sub(p.mu.sent) >= p.times.Interval {
		p.mu.sent = now
		p.carry()
	}
	p.mu.due = time.Time{}
	p.schedule(now)
}

func (p *Pulse) needsAsker() bool {
	return p.times.Overdue > 0 && (p.mu.asker == nil || p.mu.asker.left)
}

// carry asks for heartbeats. The order of a map chooses other streams each time.
func (p *Pulse) carry() {
	asked := 0
	for s := range p.mu.quiet {
		s.stream.Carry()
		asked++
		if asked == carriers {
			return
		}
	}
}

func (p *Pulse) lose(why error) {
	for s := range p.mu.covered {
		s.stream.Lost(why)
	}
	clear(p.mu.covered)
}

// schedule lets the timer run while a stream rests. It ends at least once in each interval, so that advance notices a pause of this process.
func (p *Pulse) schedule(now time.Time) {
	runs := !p.mu.due.IsZero()
	if len(p.mu.quiet)+len(p.mu.covered) == 0 {
		if runs {
			p.mu.timer.Stop()
			p.mu.due = time.Time{}
		}
		return
	}
	if runs {
		return
	}
	wait := p.times.Interval
	if len(p.mu.quiet) > 0 {
		wait -= now.Sub(p.mu.sent)
	}
	if len(p.mu.covered) > 0 {
		silent := now.Sub(p.mu.heard)
		wait = min(wait, p.times.Timeout-silent)
		if p.needsAsker() {
			wait = min(wait, p.times.Overdue-silent)
		}
	}
	p.mu.due = now.Add(max(wait, 0))
	if p.mu.timer == nil {
		p.mu.timer = time.AfterFunc(wait, p.tick)
	} else {
		p.mu.timer.Reset(wait)
	}
}
