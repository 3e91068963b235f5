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
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// membership is a client's place in a group or at a lock. One goroutine, run, keeps a stream to the leader.
// A second one sends heartbeats.
type membership struct {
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

// joinLink is a membership's stream.
type joinLink struct {
	*route.Link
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

func (m *membership) uses() string { return m.request.Endpoint }

// join joins a roster.
func (c *Client) join(ctx context.Context, r *perdurepb.JoinRequest) (*membership, error) {
	if err := errors.Join(message.ValidName(r.Endpoint), message.ValidName(r.Name)); err != nil {
		return nil, clienterr.Refusal(ErrInvalidName, err, "%v", err)
	}
	if !utf8.ValidString(r.About) {
		return nil, clienterr.Refusal(ErrInvalidArgument, nil, "the descriptor is not UTF-8")
	}
	r.Member, r.Client, r.Process, r.UnderstandsKept = rand.Uint64()|1, c.cfg.Name, c.process, !r.Lock
	m := &membership{c: c, request: r, leaving: make(chan struct{}), done: make(chan struct{})}
	m.leave = sync.OnceFunc(func() { close(m.leaving) })
	m.ctx, m.stop = context.WithCancelCause(c.ctx)
	m.mu.changed, m.mu.lapse = make(chan struct{}), time.AfterFunc(time.Hour, m.lapse)
	m.mu.lapse.Stop()
	stream := &route.Resumable[*joinLink]{Target: c.router.LeaderOf(r.Endpoint), Life: m.ctx, Policy: route.ResumeAlways, Open: m.openLink, Serve: m.serve}
	err := c.adopt(m)
	if err == nil {
		err = stream.Connect(ctx)
	}
	if err != nil {
		m.end(err)
		return nil, err
	}
	go m.run(stream)
	return m, nil
}

// openLink joins at one server.
func (m *membership) openLink(ctx context.Context, to *route.Link) (*joinLink, error) {
	m.streams++
	open := proto.CloneOf(m.request)
	open.Stream, open.Resume = m.streams, m.lockToken() != 0
	l := &joinLink{Link: to}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		if l.stream, err = messages.Join(l.Ctx); err != nil {
			return err
		}
		_ = l.stream.Send(open) // Recv has the reason if it fails
		for l.first == nil {
			r, err := l.stream.Recv()
			if err != nil {
				return err
			}
			l.first = r.Place
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	l.Watch(l.first.HeartbeatMs, l.first.LeaseMs)
	m.heard(l.first)
	return l, nil
}

// run serves the stream until the membership ends.
func (m *membership) run(stream *route.Resumable[*joinLink]) {
	err := stream.Run()
	select {
	case <-m.leaving: // the last leader may have stored that without an answer
		err = ErrClosed
	default:
	}
	m.end(err)
}

// serve returns why a link has ended. That is ErrClosed if the client has left.
func (m *membership) serve(l *joinLink) error {
	err := l.Converse(func() { m.sendLoop(l) }, func() error { return m.receive(l) })
	switch {
	case !route.MayResume(err):
		m.stop(err) // this reason counts, also if the client is about to leave
	case errors.Is(err, ErrClientTimeout), errors.Is(err, ErrDisconnected):
		m.forfeit(err) // the leader has given the place away
	}
	return err
}

// sendLoop sends heartbeats, and the request to leave. The first heartbeat tells the leader that this
// stream has taken the place of the last.
func (m *membership) sendLoop(l *joinLink) {
	tick := time.NewTicker(route.Beat(l.first.HeartbeatMs))
	defer tick.Stop()
	for leaving := m.leaving; ; {
		if l.stream.Send(&perdurepb.JoinRequest{Leave: leaving == nil}) != nil {
			return // receive finds out why
		}
		select {
		case <-l.Ctx.Done():
			return
		case <-leaving:
			leaving = nil
		case <-tick.C:
		}
	}
}

// receive reads frames until the stream ends, and returns why it did.
func (m *membership) receive(l *joinLink) error {
	for known := l.first.Members; ; {
		r, err := l.stream.Recv()
		if errors.Is(err, io.EOF) {
			return ErrClosed
		}
		if err != nil {
			return l.Reason(err)
		}
		l.Heard()
		if r.Place != nil {
			if !addKept(r.Place, known) {
				return clienterr.Refusal(ErrInternal, nil, "server %s has named members that it did not send before", l.Address)
			}
			known = r.Place.Members
		}
		m.heard(r.Place)
	}
}

// addKept completes the members of a place from those of the previous one. It reports whether they fit.
func addKept(place *perdurepb.Place, known []*perdurepb.RosterMember) bool {
	all, sent := make([]*perdurepb.RosterMember, 0, len(known)+len(place.Members)), place.Members
	for kept := place.Kept; len(kept) >= 3; kept = kept[3:] {
		gap, from, to := int64(kept[0])-int64(len(all)), int64(kept[1]), int64(kept[1])+int64(kept[2])
		if gap < 0 || gap > int64(len(sent)) || to > int64(len(known)) {
			return false
		}
		all, sent = append(append(all, sent[:gap]...), known[from:to]...), sent[gap:]
	}
	place.Members, place.Kept = append(all, sent...), nil
	return true
}

// heard takes a frame of the leader. place is nil in a heartbeat.
func (m *membership) heard(place *perdurepb.Place) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if place != nil {
		m.mu.last = place
	}
	// The client gives up before the leader gives its place to another.
	trust := time.Duration(m.mu.last.LeaseMs) * time.Millisecond * 3 / 4
	m.mu.until = time.Now().Add(trust)
	m.mu.lapse.Reset(trust)
	m.set(m.mu.last)
}

// set changes the place. The caller holds the lock.
func (m *membership) set(place *perdurepb.Place) {
	if !proto.Equal(place, m.mu.place) {
		m.mu.place = place
		close(m.mu.changed)
		m.mu.changed = make(chan struct{})
	}
}

// lapse gives the place up if the leader was silent for too long.
func (m *membership) lapse() {
	m.mu.Lock()
	over := !time.Now().Before(m.mu.until)
	m.mu.Unlock()
	if over {
		m.forfeit(clienterr.Refusal(ErrClientTimeout, nil, "the client and the leader did not hear each other within the lease"))
	}
}

// forfeit gives the place up. A member of a group joins again, but a lock stays lost.
func (m *membership) forfeit(why error) {
	if m.lockToken() != 0 {
		m.stop(why)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.set(nil)
}

// lockToken returns the token if the membership holds a lock or has held it, and otherwise 0.
func (m *membership) lockToken() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.request.Lock {
		return 0
	}
	return m.mu.last.GetToken()
}

// look returns the place, and a channel that is closed when it has changed.
func (m *membership) look() (*perdurepb.Place, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.place, m.mu.changed
}

// wait waits for a change of place. It fails if ctx or the membership ends first.
func (m *membership) wait(ctx context.Context, changed <-chan struct{}) error {
	select {
	case <-changed:
		return nil
	case <-m.done:
		return context.Cause(m.ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// first waits until the client is the first member, and returns its fence.
func (m *membership) first(ctx context.Context) (Fence, error) {
	for {
		place, changed := m.look()
		if place.GetOrdinal() == 1 {
			return m.fence(place), nil
		}
		if err := m.wait(ctx, changed); err != nil {
			return Fence{}, err
		}
	}
}

func (m *membership) fence(place *perdurepb.Place) Fence {
	return Fence{Lock: m.request.Lock, Name: m.request.Name, Token: place.GetToken()}
}

func (m *membership) end(why error) {
	m.stop(why)
	if why = context.Cause(m.ctx); m.lockToken() != 0 && !errors.Is(why, ErrClosed) {
		m.c.events.lockLost(m.request, why)
	}
	m.mu.Lock()
	m.mu.lapse.Stop()
	m.set(nil)
	m.mu.Unlock()
	m.c.release(m)
	close(m.done)
}

// Close leaves the roster. It waits up to closeGrace until the cluster has stored that. Otherwise the
// leader notices the end of the stream, or the lease ends.
func (m *membership) Close(context.Context) error {
	m.leave()
	grace := time.AfterFunc(closeGrace, func() { m.stop(ErrClosed) })
	defer grace.Stop()
	<-m.done
	return nil
}
