package messagecmd

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// losses collects the events about confirmed messages that a store has lost during a command, by a promotion or
// when its cluster was formed again. No call fails then, so the command would report success.
type losses struct {
	mu struct {
		sync.Mutex
		messages int
		texts    []string
	}
}

// watchLosses must be called before conn opens its client.
func watchLosses(conn *cli.Connection) *losses {
	l := &losses{}
	conn.Options = append(conn.Options, client.OnEvent(l.note))
	return l
}

func (l *losses) note(e client.Event) {
	if e.Name != client.EventDataLoss || e.Reason != client.ReasonFormedAgain {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.messages += e.Lost
	l.mu.texts = append(l.mu.texts, usertext.Shown(e.Message))
}

// explain adds the losses to the result of a command. Close the client first: that delivers the last events.
func (l *losses) explain(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.messages == 0 {
		return err
	}
	text := fmt.Sprintf("this run has lost %s: %s; publish those again, or see perdure cluster recover after a promotion",
		cli.CountOf(l.mu.messages, "confirmed message"), strings.Join(l.mu.texts, "; "))
	if err != nil {
		return fmt.Errorf("%w; %s", err, text)
	}
	return errors.New(text)
}
