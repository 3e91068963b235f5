package client

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"google.golang.org/grpc/metadata"
)

// Credentials show servers who the client is: see [Password], [PasswordSource], [Token] and [TokenSource].
// Printing them does not show the secret.
type Credentials struct {
	header  func(context.Context) (string, error) // of each call; nil: none
	problem string                                // why they cannot be used

	user     string // of the password
	password bool   // they are a user and a password
	renews   bool   // header may return another token each time
}

// Password returns the credentials of a user with a password.
func Password(user, password string) Credentials {
	header := basicHeader(user, password)
	return ofUser(user, func(context.Context) (string, error) { return header, nil })
}

// PasswordSource returns the credentials of a user whose password may change while the program runs. The client calls next for
// each call and each stream that it opens, from several goroutines, so next should be quick. If next fails, the client tries
// again within its retry duration.
//
// When the password of an open stream ends, the client opens the stream again with the present one. See [Admin.RotatePassword].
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
	c := Credentials{header: header, user: user, password: true}
	if user == "" || strings.Contains(user, ":") {
		c.problem = fmt.Sprintf("user %q: it needs a name without a colon", user)
	}
	return c
}

func basicHeader(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// noSecret returns the error of a call whose source has failed.
func noSecret(ctx context.Context, kind string, why error) error {
	e := refusal(ErrUnauthenticated, why, "there is no %s: %v", kind, why)
	e.Retryable = ctx.Err() == nil
	return e
}

// maxToken is the limit of the servers for the headers of a call, in bytes.
const maxToken = 16 << 10

// Token returns credentials with a bearer token. The client cannot renew it: see [TokenSource].
func Token(token string) Credentials {
	c := fixed("Bearer " + token)
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		c.problem = "the token is empty, or has characters that no token has"
	} else if len(token) > maxToken {
		c.problem = fmt.Sprintf("the token has %d bytes, and all headers of a call may have %d; have the issuer put fewer groups or claims into it", len(token), maxToken)
	}
	return c
}

func fixed(header string) Credentials {
	return Credentials{header: func(context.Context) (string, error) { return header, nil }}
}

// TokenSource returns credentials with bearer tokens that next returns. The client calls next for each
// call and each stream that it opens, from several goroutines, so next should keep a token as long as
// it is valid. If next fails, the client tries again within its retry duration.
//
// While streams are open, the client also calls next before their token expires. It shows the new
// token to the servers, and the streams continue without a pause.
func TokenSource(next func(context.Context) (string, error)) Credentials {
	return Credentials{renews: true, header: func(ctx context.Context) (string, error) {
		token, err := next(ctx)
		if err != nil {
			return "", noSecret(ctx, "token", err)
		}
		if t := Token(token); t.problem != "" {
			return "", refusal(ErrUnauthenticated, nil, "%s", t.problem)
		}
		return "Bearer " + token, nil
	}}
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
	return clientOption(func(c *clientConfig) { c.login = credentials })
}

// plainLoginVariable gives the default of WithPlainLogin.
const plainLoginVariable = "PERDURE_CLIENT_PLAIN_LOGIN"

// WithPlainLogin lets the client send its password to another machine without TLS, where others can read it. The server accepts that
// only from the networks in its setting plain_logins. Tokens still need TLS. The default is the variable PERDURE_CLIENT_PLAIN_LOGIN,
// which is true or 1 to allow it.
func WithPlainLogin(allowed bool) Option {
	return clientOption(func(c *clientConfig) { c.plainLogin = allowed })
}

func plainLoginByVariable() bool {
	allowed, _ := strconv.ParseBool(strings.TrimSpace(os.Getenv(plainLoginVariable))) // otherwise the refusal names the right value
	return allowed
}

// PasswordUser returns the user whose [Password] the client sends. It is empty with a token, a certificate alone, or no login.
func (c *Client) PasswordUser() string { return c.cfg.login.user }

// mayLogIn returns an error if others could read the credentials on the way to a server.
func (c *clientConfig) mayLogIn(address string) error {
	const text = "the %s is not sent to %s without TLS, because others could read it on the way: use client.WithTLS or --tls-ca"
	switch {
	case c.login.header == nil, c.tls != nil, onThisMachine(address), c.login.password && c.plainLogin:
		return nil
	case c.login.password:
		return refusal(ErrInvalidArgument, nil, text+"; or allow it with client.WithPlainLogin, --plain-login or %s=true", "password", address, plainLoginVariable)
	}
	return refusal(ErrInvalidArgument, nil, text, "token", address)
}

func onThisMachine(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// outgoing returns the context of a call with the credentials. No one else gets that context.
func (c Credentials) outgoing(ctx context.Context) (context.Context, error) {
	if c.header == nil {
		return ctx, nil
	}
	header, err := c.header(ctx)
	if err != nil {
		return nil, err
	}
	md, _ := metadata.FromOutgoingContext(ctx) // a copy
	if md == nil {
		md = metadata.MD{}
	}
	md.Set("authorization", header)
	return metadata.NewOutgoingContext(ctx, md), nil
}

// check returns an error if the credentials cannot be used.
func (c Credentials) check() error {
	if c.problem != "" {
		return errors.New(c.problem)
	}
	return nil
}
