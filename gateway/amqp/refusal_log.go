package amqp

import (
	"cmp"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// A program often repeats a refused method for ever, and may not show the answer. So the server logs refusals. Its own limit on warnings
// bounds their rate, but one noisy program would use up that limit, and hide all others.
//
// So the gateway logs a text once in a period for each user and machine, and only a few different texts. For example, a shovel that is refused
// each second has one line a minute, and that line counts the 59 others.

const (
	refusalPeriod = time.Minute
	// refusalTexts is how many different refusals of one user and machine the gateway logs in a period.
	refusalTexts = 10
	// refusedClients bounds the users and machines that the gateway remembers. Then it forgets all, and the server's limit still holds.
	refusedClients = 1000
	// loggedText bounds a text of a client in the log, in bytes. A refusal may quote a long argument.
	loggedText = 1000
)

// refusalLimit decides which refusals the gateway logs. It has no clock.
type refusalLimit struct {
	sync.Mutex
	clients map[refusedClient]*refusalLines
}

type refusedClient struct{ user, machine string }

type refusalLines struct {
	begun time.Time
	texts map[string]bool // of this period
	left  int             // refusals since the last line
}

// admit reports whether the gateway logs a refusal. It then returns how many of that client it has left out before.
func (r *refusalLimit) admit(who refusedClient, text string, now time.Time) (left int, ok bool) {
	r.Lock()
	defer r.Unlock()
	lines := r.clients[who]
	if lines == nil {
		if r.clients == nil || len(r.clients) >= refusedClients {
			r.clients = map[refusedClient]*refusalLines{}
		}
		lines = new(refusalLines)
		r.clients[who] = lines
	}
	if now.Sub(lines.begun) >= refusalPeriod {
		lines.begun, lines.texts = now, map[string]bool{}
	}
	if lines.texts[text] || len(lines.texts) >= refusalTexts {
		lines.left++
		return 0, false
	}
	lines.texts[text] = true
	left, lines.left = lines.left, 0
	return left, true
}

func cutForLog(text string) string {
	if len(text) <= loggedText {
		return text
	}
	return strings.ToValidUTF8(text[:loggedText], "") + "..."
}

// userName returns the user for logs. After a refused login, it is empty unless the realm has that user: the given name may be a password.
func (c *connection) userName() string { return cutForLog(cmp.Or(c.userID, c.inputMemory.party.User)) }

// logger returns a logger that names the connection.
func (c *connection) logger() *slog.Logger {
	logger := c.gateway.server.Logger().With(slog.String("user", c.userName()), slog.String("client", c.socket.RemoteAddr().String()), slog.String("name", c.name))
	if c.vhost != nil {
		logger = logger.With(slog.String("vhost", c.vhost.Name))
	}
	return logger
}

// logRefusal logs that the gateway has refused a method, or with the id 0 something else that the client did.
func (c *connection) logRefusal(id wire.ID, text string) {
	machine, _, _ := net.SplitHostPort(c.socket.RemoteAddr().String()) // addresses without a port share one count
	text = cutForLog(text)
	left, ok := c.gateway.refusals.admit(refusedClient{c.userName(), machine}, text, time.Now())
	if !ok {
		return
	}
	logger := c.logger()
	if id != 0 {
		logger = logger.With(slog.String("method", id.String()))
	}
	if left > 0 {
		logger = logger.With(slog.Int("left_out", left))
	}
	if c.who.Load() == nil { // the server limits each statement, so strangers take no lines from users
		logger.Warn("AMQP: refused a login", slog.String("err", text))
	} else {
		logger.Warn("AMQP: refused a client", slog.String("err", text))
	}
}

// noteRefused counts and logs a message that a queue or the store has refused.
func (c *connection) noteRefused(p *publish) {
	c.gateway.counts.refused.Add(1)
	why := "a queue with reject-publish is full"
	if p.err != nil {
		why = p.err.Error()
	}
	to := "exchange '" + p.Exchange + "'"
	if p.Exchange == "" {
		to = "queue '" + p.Key + "'"
	}
	c.logRefusal(wire.BasicPublish, "a message for "+to+": "+why)
}
