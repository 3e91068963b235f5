package client

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// seat is a client's place in a group or at a lock. One goroutine, run, keeps a stream to the leader.
// A second one sends heartbeats.
type seat struct {
	c       *Client
	request *perdurepb.JoinRequest // not changed after open
	streams uint64                 // that were opened
	ctx     context.Context
	stop    context.CancelCauseFunc
	leaving chan struct{} // closed by leave
	leave   func()
	done    chan struct{} // closed when run has ended

	mu struct {
		sync.Mutex
		place   *perdurepb.Place // nil while it is not known
		last    *perdurepb.Place // that a server sent
		until   time.Time        // the place counts as lost from then on
		lapse   *time.Timer      // ends at until
		changed chan struct{}    // closed and replaced with each change of place
	}
}

// seatLink is a seat's stream.
type seatLink struct {
	*link
	stream grpc.BidiStreamingClient[perdurepb.JoinRequest, perdurepb.JoinResponse]
	first  *perdurepb.Place
}

// LeaseOption is an option of Group and Lock.
type LeaseOption time.Duration

// Lease sets after how long a silent client has lost its place: 100 ms to 1 hour. The default is the
// client_timeout of the cluster. A lease must be longer than a change of leader takes.
func Lease(d time.Duration) LeaseOption { return LeaseOption(d) }

func (o LeaseOption) applyGroup(r *perdurepb.JoinRequest) { o.applyLock(r) }
func (o LeaseOption) applyLock(r *perdurepb.JoinRequest) {
	r.LeaseMs = milliseconds(max(time.Duration(o), 1))
}

func (s *seat) uses() string { return s.request.Endpoint }

// sit joins a roster.
func (c *Client) sit(ctx context.Context, r *perdurepb.JoinRequest) (*seat, error) {
	if err := errors.Join(message.ValidName(r.Endpoint), message.ValidName(r.Name)); err != nil {
		return nil, refusal(ErrInvalidName, err, "%v", err)
	}
	if !utf8.ValidString(r.About) {
		return nil, refusal(ErrInvalidArgument, nil, "the descriptor is not UTF-8")
	}
	r.Member, r.Client, r.Process = rand.Uint64()|1, c.cfg.name, c.process
	s := &seat{c: c, request: r, leaving: make(chan struct{}), done: make(chan struct{})}
	s.leave = sync.OnceFunc(func() { close(s.leaving) })
	s.ctx, s.stop = context.WithCancelCause(c.ctx)
	s.mu.changed, s.mu.lapse = make(chan struct{}), time.AfterFunc(time.Hour, s.lapse)
	s.mu.lapse.Stop()
	var l *seatLink
	err := c.adopt(s)
	if err == nil {
		l, err = s.connect(ctx, nil)
	}
	if err != nil {
		s.end(err)
		return nil, err
	}
	go s.run(l)
	return s, nil
}

// connect finds the leader and joins there. down is why the last stream ended, if there was one.
func (s *seat) connect(ctx context.Context, down error) (l *seatLink, err error) {
	seek := seeking{
		endpoint: s.request.Endpoint, retry: s.c.cfg.retry, hint: leaderHint(down), resumes: down != nil,
		try: func(ctx context.Context, address string) (err error) {
			l, err = s.openAt(ctx, address)
			return err
		},
	}
	if silent := (*silenceError)(nil); errors.As(down, &silent) {
		seek.avoid = silent.address
	}
	if err := s.c.seek(ctx, seek); err != nil {
		return nil, err
	}
	s.heard(l.first)
	return l, nil
}

func (s *seat) openAt(ctx context.Context, address string) (*seatLink, error) {
	cc, err := s.c.conn(address)
	if err != nil {
		return nil, err
	}
	s.streams++
	open := proto.CloneOf(s.request)
	open.Stream, open.Resume = s.streams, s.lockToken() != 0
	l := &seatLink{link: newLink(s.ctx, address)}
	err = l.handshake(ctx, s.c, open.Endpoint, func() error {
		w, err := s.c.way(l.ctx, cc)
		if err != nil {
			return err
		}
		l.way.Store(w)
		if l.stream, err = perdurepb.NewMessagesClient(w).Join(l.ctx); err != nil {
			return err
		}
		_ = l.stream.Send(open) // Recv has the reason if it fails
		for l.first == nil {
			r, err := l.stream.Recv()
			if err != nil {
				return unlessKnown(err, address, "groups and locks")
			}
			l.first = r.Place
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	l.watch(l.first.HeartbeatMs, l.first.LeaseMs)
	return l, nil
}

// run serves one stream after the other until the seat ends.
func (s *seat) run(l *seatLink) {
	var brief restarts
	for {
		began := time.Now()
		err := s.serve(l)
		if s.ctx.Err() != nil || !mayResume(err) {
			s.end(err)
			return
		}
		if errors.Is(err, ErrClientTimeout) || errors.Is(err, ErrDisconnected) {
			s.forfeit(err) // the leader has given the place away
		}
		brief.pause(s.ctx, time.Since(began))
		if l, err = s.connect(s.ctx, err); err != nil {
			select {
			case <-s.leaving: // the last leader may have stored that without an answer
				err = ErrClosed
			default:
			}
			s.end(err)
			return
		}
	}
}

// serve returns why a stream ended. That is ErrClosed if the client has left.
func (s *seat) serve(l *seatLink) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	defer l.end()
	sender.Go(func() {
		tick := time.NewTicker(beat(l.first.HeartbeatMs))
		defer tick.Stop()
		// The first heartbeat tells the leader that this stream has taken the place of the last.
		for leaving := s.leaving; ; {
			if l.stream.Send(&perdurepb.JoinRequest{Leave: leaving == nil}) != nil {
				return // Recv has the reason
			}
			select {
			case <-l.ctx.Done():
				return
			case <-leaving:
				leaving = nil
			case <-tick.C:
			}
		}
	})
	for {
		r, err := l.stream.Recv()
		if errors.Is(err, io.EOF) {
			return ErrClosed
		}
		if err != nil {
			return l.reason(err)
		}
		l.heard()
		s.heard(r.Place)
	}
}

// heard takes a frame of the leader. place is nil in a heartbeat.
func (s *seat) heard(place *perdurepb.Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if place != nil {
		s.mu.last = place
	}
	// The client gives up before the leader gives its place to another.
	trust := time.Duration(s.mu.last.LeaseMs) * time.Millisecond * 3 / 4
	s.mu.until = time.Now().Add(trust)
	s.mu.lapse.Reset(trust)
	s.set(s.mu.last)
}

// set changes the place. The caller holds the lock.
func (s *seat) set(place *perdurepb.Place) {
	if !proto.Equal(place, s.mu.place) {
		s.mu.place = place
		close(s.mu.changed)
		s.mu.changed = make(chan struct{})
	}
}

// lapse gives the place up if the leader was silent for too long.
func (s *seat) lapse() {
	s.mu.Lock()
	over := !time.Now().Before(s.mu.until)
	s.mu.Unlock()
	if over {
		s.forfeit(refusal(ErrClientTimeout, nil, "the client and the leader did not hear each other within the lease"))
	}
}

// forfeit gives the place up. A member of a group joins again, but a lock stays lost.
func (s *seat) forfeit(why error) {
	if s.lockToken() != 0 {
		s.stop(why)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set(nil)
}

// lockToken returns the token if the seat holds a lock or has held it, and otherwise 0.
func (s *seat) lockToken() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.request.Lock {
		return 0
	}
	return s.mu.last.GetToken()
}

// look returns the place, and a channel that is closed when it has changed.
func (s *seat) look() (*perdurepb.Place, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.place, s.mu.changed
}

// wait waits for a change of place. It fails if ctx or the seat ends first.
func (s *seat) wait(ctx context.Context, changed <-chan struct{}) error {
	select {
	case <-changed:
		return nil
	case <-s.done:
		return context.Cause(s.ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// first waits until the client is the first member, and returns its fence.
func (s *seat) first(ctx context.Context) (Fence, error) {
	for {
		place, changed := s.look()
		if place.GetOrdinal() == 1 {
			return s.fence(place), nil
		}
		if err := s.wait(ctx, changed); err != nil {
			return Fence{}, err
		}
	}
}

func (s *seat) fence(place *perdurepb.Place) Fence {
	return Fence{Lock: s.request.Lock, Name: s.request.Name, Token: place.GetToken()}
}

func (s *seat) end(why error) {
	s.stop(why)
	if why = context.Cause(s.ctx); s.lockToken() != 0 && !errors.Is(why, ErrClosed) {
		s.c.events.lockLost(s.request, why)
	}
	s.mu.Lock()
	s.mu.lapse.Stop()
	s.set(nil)
	s.mu.Unlock()
	s.c.release(s)
	close(s.done)
}

// Close leaves the roster. It waits up to closeGrace until the cluster has stored that. Otherwise the
// leader notices the end of the stream, or the lease ends.
func (s *seat) Close(context.Context) error {
	s.leave()
	grace := time.AfterFunc(closeGrace, func() { s.stop(ErrClosed) })
	defer grace.Stop()
	<-s.done
	return nil
}
