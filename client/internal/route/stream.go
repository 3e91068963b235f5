package route

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/idle"
)

// Resumable is a stream that outlasts its servers. Publishers, subscriptions, memberships, reply streams,
// and the readers of keys and messages all use it. It finds the server, decides whether an error ends the
// stream for good, and spaces the tries. Its owner speaks the protocol over a link of type L.
//
// The owner calls connect, and then run. One goroutine at a time may do that.
type Resumable[L any] struct {
	Target
	Life   context.Context // the stream ends with it
	Policy resumePolicy

	// Open calls the handshake of a new link, and takes over what the server has answered.
	Open func(context.Context, *Link) (L, error)
	// Serve uses a link until it ends, and returns why. nil means that the stream is complete.
	Serve func(L) error
	// Resuming, if not nil, hears why the search for another server begins.
	Resuming func(error)
	// Failed is as in seeking.
	Failed func(error)
	// Ramp is set for a subscription, which has no failed. It returns the ramp for the next search, or nil.
	Ramp func() *idle.Ramp

	Current L
	address string    // of current
	began   time.Time // when current was opened

	brief        Restarts
	faulty, busy faults
}

// resumePolicy says how long a stream looks for another server after a failure.
type resumePolicy uint8

const (
	// resumeIfRetrying looks for the retry duration. With retryNever, the failure ends the stream.
	resumeIfRetrying resumePolicy = iota
	// resumeAlways also asks each server once with retryNever.
	ResumeAlways
	// ResumeForever ignores the retry duration, because the owner applies it to each message.
	ResumeForever
)

// Reopen marks an error as no failure: the owner has a reason to open the stream again, whatever the error
// and the policy say. If open returns it, the same server is asked again at once.
func Reopen(err error) error { return reopening{err} }

type reopening struct{ error }

func (e reopening) Unwrap() error { return e.error }

// maxReopenings bounds how often open may do that in a row.
const maxReopenings = 2

// MayResume reports whether to open a stream again that ended with err. A token may have expired,
// and then the next stream has another one.
func MayResume(err error) bool {
	return clienterr.IsRetryable(err) || errors.Is(err, clienterr.ErrInternal) || errors.Is(err, clienterr.ErrUnauthenticated)
}

// Connect opens the first link. It gives up when ctx, the stream's life or the retry duration ends. The
// link outlives ctx.
func (s *Resumable[L]) Connect(ctx context.Context) error {
	ctx, cancel := Until(ctx, s.Life)
	defer cancel()
	return s.find(ctx, Seeking{Target: s.Target, Failed: s.Failed})
}

// Run serves one link after the other. It returns why the stream has ended for good.
// It also passes on idle.ErrResting from serve. The next call then continues with the same link.
func (s *Resumable[L]) Run() error {
	for {
		err := s.Serve(s.Current)
		switch {
		case err == nil, errors.Is(err, idle.ErrResting):
			return err
		case s.Life.Err() != nil:
			return EndOf(s.Life, err)
		case errors.As(err, new(reopening)):
		case !MayResume(err), s.Retry == RetryNever && s.Policy == resumeIfRetrying:
			return err
		}
		// Each opening restarts the retry duration, so only these end a stream that always fails at the same message.
		soon := time.Since(s.began) < faultPatience
		if err := s.faulty.last(err, soon && isFault(err)); err != nil {
			return err
		}
		if retry := s.after(err).Retry; s.busy.lasts(soon && errors.Is(err, clienterr.ErrOverloaded) && retry != RetryForever, retry) {
			return TimedOut(retry, err)
		}
		if s.Resuming != nil {
			s.Resuming(err)
		}
		s.brief.Pause(s.Life, time.Since(s.began))
		if err := s.resume(s.after(err)); err != nil {
			return err
		}
	}
}

// Read is connect and run, for an owner that waits until the stream has ended.
func (s *Resumable[L]) Read() error {
	if err := s.Connect(s.Life); err != nil {
		return err
	}
	return s.Run()
}

// after says where to look for the next link when the current one has ended with err.
func (s *Resumable[L]) after(err error) Seeking {
	next := Seeking{Target: s.Target, Resumes: true, Failed: s.Failed}
	if s.Policy == ResumeForever {
		next.Retry = RetryForever
	}
	if !s.Member {
		next.Hint = clienterr.LeaderHint(err)
	}
	if s.Member || errors.Is(err, errSilent) {
		next.avoid = s.address
	}
	return next
}

// resume is find for a stream that has lost its link.
func (s *Resumable[L]) resume(where Seeking) error {
	var ramp *idle.Ramp
	if s.Ramp != nil {
		ramp = s.Ramp()
	}
	if ramp == nil {
		return s.find(s.Life, where)
	}
	return ramp.Pass(s.Life, s.Endpoint, func(failed func(error)) error {
		where.Failed = failed
		return s.find(s.Life, where)
	})
}

// find sets the current link.
func (s *Resumable[L]) find(ctx context.Context, where Seeking) error {
	if s.Ramp != nil {
		where.followTrail()
	}
	return where.Seek(ctx, func(ctx context.Context, address string) error {
		for again := 0; ; again++ {
			l, err := s.Open(ctx, s.NewLink(s.Life, address))
			if err == nil {
				s.Current, s.address, s.began = l, address, time.Now()
			}
			if again == maxReopenings || !errors.As(err, new(reopening)) {
				return err
			}
		}
	})
}

// Until returns a context that also ends with life, and for its reason.
func Until(ctx, life context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
