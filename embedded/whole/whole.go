// Package whole lets package testrig start a server with all its gateways.
//
// This package is not offered to users, and may change in any version.
package whole

import (
	"context"
	"log/slog"

	"github.com/perdure/perdure/embedded"
	"github.com/perdure/perdure/server"
)

// Open is [embedded.Open] as a testrig.Opener.
func Open(ctx context.Context, network server.Network, config server.Config, log *slog.Logger) (*server.Server, error) {
	return embedded.Open(ctx, config, embedded.Options{Logger: log, Listen: network.Listen, Dial: network.Dial, Now: network.Now})
}
