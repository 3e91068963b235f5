package route

import (
	"context"
	"errors"
	"net"
	"net/netip"

	"google.golang.org/grpc/metadata"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// Login has the credentials of a client.
type Login struct {
	Header  func(context.Context) (string, error) // of each call; nil: none
	Problem string                                // why they cannot be used

	User     string // of the password
	Password bool   // they are a user and a password
	Renews   bool   // Header may return another token each time
}

// Outgoing returns the context of a call with the credentials. No one else gets that context.
func (c Login) Outgoing(ctx context.Context) (context.Context, error) {
	if c.Header == nil {
		return ctx, nil
	}
	header, err := c.Header(ctx)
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

// Check returns an error if the credentials cannot be used.
func (c Login) Check() error {
	if c.Problem != "" {
		return errors.New(c.Problem)
	}
	return nil
}

// MayLogIn returns an error if others could read the credentials on the way to a server.
func (c *Config) MayLogIn(address string) error {
	const text = "the %s is not sent to %s without TLS, because others could read it on the way: use client.WithTLS or --tls-ca"
	switch {
	case c.Login.Header == nil, c.TLS != nil, OnThisMachine(address), c.Login.Password && c.PlainLogin:
		return nil
	case c.Login.Password:
		return clienterr.Refusal(clienterr.ErrInvalidArgument, nil, text+"; or allow it with client.WithPlainLogin, --plain-login or %s=true", "password",
			address, PlainLoginVariable)
	}
	return clienterr.Refusal(clienterr.ErrInvalidArgument, nil, text, "token", address)
}

func OnThisMachine(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// PlainLoginVariable gives the default of WithPlainLogin.
const PlainLoginVariable = "PERDURE_CLIENT_PLAIN_LOGIN"
