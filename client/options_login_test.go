package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/perdure/perdure/client/internal/route"
)

func TestCredentialsOfCalls(t *testing.T) {
	t.Parallel()
	broken := errors.New("the provider is down")
	for _, tc := range []struct {
		what  string
		login Credentials
		want  string
		err   error
	}{
		{"none", Credentials{}, "", nil},
		{"a password", Password("alice", "a:b"), "Basic YWxpY2U6YTpi", nil},
		{"a token", Token("abc.def"), "Bearer abc.def", nil},
		{"a source", TokenSource(func(context.Context) (string, error) { return "next", nil }), "Bearer next", nil},
		{"a broken source", TokenSource(func(context.Context) (string, error) { return "", broken }), "", broken},
		{"an empty source", TokenSource(func(context.Context) (string, error) { return "", nil }), "", ErrUnauthenticated},
	} {
		ctx, err := tc.login.login.Outgoing(metadata.AppendToOutgoingContext(t.Context(), "trace", "7"))
		if !errors.Is(err, tc.err) {
			t.Errorf("%s: %v", tc.what, err)
		}
		if err != nil {
			continue
		}
		md, _ := metadata.FromOutgoingContext(ctx)
		if got := strings.Join(md.Get("authorization"), "|"); got != tc.want || len(md.Get("trace")) != 1 {
			t.Errorf("%s: %q, want %q", tc.what, got, tc.want)
		}
	}
}

// A client does not send a password or token where others can read it, and says why.
func TestCredentialsNeedTLS(t *testing.T) {
	t.Parallel()
	offline := func(context.Context, string) (net.Conn, error) {
		t.Error("it connects")
		return nil, errors.New("offline")
	}
	_, err := Connect(t.Context(), "192.0.2.1:7400", WithCredentials(Password("alice", "canary")), WithDialer(offline))
	if !errors.Is(err, ErrInvalidArgument) || !strings.Contains(err.Error(), "without TLS") || strings.Contains(err.Error(), "canary") {
		t.Errorf("without TLS: %v", err)
	}
	for address, ok := range map[string]bool{"127.0.0.1:1": true, "[::1]:1": true, "localhost:1": true, "localhost.example:1": false, "10.0.0.1:1": false} {
		if err := (&route.Config{Login: Token("x").login}).MayLogIn(address); (err == nil) != ok {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestPlainLoginAllowsOnlyPasswords(t *testing.T) {
	t.Setenv(route.PlainLoginVariable, "true")
	dials := func(opts ...Option) bool {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := Connect(ctx, "192.0.2.1:7400", append(opts, WithDialer(func(context.Context, string) (net.Conn, error) {
			cancel()
			return nil, errors.New("offline")
		}))...)
		return !errors.Is(err, ErrInvalidArgument)
	}
	password := WithCredentials(Password("alice", "canary"))
	if !dials(password) || dials(password, WithPlainLogin(false)) || dials(WithCredentials(Token("x")), WithPlainLogin(true)) {
		t.Error("the variable must allow a password, the option must override it, and neither may allow a token")
	}
	t.Setenv(route.PlainLoginVariable, "")
	if dials(password) || !dials(password, WithPlainLogin(true)) {
		t.Error("without the variable, only the option may allow a password")
	}
}

func TestCredentialsRefused(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]Credentials{
		"no user": Password("", "canary"), "a colon": Password("a:b", "canary"), "no token": Token(""), "two lines": Token("canary\nx"),
		"too long": Token(strings.Repeat("canary", maxToken/6+1)),
	} {
		if _, err := Connect(t.Context(), "127.0.0.1:1", WithCredentials(c)); !errors.Is(err, ErrInvalidArgument) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestCredentialsAreNotPrinted(t *testing.T) {
	t.Parallel()
	c := Password("alice", "canary")
	for _, format := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x"} {
		if text := fmt.Sprintf(format, c) + fmt.Sprintf(format, route.Config{Login: c.login}); strings.Contains(text, "canary") || strings.Contains(text, "Y2FuYXJ5") {
			t.Errorf("%s: %s", format, text)
		}
	}
}
