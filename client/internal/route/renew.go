package route

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// A stream shows its token only when it opens. A server lets it continue after that token has
// expired, if the same client has shown a later one on the same connection. So the client makes a
// small call with each new token. If that fails, the server ends the stream, and the client
// opens it again.

const (
	// loginHeader has a random text that is the same in all calls to one server.
	loginHeader = "perdure-login"
	// renewSoonest and renewOverdue are the pauses between two questions to a source that has no
	// new token yet: the shortest one before the old token expires, and the one after that.
	renewSoonest = 500 * time.Millisecond
	renewOverdue = 2 * time.Second
)

// expiryOf returns when the token in the context of a call expires. It returns the zero time if the
// token does not say so. Only the server verifies the token.
func expiryOf(ctx context.Context) time.Time {
	md, _ := metadata.FromOutgoingContext(ctx)
	parts := strings.Split(strings.Join(md.Get("authorization"), ""), ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	var claims struct {
		Exp float64 `json:"exp"`
	}
	if text, err := base64.RawURLEncoding.DecodeString(parts[1]); err != nil || json.Unmarshal(text, &claims) != nil || claims.Exp <= 0 {
		return time.Time{}
	}
	return time.Unix(int64(claims.Exp), 0)
}

// greet makes a call that has no effect, so that the server checks the credentials in ctx.
func (c *connection) greet(ctx context.Context, l *line) error {
	ctx, cancel := context.WithTimeout(ctx, OpenTimeout)
	defer cancel()
	_, err := perdurepb.NewRelayClient(l).Reach(ctx, &perdurepb.ReachRequest{})
	return clienterr.FromStatus(c.Address, err)
}

// keepRenewed starts to renew the token of a line on which a stream opens, unless that is under way.
func (c *connection) keepRenewed(ctx context.Context, l *line) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.renewing || c.mu.closed {
		return
	}
	if expires := expiryOf(ctx); !expires.IsZero() {
		l.renewing = true
		c.renewing.Go(func() { c.renew(l, expires) })
	}
}

// renew shows the server each new token while the line is in use. It asks the source whenever half
// of the remaining time has passed.
func (c *connection) renew(l *line, expires time.Time) {
	for {
		pause := renewOverdue
		if left := time.Until(expires); left > 0 {
			pause = max(left/2, renewSoonest)
		}
		if !Sleep(c.ctx, pause) {
			return
		}
		c.mu.Lock()
		used := l.calls > 0
		l.renewing = used
		c.mu.Unlock()
		if !used {
			return
		}
		ctx, err := c.outgoing(c.ctx)
		if err != nil {
			continue
		}
		if next := expiryOf(ctx); next.After(expires) && c.greet(ctx, l) == nil {
			expires = next
		}
	}
}
