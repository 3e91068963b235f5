package client

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// Credentials show servers who the client is: see [Password], [PasswordSource], [Token] and [TokenSource].
// Printing them does not show the secret.
type Credentials struct{ login route.Login }

// Password returns the credentials of a user with a password.
func Password(user, password string) Credentials {
	header := basicHeader(user, password)
	return ofUser(user, func(context.Context) (string, error) { return header, nil })
}

// PasswordSource returns the credentials of a user whose password may change while the program runs. The client calls next for
// each call and each stream that it opens, from several goroutines, so next should be quick. If next fails, the client tries
// again within its retry duration.
//
// When the password of an open stream ends, the client opens the stream again with the present one.
func PasswordSource(user string, next func(context.Context) (string, error)) Credentials {
	return ofUser(user, func(ctx context.Context) (string, error) {
		password, err := next(ctx)
		if err != nil {
			return "", noSecret(ctx, "password", err)
		}
		return basicHeader(user, password), nil
	})
}

func ofUser(user string, header func(context.Context) (string, error)) Credentials {
	c := Credentials{route.Login{Header: header, User: user, Password: true}}
	if user == "" || strings.Contains(user, ":") {
		c.login.Problem = fmt.Sprintf("user %q: it needs a name without a colon", user)
	}
	return c
}

func basicHeader(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// noSecret returns the error of a call whose source has failed.
func noSecret(ctx context.Context, kind string, why error) error {
	e := clienterr.Refusal(ErrUnauthenticated, why, "there is no %s: %v", kind, why)
	e.Retryable = ctx.Err() == nil
	return e
}

// maxToken is the limit of the servers for the headers of a call, in bytes.
const maxToken = 16 << 10

// Token returns credentials with a bearer token. The client cannot renew it: see [TokenSource].
func Token(token string) Credentials {
	c := fixed("Bearer " + token)
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		c.login.Problem = "the token is empty, or has characters that no token has"
	} else if len(token) > maxToken {
		c.login.Problem = fmt.Sprintf("the token has %d bytes, and all headers of a call may have %d; have the issuer put fewer groups or claims into it",
			len(token), maxToken)
	}
	return c
}

func fixed(header string) Credentials {
	return Credentials{route.Login{Header: func(context.Context) (string, error) { return header, nil }}}
}

// TokenSource returns credentials with bearer tokens that next returns. The client calls next for each
// call and each stream that it opens, from several goroutines, so next should keep a token as long as
// it is valid. If next fails, the client tries again within its retry duration.
//
// While streams are open, the client also calls next before their token expires. It shows the new
// token to the servers, and the streams continue without a pause.
func TokenSource(next func(context.Context) (string, error)) Credentials {
	return Credentials{route.Login{Renews: true, Header: func(ctx context.Context) (string, error) {
		token, err := next(ctx)
		if err != nil {
			return "", noSecret(ctx, "token", err)
		}
		if t := Token(token); t.login.Problem != "" {
			return "", clienterr.Refusal(ErrUnauthenticated, nil, "%s", t.login.Problem)
		}
		return "Bearer " + token, nil
	}}}
}

// String returns a text without the secret.
func (c Credentials) String() string { return "[credentials]" }

// GoString is like String.
func (c Credentials) GoString() string { return c.String() }

// WithCredentials makes the client log in. Servers need that if the realm definition has the section
// security. The credentials come before a certificate of the client.
//
// The client sends credentials only over TLS (see [WithTLS]), or to servers on the same machine. [WithPlainLogin] changes that for passwords.
func WithCredentials(credentials Credentials) Option {
	return clientOption(func(c *clientConfig) { c.Login = credentials.login })
}

// WithPlainLogin lets the client send its password to another machine without TLS, where others can read it. The server accepts that
// only from the networks in its setting plain_logins. Tokens still need TLS. The default is the variable PERDURE_CLIENT_PLAIN_LOGIN,
// which is true or 1 to allow it.
func WithPlainLogin(allowed bool) Option {
	return clientOption(func(c *clientConfig) { c.PlainLogin = allowed })
}

func plainLoginByVariable() bool {
	allowed, _ := strconv.ParseBool(strings.TrimSpace(os.Getenv(route.PlainLoginVariable))) // otherwise the refusal names the right value
	return allowed
}

// PasswordUser returns the user whose [Password] the client sends. It is empty with a token, a certificate alone, or no login.
func (c *Client) PasswordUser() string { return c.cfg.Login.User }
