package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/rest"
)

// link is one stream to a server, with the timer that ends it when the server is
// silent. cancel ends the stream.
type link struct {
	target
	address  string
	path     atomic.Pointer[path] // to address; nil until it is found
	waited   int                  // see mayMove; used by the sender
	ctx      context.Context
	cancel   context.CancelCauseFunc
	silence  time.Duration // after which the server counts as lost
	watchdog *time.Timer
	frames   atomic.Uint64 // that the server has sent since the stream is open
	doubt    doubt
	share    atomic.Pointer[rest.Share] // nil if the stream never rests
}

func (t target) newLink(parent context.Context, address string) *link {
	l := &link{target: t, address: address}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	return l
}

// handshake finds the path to the server, and runs open, which must begin a stream with l.ctx and wait for
// the first answer. It ends the link if that takes too long, if ctx ends or if it fails.
func (l *link) handshake(ctx context.Context, open func(perdurepb.MessagesClient) error) error {
	l.suspect()
	endOpening := l.limitOpening()
	stop := context.AfterFunc(ctx, func() { l.cancel(context.Cause(ctx)) })
	p, err := l.router.path(l.ctx, l.address)
	if err != nil {
		l.cancel(err)
	} else {
		l.path.Store(p)
		err = open(perdurepb.NewMessagesClient(p))
	}
	inTime := endOpening()
	inContext := stop()
	if err == nil && inTime && inContext {
		return nil
	}
	if !inTime && p != nil {
		p.silent()
	}
	err = l.reason(err)
	l.cancel(err)
	l.trust()
	return err
}

// limitOpening ends the link if the first answer of its stream is late. The caller calls end when it stops waiting.
//
// A leader may have to commit before it answers, and slow disks make that take longer than openTimeout. A new try would
// only begin again. So the link waits, up to longestOpening, while the server says each second that it leads.
func (l *link) limitOpening() (end func() (inTime bool)) {
	opening, stop := context.WithCancel(l.ctx)
	late := make(chan bool, 1)
	timer := time.AfterFunc(openTimeout/2, func() { late <- l.outwait(opening) })
	return func() bool {
		stop()
		return timer.Stop() || !<-late
	}
}

// outwait returns when the opening has ended, or ends the link before that. It reports whether it did.
func (l *link) outwait(opening context.Context) bool {
	for waited := openTimeout; ; waited += openTimeout / 2 {
		period, cancel := context.WithTimeout(opening, openTimeout/2)
		_, err := l.router.resolveAtLeader(period, l.address, l.endpoint)
		<-period.Done()
		cancel()
		if opening.Err() != nil {
			return false
		}
		if err != nil || waited >= longestOpening {
			l.cancel(silence(l.address, waited))
			return true
		}
	}
}

// watch starts to count silence.
func (l *link) watch(heartbeatMillis, silenceMillis uint64) {
	// After a busy time, the next heartbeat may come after almost two intervals.
	l.doubt.idle = 4*beat(heartbeatMillis) + hedge
	l.frames.Add(1)
	l.doubt.timer.Reset(l.doubt.idle)
	l.silence = time.Duration(cmp.Or(silenceMillis, 5000)) * time.Millisecond
	l.watchdog = time.AfterFunc(l.silence, l.timeOut)
}

// timeOut ends the link because its server is silent.
func (l *link) timeOut() {
	l.path.Load().silent()
	l.cancel(silence(l.address, l.silence))
}

// giveUp ends the link because its server is the wrong one. The streams that rest with it do not look for themselves, so they end too.
func (l *link) giveUp(why error) {
	l.share.Load().LoseAll(why)
	l.cancel(why)
}

// signs returns a value that changes with each sign of life of the server.
func (l *link) signs() [2]uint64 { return [2]uint64{l.frames.Load(), l.share.Load().Beats()} }

// heard is called for each frame of the server.
func (l *link) heard() {
	l.leaveOutdated()
	l.frames.Add(1)
	l.watchdog.Reset(l.silence)
	l.doubt.timer.Reset(l.doubt.idle)
}

// errSilent is the cause of an *Error about a silent server. The client tries that server last.
var errSilent = errors.New("client: the server is silent")

func silence(address string, d time.Duration) error {
	return &Error{
		Reason: "UNAVAILABLE", Retryable: true, wrapped: errSilent,
		Message: fmt.Sprintf("server %s was silent for %v", address, d),
	}
}

// converse runs send beside receive, which returns why the stream has ended. Then it ends the link, and
// waits for send.
func (l *link) converse(send func(), receive func() error) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	defer l.end()
	sender.Go(send)
	return receive()
}

// end stops the link's timer and stream.
func (l *link) end() {
	if l.watchdog != nil {
		l.watchdog.Stop()
	}
	l.cancel(ErrClosed)
	l.trust()
}

// reason returns why the stream ended with err. If the stream was cancelled, that
// is the cause of the cancellation.
func (l *link) reason(err error) error {
	if cause := context.Cause(l.ctx); cause != nil {
		return cause
	}
	if err == nil {
		err = errors.New("the stream ended")
	}
	return fromCall(l.ctx, l.address, err)
}

// beat returns how often to check whether a heartbeat is due, so that this side is
// never silent for longer than it promised.
func beat(heartbeatMillis uint64) time.Duration {
	return time.Duration(cmp.Or(heartbeatMillis, 1000)) * time.Millisecond / 2
}
