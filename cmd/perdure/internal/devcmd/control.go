package devcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

const (
	// maxSocketPath is a length of a socket's path that every system allows.
	maxSocketPath = 100
	// controlTimeout limits a request, including a restart.
	controlTimeout = time.Minute
)

// devRequest is a request of another terminal to the dev in the foreground. A connection to the
// socket carries one request and one response, each a JSON value.
type devRequest struct {
	Verb   string `json:"verb"` // ls, kill, pause, resume, restart
	Server string `json:"server,omitempty"`
}

type devResponse struct {
	Error   string       `json:"error,omitempty"`
	Warning string       `json:"warning,omitempty"` // the request succeeded, with this problem
	State   cli.DevState `json:"state"`
}

// ListenControl listens on a socket in dir. If that path is too long for a socket, it creates a
// private directory for the socket instead, and remove removes that directory.
func ListenControl(dir string) (l net.Listener, remove func() error, err error) {
	path := filepath.Join(dir, "dev.sock")
	remove = func() error { return nil }
	if len(path) > maxSocketPath {
		private, err := os.MkdirTemp("", "perdure-dev-")
		if err != nil {
			return nil, nil, err
		}
		path, remove = filepath.Join(private, "dev.sock"), func() error { return os.RemoveAll(private) }
	}
	// An existing file was left by a killed dev: the caller has checked that no dev answers.
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, errors.Join(err, remove())
	}
	l, err = net.Listen("unix", path)
	if err != nil {
		return nil, nil, errors.Join(err, remove())
	}
	return l, remove, nil
}

// serveControl answers requests until the listener is closed. It returns after the last answer. ctx
// ends requests that are still waiting.
func serveControl(ctx context.Context, l net.Listener, answer func(context.Context, devRequest) devResponse) {
	connections := make(chan struct{}, 16) // a terminal needs one connection for each request
	for {
		conn, err := l.Accept()
		if err != nil {
			break
		}
		connections <- struct{}{}
		go func() {
			defer func() { <-connections }()
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(2 * controlTimeout))
			var request devRequest
			if json.NewDecoder(conn).Decode(&request) == nil {
				_ = json.NewEncoder(conn).Encode(answer(ctx, request))
			}
		}()
	}
	for range cap(connections) {
		connections <- struct{}{}
	}
}

// askControl sends a request to the dev with its files in dir. It returns an error if none runs.
func askControl(ctx context.Context, dir string, request devRequest) (devResponse, error) {
	nobody := func(cause string) error {
		return fmt.Errorf("no dev runs with its files in %s: %s; start one with perdure dev, or name its directory with --data", dir, cause)
	}
	last, err := cli.ReadDevState(dir)
	if err != nil {
		return devResponse{}, err
	}
	if last == nil {
		return devResponse{}, nobody("there is no " + cli.DevFile)
	}
	var d net.Dialer
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	conn, err := d.DialContext(ctx, "unix", last.Control)
	if err != nil {
		return devResponse{}, nobody("it has ended")
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	var response devResponse
	if err := errors.Join(json.NewEncoder(conn).Encode(request), json.NewDecoder(conn).Decode(&response)); err != nil {
		return devResponse{}, fmt.Errorf("ask the dev with its files in %s: %w", dir, errors.Join(err, ctx.Err()))
	}
	if response.Error != "" {
		return devResponse{}, errors.New(response.Error)
	}
	return response, nil
}
