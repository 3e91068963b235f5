package states

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// tellEvery is the interval of progress reports during a save or load. Clients give a
// server up after several intervals of silence.
const tellEvery = time.Second

// readPatience is how long a client may leave sent data unread. Meanwhile the log pins
// the state that is being saved.
const readPatience = time.Minute

// call runs work, which may take long, for a client. Work sends its frames through
// send, and call sends progress every second. It abandons a client that does not
// read: the blocked send ends when the call returns. It also ends the call when watch,
// which it calls every second, returns an error.
func (s *States) call(ctx context.Context, progress, watch func() error, work func(ctx context.Context, send func(func() error) error) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	release, err := s.options.Register(cancel)
	if err != nil {
		cancel(nil)
		return err
	}
	out := &sends{turn: make(chan struct{}, 1)}
	worked := make(chan error, 1)
	s.options.Go(func() {
		defer release()
		err := fault.ErrPanicked
		defer func() { worked <- err }()
		err = work(ctx, out.send)
	})
	told := make(chan struct{})
	s.options.Go(func() {
		defer close(told)
		out.tell(ctx, progress, cancel)
	})
	ticker := time.NewTicker(min(tellEvery, s.ReadPatience/4))
	defer ticker.Stop()
	for worked != nil || told != nil {
		select {
		case err = <-worked:
			if errors.Is(err, context.Canceled) {
				err = context.Cause(ctx)
			}
			cancel(nil) // ends the progress reports
			worked = nil
		case <-told:
			told = nil // ctx has ended, so work ends soon
		case <-ticker.C:
			err := watch()
			if out.stuck() >= s.ReadPatience {
				err = fault.Newf(perdurepb.Reason_REASON_CLIENT_TIMEOUT, "the client has read nothing for %v", s.ReadPatience)
			}
			if err != nil {
				cancel(err)
				return err
			}
		}
	}
	return err
}

// Export runs work that reads state files for a client. It takes the place of a save, because it needs as much
// memory. work passes each of its sends to turn. heartbeat sends a frame every second.
func (s *States) Export(ctx context.Context, heartbeat func() error, work func(ctx context.Context, turn func(func() error) error) error) error {
	return s.call(ctx, heartbeat, func() error { return nil }, func(ctx context.Context, turn func(func() error) error) error {
		select {
		case s.Saves <- struct{}{}:
			defer func() { <-s.Saves }()
			return work(ctx, turn)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// sends sends frames from several goroutines, one frame at a time.
type sends struct {
	turn  chan struct{}             // holds a value while a goroutine sends
	began atomic.Pointer[time.Time] // when the current frame was begun; nil if none is being sent
}

func (o *sends) send(f func() error) error {
	o.turn <- struct{}{}
	defer func() { <-o.turn }()
	o.began.Store(new(time.Now()))
	err := f()
	o.began.Store(nil)
	return err
}

// stuck returns for how long the current frame has been blocked.
func (o *sends) stuck() time.Duration {
	if began := o.began.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

// tell sends progress until ctx ends. If sending fails, it cancels ctx.
func (o *sends) tell(ctx context.Context, progress func() error, cancel context.CancelCauseFunc) {
	ticker := time.NewTicker(tellEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if err := o.send(progress); err != nil {
			cancel(err)
		}
	}
}
