package route

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// A server that hangs, or whose machine stands still, keeps its connections open. The
// other servers elect a new leader long before the client's timeout is over. So when an
// answer is overdue, the client asks them who leads. It moves to the new leader as it does
// after a lost connection: a publisher sends unconfirmed batches again under the same
// session, so they are stored once and in order.
//
// A leader that answers in time causes no such questions.

const (
	// openOverdue is when the answer to the first frame of a stream is overdue.
	openOverdue = 2 * hedge
	// answerOverdue is when the answer to a batch or a settlement is overdue. The sender
	// looks at intervals of beat. The other servers need about as long to elect a leader.
	answerOverdue = 500 * time.Millisecond
	// askAgain is about the first pause between two questions.
	askAgain = 60 * time.Millisecond
)

// doubt is the timer of a link that looks for another leader when an answer is overdue.
type doubt struct {
	Timer *time.Timer
	Idle  time.Duration // when a heartbeat is overdue

	mu     sync.Mutex
	asking chan struct{} // closed when the client has stopped asking; nil if it does not ask
	ended  bool
}

// Suspect starts to wait for the first answer of a stream.
func (l *Link) Suspect() {
	d := &l.Doubt
	overdue := openOverdue
	if l.Member {
		overdue = OpenTimeout // the server was chosen for its region, and may ask a distant leader
	}
	d.mu.Lock() // the timer may run at once
	defer d.mu.Unlock()
	d.Timer = time.AfterFunc(overdue, func() {
		if !l.Member || l.Retry != RetryNever { // else a slow member would end the read
			l.ask()
		}
	})
}

// AwaitFrame waits for a frame of a stream that the program reads at its own pace. The
// server is silent only during that wait: a slow program is not its fault.
func AwaitFrame[F any](l *Link, stream grpc.ServerStreamingClient[F]) (*F, error) {
	l.watchdog.Reset(l.Silence)
	l.Doubt.Timer.Reset(l.Doubt.Idle)
	defer l.Pause()
	return stream.Recv()
}

// Pause stops counting silence after a frame, until the next awaitFrame.
func (l *Link) Pause() {
	l.leaveOutdated()
	l.frames.Add(1)
	l.watchdog.Stop()
	l.Doubt.Timer.Stop()
}

// Late looks for another leader at once if the server owes an answer for too long. The
// sender of a stream calls it now and then. The timer is not set at each send: a time that
// is nearer than those of all other timers may wake a thread.
func (l *Link) Late(owedSince time.Time) {
	if time.Since(owedSince) > answerOverdue {
		l.Doubt.Timer.Reset(0)
	}
}

// ask looks for another leader. The timer calls it.
func (l *Link) ask() {
	d := &l.Doubt
	d.mu.Lock()
	if d.ended || d.asking != nil {
		if !d.ended {
			d.Timer.Reset(openOverdue) // the last question is still open
		}
		d.mu.Unlock()
		return
	}
	asking := make(chan struct{})
	d.asking = asking
	d.mu.Unlock()
	l.lookElsewhere()
	d.mu.Lock()
	d.asking = nil
	d.mu.Unlock()
	close(asking)
}

// trust stops the timer, and waits until the client does not ask any more. The link has
// ended.
func (l *Link) trust() {
	d := &l.Doubt
	d.mu.Lock()
	d.ended = true
	if d.Timer != nil {
		d.Timer.Stop()
	}
	asking := d.asking
	d.mu.Unlock()
	if asking != nil {
		<-asking
	}
}

// lookElsewhere asks other servers who leads, until the link's server sends something or
// the link ends. If another server leads, lookElsewhere ends the link.
func (l *Link) lookElsewhere() {
	heard := l.signs()
	wait := Pauses{last: askAgain}
	for {
		to := l.Router.otherLeader(l.Ctx, l.Address, l.Endpoint)
		if l.signs() != heard {
			return
		}
		if to != nil {
			moved := clienterr.Temporary(clienterr.ErrUnavailable, errSilent, "server %s does not answer, and server %s leads now", l.Address, to.Server)
			moved.Leader = &clienterr.Leader{Server: to.Server, Address: to.Address}
			l.giveUp(moved)
			return
		}
		if l.stuck() && l.signs() == heard {
			l.giveUp(&clienterr.Error{
				Reason: "UNAVAILABLE", Retryable: true, Leader: &clienterr.Leader{Address: l.Address},
				Message: fmt.Sprintf("server %s does not answer, and relays to server %s no more", l.Path.Load().Relay(), l.Address),
			})
			return
		}
		if !Sleep(l.Ctx, wait.Next()) {
			return
		}
	}
}

// otherLeader returns the server that leads, if it is not the one at address. That server
// must say so itself: the one that names it may know less than this client.
func (r *Router) otherLeader(ctx context.Context, address, endpoint string) *perdurepb.Leader {
	ctx, cancel := context.WithTimeout(ctx, OpenTimeout)
	defer cancel()
	servers := slices.DeleteFunc(r.Known(), func(a string) bool { return a == address })
	if len(servers) == 0 {
		return nil
	}
	// Ask in any order: one of them may be separated from the others.
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	route, _, err := r.resolveAmong(ctx, servers, endpoint)
	to := route.GetLeader()
	if a := to.GetAddress(); err != nil || a == "" || a == address {
		return nil
	}
	if _, err := r.ResolveAtLeader(ctx, to.Address, endpoint); err != nil {
		return nil
	}
	return to
}
