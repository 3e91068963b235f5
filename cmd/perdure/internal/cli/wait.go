package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/perdure/perdure/client"
)

// LastLook limits how long a command looks for the cause of a timeout.
const LastLook = 2 * time.Second

// Wait describes work that the servers continue without the command.
type Wait struct {
	For   string        // such as "the services to move"
	Usual time.Duration // how long the command waits without --timeout; 0 means for ever
	// Unfinished begins the error of a command that stops waiting while Lacks returns something. Lacks says what the
	// work still needs, and returns nothing if it is not known to be under way. It may be nil.
	Unfinished string
	Lacks      func(context.Context) []string
}

// Await calls do, for as long as [Connection.Patience] says. It tells the user for what the command waits: at once with a
// meter, which do may update, and without a terminal in one line after [DefaultTimeout].
func (c *Connection) Await(ctx context.Context, w Wait, do func(context.Context, *Meter) error) error {
	patience := c.Patience(cmp.Or(w.Usual, math.MaxInt64))
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	meter := c.line().meter(Step{What: "waiting for " + w.For})
	ended := make(chan error)
	go func() { ended <- do(waiting, meter) }()
	var err error
	select {
	case err = <-ended:
	case <-time.After(DefaultTimeout):
		if meter == nil && patience > DefaultTimeout {
			fmt.Fprintf(c.cmd.ErrOrStderr(), "perdure: waiting for %s; --timeout limits that\n", w.For)
		}
		err = <-ended
	}
	deadline, _ := waiting.Deadline() // a call may notice it before the context does
	late := !time.Now().Before(deadline)
	if meter.End(); err == nil || ctx.Err() != nil || !late && !errors.Is(err, client.ErrOutcomeUnknown) {
		return err
	}
	if late {
		err = fmt.Errorf("waited %v (--timeout) for %s: %w", patience, w.For, err)
	}
	if w.Lacks == nil {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, LastLook)
	defer cancel()
	return cmp.Or(Incomplete(w.Unfinished, w.Lacks(ctx)), err)
}
