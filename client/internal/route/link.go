package route

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/idle"
)

// Link is one stream to a server, with the timer that ends it when the server is
// silent. cancel ends the stream.
type Link struct {
	Target
	Address  string
	Path     atomic.Pointer[Path] // to address; nil until it is found
	waited   int                  // see mayMove; used by the sender
	Ctx      context.Context
	Cancel   context.CancelCauseFunc
	Silence  time.Duration // after which the server counts as lost
	watchdog *time.Timer
	frames   atomic.Uint64 // that the server has sent since the stream is open
	Doubt    doubt
	Share    atomic.Pointer[idle.Share] // nil if the stream never rests
}

func (t Target) NewLink(parent context.Context, address string) *Link {
	l := &Link{Target: t, Address: address}
	l.Ctx, l.Cancel = context.WithCancelCause(parent)
	return l
}

// Handshake finds the path to the server, and runs open, which must begin a stream with l.ctx and wait for
// the first answer. It ends the link if that takes too long, if ctx ends or if it fails.
func (l *Link) Handshake(ctx context.Context, open func(perdurepb.MessagesClient) error) error {
	l.Suspect()
	endOpening := l.limitOpening()
	stop := context.AfterFunc(ctx, func() { l.Cancel(context.Cause(ctx)) })
	p, err := l.Router.Path(l.Ctx, l.Address)
	if err != nil {
		l.Cancel(err)
	} else {
		l.Path.Store(p)
		err = open(perdurepb.NewMessagesClient(p))
	}
	inTime := endOpening()
	inContext := stop()
	if err == nil && inTime && inContext {
		return nil
	}
	if !inTime && p != nil {
		p.Silent()
	}
	err = l.Reason(err)
	l.Cancel(err)
	l.trust()
	return err
}

// limitOpening ends the link if the first answer of its stream is late. The caller calls end when it stops waiting.
//
// A leader may have to commit before it answers, and slow disks make that take longer than openTimeout. A new try would
// only begin again. So the link waits, up to longestOpening, while the server says each second that it leads.
func (l *Link) limitOpening() (end func() (inTime bool)) {
	opening, stop := context.WithCancel(l.Ctx)
	late := make(chan bool, 1)
	timer := time.AfterFunc(OpenTimeout/2, func() { late <- l.outwait(opening) })
	return func() bool {
		stop()
		return timer.Stop() || !<-late
	}
}

// outwait returns when the opening has ended, or ends the link before that. It reports whether it did.
func (l *Link) outwait(opening context.Context) bool {
	for waited := OpenTimeout; ; waited += OpenTimeout / 2 {
		period, cancel := context.WithTimeout(opening, OpenTimeout/2)
		_, err := l.Router.ResolveAtLeader(period, l.Address, l.Endpoint)
		<-period.Done()
		cancel()
		if opening.Err() != nil {
			return false
		}
		if err != nil || waited >= longestOpening {
			l.Cancel(Silence(l.Address, waited))
			return true
		}
	}
}

// Watch starts to count silence.
func (l *Link) Watch(heartbeatMillis, silenceMillis uint64) {
	// After a busy time, the next heartbeat may come after almost two intervals.
	l.Doubt.Idle = 4*Beat(heartbeatMillis) + hedge
	l.frames.Add(1)
	l.Doubt.Timer.Reset(l.Doubt.Idle)
	l.Silence = time.Duration(cmp.Or(silenceMillis, 5000)) * time.Millisecond
	l.watchdog = time.AfterFunc(l.Silence, l.TimeOut)
}

// TimeOut ends the link because its server is silent.
func (l *Link) TimeOut() {
	l.Path.Load().Silent()
	l.Cancel(Silence(l.Address, l.Silence))
}

// giveUp ends the link because its server is the wrong one. The streams that rest with it do not look for themselves, so they end too.
func (l *Link) giveUp(why error) {
	l.Share.Load().LoseAll(why)
	l.Cancel(why)
}

// signs returns a value that changes with each sign of life of the server.
func (l *Link) signs() [2]uint64 { return [2]uint64{l.frames.Load(), l.Share.Load().Beats()} }

// Heard is called for each frame of the server.
func (l *Link) Heard() {
	l.leaveOutdated()
	l.frames.Add(1)
	l.watchdog.Reset(l.Silence)
	l.Doubt.Timer.Reset(l.Doubt.Idle)
}

// errSilent is the cause of an *Error about a silent server. The client tries that server last.
var errSilent = errors.New("client: the server is silent")

func Silence(address string, d time.Duration) error {
	return clienterr.Temporary(clienterr.ErrUnavailable, errSilent, "server %s was silent for %v", address, d)
}

// Converse runs send beside receive, which returns why the stream has ended. Then it ends the link, and
// waits for send.
func (l *Link) Converse(send func(), receive func() error) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	defer l.End()
	sender.Go(send)
	return receive()
}

// End stops the link's timer and stream.
func (l *Link) End() {
	if l.watchdog != nil {
		l.watchdog.Stop()
	}
	l.Cancel(clienterr.ErrClosed)
	l.trust()
}

// Reason returns why the stream ended with err. If the stream was cancelled, that
// is the cause of the cancellation.
func (l *Link) Reason(err error) error {
	if cause := context.Cause(l.Ctx); cause != nil {
		return cause
	}
	if err == nil {
		err = errors.New("the stream ended")
	}
	return clienterr.FromCall(l.Ctx, l.Address, err)
}

// Beat returns how often to check whether a heartbeat is due, so that this side is
// never silent for longer than it promised.
func Beat(heartbeatMillis uint64) time.Duration {
	return time.Duration(cmp.Or(heartbeatMillis, 1000)) * time.Millisecond / 2
}
