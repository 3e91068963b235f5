package client

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/internal/rest"
)

// resumable is a stream that outlasts its servers. Publishers, subscriptions, memberships, reply streams,
// and the readers of keys and messages all use it. It finds the server, decides whether an error ends the
// stream for good, and spaces the tries. Its owner speaks the protocol over a link of type L.
//
// The owner calls connect, and then run. One goroutine at a time may do that.
type resumable[L any] struct {
	target
	life   context.Context // the stream ends with it
	policy resumePolicy

	// open calls the handshake of a new link, and takes over what the server has answered.
	open func(context.Context, *link) (L, error)
	// serve uses a link until it ends, and returns why. nil means that the stream is complete.
	serve func(L) error
	// resuming, if not nil, hears why the search for another server begins.
	resuming func(error)
	// failed is as in seeking.
	failed func(error)
	// ramp is set for a subscription, which has no failed. It returns the ramp for the next search, or nil.
	ramp func() *rest.Ramp

	current L
	address string    // of current
	began   time.Time // when current was opened

	brief        restarts
	faulty, busy faults
}

// resumePolicy says how long a stream looks for another server after a failure.
type resumePolicy uint8

const (
	// resumeIfRetrying looks for the retry duration. With RetryNever, the failure ends the stream.
	resumeIfRetrying resumePolicy = iota
	// resumeAlways also asks each server once with RetryNever.
	resumeAlways
	// resumeForever ignores the retry duration, because the owner applies it to each message.
	resumeForever
)

// reopening marks an error as no failure: the owner has a reason to open the stream again, whatever the error
// and the policy say. If open returns it, the same server is asked again at once.
type reopening struct{ error }

func (e reopening) Unwrap() error { return e.error }

// maxReopenings bounds how often open may do that in a row.
const maxReopenings = 2

// mayResume reports whether to open a stream again that ended with err. A token may have expired,
// and then the next stream has another one.
func mayResume(err error) bool {
	return isRetryable(err) || errors.Is(err, ErrInternal) || errors.Is(err, ErrUnauthenticated)
}

// connect opens the first link. It gives up when ctx, the stream's life or the retry duration ends. The
// link outlives ctx.
func (s *resumable[L]) connect(ctx context.Context) error {
	ctx, cancel := until(ctx, s.life)
	defer cancel()
	return s.find(ctx, seeking{target: s.target, failed: s.failed})
}

// run serves one link after the other. It returns why the stream has ended for good.
// It also passes on rest.ErrResting from serve. The next call then continues with the same link.
func (s *resumable[L]) run() error {
	for {
		err := s.serve(s.current)
		switch {
		case err == nil, errors.Is(err, rest.ErrResting):
			return err
		case s.life.Err() != nil:
			return endOf(s.life, err)
		case errors.As(err, new(reopening)):
		case !mayResume(err), s.retry == RetryNever && s.policy == resumeIfRetrying:
			return err
		}
		// Each opening restarts the retry duration, so only these end a stream that always fails at the same message.
		soon := time.Since(s.began) < faultPatience
		if err := s.faulty.last(err, soon && isFault(err)); err != nil {
			return err
		}
		if retry := s.after(err).retry; s.busy.lasts(soon && errors.Is(err, ErrOverloaded) && retry != RetryForever, retry) {
			return timedOut(retry, err)
		}
		if s.resuming != nil {
			s.resuming(err)
		}
		s.brief.pause(s.life, time.Since(s.began))
		if err := s.resume(s.after(err)); err != nil {
			return err
		}
	}
}

// read is connect and run, for an owner that waits until the stream has ended.
func (s *resumable[L]) read() error {
	if err := s.connect(s.life); err != nil {
		return err
	}
	return s.run()
}

// after says where to look for the next link when the current one has ended with err.
func (s *resumable[L]) after(err error) seeking {
	next := seeking{target: s.target, resumes: true, failed: s.failed}
	if s.policy == resumeForever {
		next.retry = RetryForever
	}
	if !s.member {
		next.hint = leaderHint(err)
	}
	if s.member || errors.Is(err, errSilent) {
		next.avoid = s.address
	}
	return next
}

// resume is find for a stream that has lost its link.
func (s *resumable[L]) resume(where seeking) error {
	var ramp *rest.Ramp
	if s.ramp != nil {
		ramp = s.ramp()
	}
	if ramp == nil {
		return s.find(s.life, where)
	}
	return ramp.Pass(s.life, s.endpoint, func(failed func(error)) error {
		where.failed = failed
		return s.find(s.life, where)
	})
}

// find sets the current link.
func (s *resumable[L]) find(ctx context.Context, where seeking) error {
	if s.ramp != nil {
		where.followTrail()
	}
	return where.seek(ctx, func(ctx context.Context, address string) error {
		for again := 0; ; again++ {
			l, err := s.open(ctx, s.newLink(s.life, address))
			if err == nil {
				s.current, s.address, s.began = l, address, time.Now()
			}
			if again == maxReopenings || !errors.As(err, new(reopening)) {
				return err
			}
		}
	})
}

// until returns a context that also ends with life, and for its reason.
func until(ctx, life context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
