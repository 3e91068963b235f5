package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	// readerPoll is how often a command checks that its pipe still has a reader.
	readerPoll = 100 * time.Millisecond
	// readerGrace is the time that a program such as head gets to read from a pipe and to end.
	readerGrace = 250 * time.Millisecond
)

// ErrReaderLeft is the cause of a context of [Program.WhileRead] whose pipe has no reader.
var ErrReaderLeft = fmt.Errorf("the reader of the output has left: %w", context.Canceled)

// WhileRead is for a command that must end in order when the reader of its output leaves. The context ends
// when the terminal hangs up, or the pipe has no reader. From now on, a write to such a pipe returns an error instead of
// ending the process. That outlasts stop, because a write that the command has given up may still be under way.
func (p *Program) WhileRead(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	broken, hangUp := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE) // connections to servers raise it, too, so it ends nothing
	if !signal.Ignored(syscall.SIGHUP) {   // nohup stays in force
		signal.Notify(hangUp, syscall.SIGHUP)
	}
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel(nil)
		tick := time.NewTicker(readerPoll)
		defer tick.Stop()
		for !p.readerLeft() {
			select {
			case <-tick.C:
			case <-hangUp:
				return
			case <-ctx.Done():
				return
			}
		}
		cancel(ErrReaderLeft)
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
		signal.Stop(hangUp)
	}
}

// ReaderStays reports whether the output still has a reader, and ctx has not ended. A pipe accepts text that no
// program will read, so the reader of a pipe first gets a moment to leave.
func (p *Program) ReaderStays(ctx context.Context) bool {
	if p.piped() {
		Sleep(ctx, readerGrace)
	}
	return ctx.Err() == nil && !p.readerLeft()
}

func (p *Program) piped() bool { return hasMode(p.Stdout, os.ModeNamedPipe|os.ModeSocket) }

func (p *Program) readerLeft() bool { return p.piped() && hungUp(fileOf(p.Stdout)) }
