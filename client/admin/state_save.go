package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// stateSilence is how long a server that saves or loads may be silent before it
// counts as lost. It reports its progress every second.
const stateSilence = 8 * time.Second

// StateProgress says how much of a state file has been written or read.
type StateProgress struct {
	Bytes         uint64 // of the file
	Messages      uint64
	TotalMessages uint64 // of the whole file; 0 while unknown
	// Loading is false while the file is being checked, and true while it is being
	// loaded.
	Loading bool
}

// SaveRequest tells SaveCluster what to save, and where.
type SaveRequest struct {
	Service string   // the service whose state is saved; empty: the leader's
	Stores  []string // names of the stores to save; empty: all
	// Online saves a running cluster. Without it, the cluster must be suspended.
	Online bool
	// Out returns the writer of the file. SaveCluster calls it before the first byte,
	// and again if a server is lost: then the file starts again from the beginning. If
	// Out is nil, the server writes the file into its own state directory.
	Out func() (io.Writer, error)
	// Applied is the index of a log entry. The service saves its state only after it
	// has applied that entry.
	Applied uint64
	// Revision, if not 0, is the newest revision of the realm definition. The file then has the
	// stores and durables of that revision, also if the cluster has not adopted it yet. If the realm
	// has a later one, the error is ErrRevisionConflict.
	Revision uint64
	// Progress, if not nil, is called about once a second.
	Progress func(StateProgress)
}

// SavedState describes the file that SaveCluster has made.
type SavedState struct {
	Server   string
	Service  string
	File     string // its name in the server's state directory; empty if it was sent to Out
	Bytes    uint64
	SHA256   []byte
	Manifest []byte // JSON
	// Doubt says why the file may lack messages that were confirmed before the call. It is
	// empty if the file has them all. Only a save of a named Service can have a doubt, or one with a
	// Revision that no majority of the core servers confirms.
	Doubt string
}

// SaveCluster saves the state of a cluster, as one of its services has it, to a
// state file. The cluster must be suspended, or r.Online set; otherwise the error
// is ErrNotSuspended.
//
// The file has every message that was confirmed before the call, because the service first asks a
// majority. Without a majority, the error is ErrNoLeader. To save what is left then, name a Service,
// and look at [SavedState.Doubt].
//
// If the stores of the cluster have several storage classes, each class has a state of its own. Then
// cluster names one of these parts, such as main/async: see [Status.Request].
func (a *Client) SaveCluster(ctx context.Context, cluster string, r SaveRequest) (*SavedState, error) {
	request := &perdurepb.SaveClusterRequest{
		Cluster: cluster, Service: r.Service, Stores: r.Stores, Online: r.Online, ToServer: r.Out == nil, Applied: r.Applied,
		Revision: r.Revision,
	}
	tries := route.RetryFor(a.router.Config.Retry)
	return route.AskWith(ctx, a.router, "save cluster", route.Reads, tries, func(ctx context.Context, admin perdurepb.AdminClient) (*SavedState, error) {
		ctx, server := listen(ctx, tries)
		defer server.end()
		stream, err := admin.SaveCluster(ctx, request)
		if err != nil {
			return nil, err
		}
		var out io.Writer
		write := func(chunk []byte) (err error) {
			if out == nil {
				if out, err = r.Out(); err != nil {
					return err
				}
			}
			_, err = out.Write(chunk)
			return err
		}
		for {
			m, err := stream.Recv()
			if err != nil {
				return nil, broken(ctx, err)
			}
			server.heard(m.GetProgress().GetBytes() > 0) // a server that waits for a majority also reports each second
			if p := m.GetProgress(); p != nil && r.Progress != nil {
				r.Progress(StateProgress{Bytes: p.Bytes, Messages: p.Messages, TotalMessages: p.TotalMessages})
			}
			if len(m.GetChunk()) > 0 && r.Out != nil {
				if err := server.aside(func() error { return write(m.Chunk) }); err != nil {
					return nil, ownFile(err)
				}
			}
			if s := m.GetSaved(); s != nil {
				return &SavedState{Server: s.Server, Service: s.Service, File: s.File, Bytes: s.Bytes, SHA256: s.Sha256, Manifest: s.Manifest, Doubt: s.Doubt}, nil
			}
		}
	})
}

// maxBegun bounds the tries of a long call that restart its retry duration. Each try begins at the first byte, so a
// call that always fails halfway would never end.
const maxBegun = 5

// listener ends a stream whose server is silent for too long.
type listener struct {
	timer  *time.Timer
	cancel context.CancelCauseFunc
	tries  *route.Retries
	begun  int
}

// listen returns the context for a stream. The caller calls end after the stream.
func listen(ctx context.Context, tries *route.Retries) (context.Context, *listener) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stateSilence, func() {
		cancel(&client.Error{Reason: "UNAVAILABLE", Retryable: true, Message: fmt.Sprintf("the server was silent for %v", stateSilence)})
	})
	return ctx, &listener{timer: timer, cancel: cancel, tries: tries, begun: tries.Begun + 1}
}

// heard notes a frame of the server. If the frame has advanced the call, the retry duration begins again.
func (l *listener) heard(advanced bool) {
	l.timer.Reset(stateSilence)
	if !advanced {
		return
	}
	l.tries.Begun = l.begun
	if l.begun <= maxBegun {
		l.tries.Since = time.Now()
	}
}

// aside runs work of the client, during which it reads no frames. That time is not silence of the server.
func (l *listener) aside(work func() error) error {
	l.timer.Stop()
	defer l.heard(true)
	return work()
}

func (l *listener) end() {
	l.timer.Stop()
	l.cancel(nil)
}

// broken returns why a stream ended with err. If the stream was cancelled, that is
// the cause of the cancellation.
func broken(ctx context.Context, err error) error {
	var own *client.Error
	if cause := context.Cause(ctx); errors.As(cause, &own) {
		return cause
	}
	if errors.Is(err, io.EOF) {
		return &client.Error{Reason: "UNAVAILABLE", Retryable: true, Message: "the stream ended"}
	}
	return err
}

// ownFile marks an error of a file that the client reads or writes, so that no
// other server is tried.
func ownFile(err error) error {
	var own *client.Error
	if !errors.As(err, &own) {
		err = clienterr.Refusal(client.ErrFileFailed, err, "%v", err)
	}
	return &clienterr.OwnSide{Err: err}
}

// ReadState opens a file of a server's state directory for reading. name is the
// file's name without a path.
func (a *Client) ReadState(ctx context.Context, server, name string) (io.ReadCloser, error) {
	admin, err := a.at(ctx, server)
	if err != nil {
		return nil, clienterr.During(err, "read state")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stream, err := admin.ReadState(ctx, &perdurepb.ReadStateRequest{Name: name})
	if err != nil {
		cancel(nil)
		return nil, clienterr.During(silentServer(server, clienterr.FromStatus(server, err)), "read state")
	}
	return &stateReader{ctx: ctx, server: server, silence: a.answerTimeout(), receive: stream.Recv, cancel: cancel}, nil
}

// answerTimeout is how long a server may be silent after a request that it can answer at once.
func (a *Client) answerTimeout() time.Duration {
	if a.router.Config.Retry > 0 {
		return min(a.router.Config.Retry, stateSilence)
	}
	return stateSilence
}

// stateReader reads a file that a server sends.
type stateReader struct {
	ctx     context.Context
	server  string
	silence time.Duration
	receive func() (*perdurepb.ReadStateResponse, error)
	cancel  context.CancelCauseFunc
	chunk   []byte
}

// Read implements [io.Reader].
func (r *stateReader) Read(b []byte) (int, error) {
	for len(r.chunk) == 0 {
		lost := time.AfterFunc(r.silence, func() {
			r.cancel(route.Unanswered(r.server, fmt.Errorf("it was silent for %v", r.silence)))
		})
		m, err := r.receive()
		lost.Stop()
		if errors.Is(err, io.EOF) {
			return 0, io.EOF
		} else if err != nil {
			return 0, clienterr.During(silentServer(r.server, clienterr.FromStatus(r.server, broken(r.ctx, err))), "read state")
		}
		r.chunk = m.GetChunk()
	}
	n := copy(b, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// silentServer names the server in err if the reason is that this server does not
// answer.
func silentServer(server string, err error) error {
	if errors.Is(err, client.ErrUnavailable) && !errors.As(err, new(*route.NoAnswer)) {
		return route.Unanswered(server, err)
	}
	return err
}

// Close implements [io.Closer].
func (r *stateReader) Close() error {
	r.cancel(nil)
	return nil
}

// MarkLoaded renames a file of a server's state directory, to show that it was
// loaded, and returns the new name.
func (a *Client) MarkLoaded(ctx context.Context, server, name string) (string, error) {
	r, err := askNamed(ctx, a, "mark loaded", server, route.RPC(perdurepb.AdminClient.MarkLoaded, &perdurepb.MarkLoadedRequest{Name: name}))
	return r.GetName(), err
}

// DiscardState deletes a file of an earlier epoch from a server's state directory. The server
// refuses other files. See [ClusterStatus].OldStates.
func (a *Client) DiscardState(ctx context.Context, server, name string) error {
	_, err := askNamed(ctx, a, "discard state", server, route.RPC(perdurepb.AdminClient.DiscardState, &perdurepb.DiscardStateRequest{Name: name}))
	return err
}

// askNamed waits for the server with a name, and calls it once.
func askNamed[R any](ctx context.Context, a *Client, what, server string, call route.Call[R]) (answer R, _ error) {
	admin, err := a.at(ctx, server)
	if err != nil {
		return answer, clienterr.During(err, "%s", what)
	}
	if answer, err = call.Within(stateSilence)(ctx, admin); err != nil {
		return answer, clienterr.During(clienterr.FromStatus(server, err), "%s", what)
	}
	return answer, nil
}

// at finds a server by its name, and waits for it until the retry duration is over.
func (a *Client) at(ctx context.Context, server string) (perdurepb.AdminClient, error) {
	tries := route.RetryFor(a.router.Config.Retry)
	r, err := route.Ask(ctx, a.router, "status", route.Reads, route.ListServers)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, s := range r.Servers {
		names = append(names, s.Name)
	}
	i := slices.Index(names, server)
	if i < 0 {
		return nil, clienterr.Refusal(client.ErrInvalidArgument, nil, "the realm has no server %q; there are %s", server, strings.Join(names, ", "))
	}
	for {
		p, err := a.router.Connected(ctx, r.Servers[i].Client)
		if err == nil {
			return perdurepb.NewAdminClient(p), nil
		}
		if !errors.Is(err, client.ErrUnavailable) {
			return nil, err
		}
		if !tries.Wait(ctx) {
			return nil, route.EndOf(ctx, route.Unanswered(server, err))
		}
	}
}
