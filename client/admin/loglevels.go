package admin

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// LogLevels has the log levels of servers.
type LogLevels struct {
	Servers []ServerLogLevels `json:"servers"`
	// Unreachable are the servers that gave no answer. A change may not have reached them.
	Unreachable []ServerProblem `json:"unreachable"`
}

// ServerLogLevels has the log levels of one server.
type ServerLogLevels struct {
	Server     string     `json:"server"`
	Components []LogLevel `json:"components"`
}

// LogLevel is the log level of a component of a server.
type LogLevel struct {
	Component string    `json:"component"`
	Level     string    `json:"level"`          // debug, info, warn or error
	Start     string    `json:"start"`          // the level at the start of the server
	Until     time.Time `json:"until,omitzero"` // when Level reverts to Start, by the client's clock
}

// LogLevelsChange is the request of [Client.SetLogLevels].
type LogLevelsChange struct {
	// Server is the server to change. Empty means all.
	Server string
	// Levels lists LEVEL and COMPONENT=LEVEL, such as "warn,raft=debug".
	Levels string
	// For is the time after which the levels revert, up to 30 days. With 0 they last until the
	// server restarts.
	For time.Duration
	// Reset returns all components to their levels at the start. Levels and For must be empty.
	Reset bool
}

// LogLevels returns the log levels of a server, or of all if server is empty. It fails if no
// server answers.
func (a *Client) LogLevels(ctx context.Context, server string) (*LogLevels, error) {
	return askLogLevels(ctx, a, "log levels", server, route.RPC(perdurepb.AdminClient.LogLevels, &perdurepb.LogLevelsRequest{}))
}

// SetLogLevels changes log levels, and returns the new ones. It fails if no server answers.
func (a *Client) SetLogLevels(ctx context.Context, c LogLevelsChange) (*LogLevels, error) {
	if c.For < 0 {
		return nil, clienterr.Refusal(client.ErrInvalidArgument, nil, "log levels for %v: the duration cannot be negative", c.For)
	}
	request := &perdurepb.SetLogLevelsRequest{Levels: c.Levels, Revert: c.Reset}
	if c.For > 0 {
		request.ForMs = uint64(max(1, c.For.Milliseconds()))
	}
	return askLogLevels(ctx, a, "set log levels", c.Server, route.RPC(perdurepb.AdminClient.SetLogLevels, request))
}

func askLogLevels(ctx context.Context, a *Client, what, only string, call route.Call[*perdurepb.LogLevelsResponse]) (*LogLevels, error) {
	servers, err := a.everyServer(ctx, what, only)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	answers, problems, err := askServers(ctx, a.router, what, servers, func(namedServer) route.Call[*perdurepb.LogLevelsResponse] { return call })
	if err != nil {
		return nil, err
	}
	levels := &LogLevels{Unreachable: problems}
	for _, r := range answers {
		s := ServerLogLevels{Server: r.Server}
		for _, c := range r.Components {
			l := LogLevel{Component: c.Component, Level: c.Level, Start: c.Start}
			if c.LeftMs > 0 {
				l.Until = began.Add(time.Duration(c.LeftMs) * time.Millisecond).UTC()
			}
			s.Components = append(s.Components, l)
		}
		levels.Servers = append(levels.Servers, s)
	}
	return levels, nil
}
