package route

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"
)

// The special retry durations.
const (
	RetryForever time.Duration = -1
	RetryNever   time.Duration = 0
)

// Config has the options of client.Connect that concern connections. It does not change after [New].
type Config struct {
	Name           string
	Retry          time.Duration
	ConnectTimeout time.Duration
	Log            *slog.Logger
	StreamWindow   int32
	Dialer         func(context.Context, string) (net.Conn, error)
	TLS            *tls.Config                 // nil: none
	TLSSource      func() (*tls.Config, error) // of each connection; nil: TLS stays
	Region         string
	Login          Login
	PlainLogin     bool
	NoLean         bool
	AlwaysRelayed  bool // the client dials only the addresses that it was given
	NeverRelayed   bool
}
