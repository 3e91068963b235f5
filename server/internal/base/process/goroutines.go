package process

import (
	"context"
	"runtime/debug"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// Go runs f on a goroutine that Join waits for.
func (pr *Process) Go(f func()) { pr.wg.Go(f) }

// Run is Go for loops. Their context ends when the server has handed over its leaderships.
func (pr *Process) Run(loops ...func(context.Context)) {
	for _, loop := range loops {
		pr.wg.Go(func() { loop(pr.running) })
	}
}

// Background is Run for work on the messages of clients. A panic ends only that work.
func (pr *Process) Background(f func(context.Context)) {
	pr.Run(func(ctx context.Context) {
		var err error
		defer pr.Recovered("background", &err)
		f(ctx)
	})
}

// Join ends the context of Run, and waits for the goroutines of Go and Run.
func (pr *Process) Join() {
	pr.cancel()
	pr.wg.Wait()
}

// JoinSpawned waits for the goroutines of Spawn.
func (pr *Process) JoinSpawned() { pr.helpers.wait() }

// Spawn runs f on a goroutine that belongs to a call of a client.
func (pr *Process) Spawn(f func()) {
	pr.helpers.add(1)
	go func() {
		defer pr.helpers.add(-1)
		var err error
		defer pr.Recovered("stream", &err)
		f()
	}()
}

// spawned counts the goroutines of Spawn. A loop may spawn one while the server waits for them, for example to confirm its view.
// A sync.WaitGroup does not allow that, and may panic.
type spawned struct {
	mu    sync.Mutex
	count int
	none  chan struct{} // closed when count falls to 0; nil while nobody waits
}

func (s *spawned) add(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count += n
	if s.count == 0 && s.none != nil {
		close(s.none)
		s.none = nil
	}
}

// wait returns when all goroutines that began before it have ended.
func (s *spawned) wait() {
	s.mu.Lock()
	if s.count > 0 && s.none == nil {
		s.none = make(chan struct{})
	}
	none := s.none
	s.mu.Unlock()
	if none != nil {
		<-none
	}
}

// Recovered is deferred: it turns a panic into an error.
func (pr *Process) Recovered(where string, err *error) {
	if p := recover(); p != nil {
		pr.Panics.Add(1)
		pr.Logger.Error("panic while serving a client", "where", where, "panic", p, "stack", string(debug.Stack()))
		*err = fault.Newf(perdurepb.Reason_REASON_INTERNAL, "internal error; see the server's log")
	}
}

// SpawnThen runs f as spawn does, and passes its error to end, also after a panic.
func (pr *Process) SpawnThen(end func(error), f func() error) {
	pr.Spawn(func() {
		err := fault.ErrPanicked
		defer func() { end(err) }()
		err = f()
	})
}

// SendUntil runs send, and returns its error or that of ctx. Sending blocks while the client does not read, and
// this server must be able to stop. The goroutine of send ends at the latest when the stream does.
func (pr *Process) SendUntil(ctx context.Context, send func(context.Context) error) error {
	ended := make(chan error, 1)
	pr.SpawnThen(func(err error) { ended <- err }, func() error { return send(ctx) })
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
