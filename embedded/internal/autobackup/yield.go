package autobackup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// Servers that cannot reach each other all take the turn. For example, eight servers restart together, and begin eight backups.
// These slow each other down, and keep links paused until the last one ends. So a writer keeps asking, and yields to an earlier
// writer. All servers compare the same texts, so one writer always continues, even if their clocks differ.

// writerPrefix begins the answer of a server that writes. A server that only looks into the place displaces nobody.
const writerPrefix = "writing "

// stalled is the time without progress after which a writer displaces nobody. Its disk may hang.
const stalled = 30 * time.Second

// rank returns the answer of a writer that has the turn since a time. That of an earlier writer sorts first.
func (s *scheduler) rank(since time.Time) string {
	return fmt.Sprintf("%s%020d %s", writerPrefix, since.UnixNano(), s.host.Name())
}

// yield cancels this server's backup when it finds an earlier writer. It returns when ctx ends.
func (s *scheduler) yield(ctx context.Context, c *client.Client, cancel context.CancelCauseFunc) {
	own := s.rank(*s.claimed.Load())
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(poll):
		}
		answers, _, _ := admin.New(c).AskGateway(ctx, gateway, "", []byte(s.plan.Place)) // silent servers claim nothing
		for _, a := range answers {
			other := string(a.Answer)
			if strings.HasPrefix(other, writerPrefix) && other < own {
				s.host.Logger().Info("this server leaves the backup to one that began earlier", "peer", a.Server)
				cancel(errWait)
				return
			}
		}
	}
}
