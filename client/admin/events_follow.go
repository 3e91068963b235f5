package admin

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/eventlog"
)

const (
	// eventWait is how long a server may wait for an event before it answers a follower.
	eventWait = 1500 * time.Millisecond
	// eventHold is how long a follower holds an event back, to sort and merge it with those of
	// other servers.
	eventHold = 300 * time.Millisecond
	// eventRetry is the pause after a call that failed, and eventPause that after an answer.
	eventRetry = 500 * time.Millisecond
	eventPause = 20 * time.Millisecond
)

// FollowEvents calls each for the events that [Client.Events] returns, and then for every new one. It
// continues through restarts and failovers, and follows servers that join the realm. Events of the kinds
// events-paused, events-resumed and events-missed say when it cannot read a server, and when it has
// missed something. It returns when ctx ends, when each returns an error, when the client is closed,
// or when it loses the permission.
func (a *Client) FollowEvents(ctx context.Context, r EventsRequest, each func(RealmEvent) error) error {
	reader, err := a.newEventReader(ctx, r)
	if err != nil {
		return err
	}
	page, err := reader.page(ctx)
	if err != nil {
		return err
	}
	f := &eventFollower{eventReader: reader, followed: map[string]*followedServer{}, answers: make(chan followedAnswer)}
	defer f.asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, s := range reader.servers {
		f.follow(ctx, s)
	}
	events := page.Events
	for _, p := range page.Unreachable {
		events = append(events, f.pause(p).RealmEvent)
	}
	for {
		for _, e := range events {
			if err := each(e); err != nil {
				return err
			}
		}
		if events, err = f.next(ctx); err != nil {
			return err
		}
	}
}

// eventFollower has a goroutine for each server. The goroutine of FollowEvents owns its fields.
type eventFollower struct {
	*eventReader
	followed map[string]*followedServer
	answers  chan followedAnswer
	asking   sync.WaitGroup
}

type followedServer struct {
	address atomic.Pointer[string] // its goroutine reads it
	paused  bool
}

type followedAnswer struct {
	server string
	m      *perdurepb.EventsResponse
	err    error
}

// follow starts to read a server. If it is read already but does not answer, it may have another address now.
func (f *eventFollower) follow(ctx context.Context, s namedServer) {
	if known := f.followed[s.name]; known != nil {
		if known.paused {
			known.address.Store(&s.address)
		}
		return
	}
	followed, at := &followedServer{}, f.cursor.Servers[s.name]
	followed.address.Store(&s.address)
	f.followed[s.name] = followed
	f.asking.Go(func() {
		for wait := time.Duration(0); ; {
			request := f.after(at)
			request.WaitMs = uint32(wait.Milliseconds())
			m, err := askServer(ctx, f.router, namedServer{s.name, *followed.address.Load()}, wait+route.StatusTimeout, route.RPC(perdurepb.AdminClient.Events, request))
			pause := eventRetry
			if wait = 0; err == nil {
				at, wait, pause = eventPosition{m.Incarnation, m.Last}, eventWait, eventPause
			}
			select {
			case f.answers <- followedAnswer{s.name, m, err}:
			case <-ctx.Done():
			}
			if !route.Sleep(ctx, pause) {
				return
			}
		}
	})
}

// next waits for events, and then eventHold for more.
func (f *eventFollower) next(ctx context.Context) ([]RealmEvent, error) {
	var seen []sighting
	var held <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-held:
			return f.merge(seen), nil
		case a := <-f.answers:
			switch {
			case ctx.Err() != nil:
				return nil, ctx.Err()
			case errors.Is(a.err, client.ErrPermissionDenied), errors.Is(a.err, client.ErrUnauthenticated), errors.Is(a.err, client.ErrClosed):
				return nil, clienterr.During(a.err, "events")
			case a.err == nil:
				seen = append(seen, f.answered(ctx, a.m)...)
			case !f.followed[a.server].paused:
				seen = append(seen, f.pause(serverProblem(a.server, a.err)))
			}
			if held == nil && len(seen) > 0 {
				hold := eventHold
				if seen[0].Kind == eventlog.ServerUp.Name { // its own events are earlier, and come with the next attempt
					hold += 2 * eventRetry
				}
				held = time.After(hold)
			}
		}
	}
}

// answered returns the events of an answer, and follows the servers that it lists.
func (f *eventFollower) answered(ctx context.Context, m *perdurepb.EventsResponse) []sighting {
	seen := f.take(m)
	// A notice of a gap says already that the server is back.
	if s := f.followed[m.Server]; s.paused {
		if s.paused = false; len(seen) == len(m.Events) {
			seen = append(seen, eventNotice(eventlog.Continued, time.Now(), m.Server, "%s answers again", m.Server))
		}
	}
	for _, s := range m.Servers {
		if s.Client != "" && (f.request.Server == "" || f.request.Server == s.Name) {
			f.follow(ctx, namedServer{s.Name, s.Client})
		}
	}
	return seen
}

// pause records that a server does not answer, and returns the notice.
func (f *eventFollower) pause(p ServerProblem) sighting {
	f.followed[p.Server].paused = true
	if p.Reason == "UNAVAILABLE" {
		return eventNotice(eventlog.Paused, time.Now(), p.Server, "no answer from %s at %s", p.Server, *f.followed[p.Server].address.Load())
	}
	return eventNotice(eventlog.Paused, time.Now(), p.Server, "%s", p.Message)
}
