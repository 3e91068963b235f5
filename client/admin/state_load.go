package admin

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/longlock"
)

// LoadRequest tells LoadCluster what to load, and how.
type LoadRequest struct {
	// Open opens the file. LoadCluster calls it twice, and again if another server has
	// to continue. It must give the same bytes each time.
	Open func() (io.ReadCloser, error)
	// Replace allows the state to replace stores that have been used, in a suspended
	// cluster.
	Replace bool
	// DryRun checks whether the state can be loaded, and changes nothing.
	DryRun bool
	// Load is an optional idempotency key. If it is the key of the last load that the
	// cluster completed, nothing is loaded again. If it is 0, the server derives a key
	// from the file and its target stores; then a repeated load is recognized until
	// the cluster is resumed.
	Load uint64
	// Rename maps names of stores in the file to names of stores in the cluster.
	// Stores that it omits keep their names.
	Rename map[string]string
	// Progress, if not nil, is called about once a second.
	Progress func(StateProgress)
}

// LoadedState describes what LoadCluster has loaded, or would load without DryRun.
type LoadedState struct {
	StateHash string
	Bytes     uint64 // of the file
	Messages  uint64
	Stores    []LoadedStore
	Manifest  []byte // of the file, JSON

	// AlreadyLoaded says that the cluster had already completed this load, so nothing
	// was done now. Resumed says that the cluster has been resumed since then.
	AlreadyLoaded, Resumed bool
}

// LoadedStore is a store of a LoadedState.
type LoadedStore struct {
	Name     string
	From     string // its name in the file
	Messages uint64
	Durables uint64
	Pending  uint64
}

// LoadCluster loads a state file into a cluster that is unused or suspended. To
// replace stores that have been used, set r.Replace. All of it becomes visible at
// once, when the load is complete. Afterwards the cluster is suspended.
//
// If the leader changes, LoadCluster continues with the next one. If LoadCluster
// fails, call it again with the same file and the same request: it continues where it
// was.
//
// A damaged or foreign file is ErrStateTruncated, ErrStateAltered, ErrStateForeign
// or ErrStateNewer. A state that does not fit the cluster is ErrLoadRefused,
// ErrNotEmpty, ErrNoSuchStore or ErrNotSuspended. After each of these errors the
// cluster is unchanged.
func (a *Client) LoadCluster(ctx context.Context, cluster string, r LoadRequest) (*LoadedState, error) {
	again := false // the file was sent a second time, so the load may have been committed
	load := r.Load // if 0: the key that the first server derives
	tries := route.RetryFor(a.router.Config.Retry)
	l, err := route.AskWith(ctx, a.router, "load cluster", route.Reads, tries, func(ctx context.Context, admin perdurepb.AdminClient) (*LoadedState, error) {
		ctx, server := listen(ctx, tries)
		defer server.end()
		ctx, fail := context.WithCancelCause(ctx)
		stream, err := admin.LoadCluster(ctx)
		if err != nil {
			fail(nil)
			return nil, err
		}
		s := &stateSender{open: r.Open, send: stream.Send, again: make(chan struct{}), over: make(chan struct{})}
		open := &perdurepb.LoadOpen{Cluster: cluster, Replace: r.Replace, DryRun: r.DryRun, Rename: r.Rename, Load: load}
		go s.run(ctx, open, fail)
		defer func() {
			fail(nil)
			<-s.over
		}()
		var manifest []byte
		verified := false
		for {
			m, err := stream.Recv()
			if err != nil {
				return nil, broken(ctx, err)
			}
			server.heard(true)
			if p := m.GetProgress(); p != nil && r.Progress != nil {
				r.Progress(StateProgress{Bytes: p.Bytes, Messages: p.Messages, TotalMessages: p.TotalMessages, Loading: verified})
			}
			if v := m.GetVerified(); v != nil && !verified {
				verified, manifest = true, v.Manifest
				if !r.DryRun {
					load, again = v.Load, true
					close(s.again)
				}
			}
			if l := m.GetLoaded(); l != nil {
				return loadedState(l, manifest), nil
			}
		}
	})
	// A server that definitely refuses this load knows that it was not committed.
	var answered *client.Error
	if err != nil && again && (!errors.As(err, &answered) || answered.Retryable) {
		err = clienterr.Unknown(err)
	}
	return l, err
}

func loadedState(l *perdurepb.StateLoaded, manifest []byte) *LoadedState {
	out := &LoadedState{StateHash: l.StateHash, Bytes: l.Bytes, Messages: l.Messages, Manifest: manifest, AlreadyLoaded: l.Before, Resumed: l.Resumed}
	for _, s := range l.Stores {
		out.Stores = append(out.Stores, LoadedStore{Name: s.Name, From: s.From, Messages: s.Messages, Durables: s.Durables, Pending: s.Pending})
	}
	return out
}

// stateSender sends a file, and sends it a second time when again is closed.
type stateSender struct {
	open  func() (io.ReadCloser, error)
	send  func(*perdurepb.LoadClusterRequest) error
	again chan struct{}
	over  chan struct{} // closed when run has returned

	mu longlock.Mutex // one frame at a time
}

// alive is how often the client sends a keepalive while it reads the file. The
// server gives a client up that is silent for several times as long.
const alive = 10 * time.Second

// keepAlive sends empty frames until stop is closed.
func (s *stateSender) keepAlive(stop <-chan struct{}) {
	ticker := time.NewTicker(alive)
	defer ticker.Stop()
	for {
		select {
		case <-stop:
			return
		case <-ticker.C:
		}
		if s.put(&perdurepb.LoadClusterRequest{}) != nil {
			return
		}
	}
}

func (s *stateSender) put(m *perdurepb.LoadClusterRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.send(m)
}

// run sends the file until ctx ends. It calls fail if the file cannot be read.
func (s *stateSender) run(ctx context.Context, open *perdurepb.LoadOpen, fail context.CancelCauseFunc) {
	defer close(s.over)
	if s.put(&perdurepb.LoadClusterRequest{Open: open}) != nil {
		return // the receiver gets the reason
	}
	stop := make(chan struct{})
	var idle sync.WaitGroup
	idle.Go(func() { s.keepAlive(stop) })
	defer func() {
		close(stop)
		idle.Wait()
	}()
	for range 2 {
		sent, err := s.file()
		if err != nil {
			fail(ownFile(err))
		}
		if err != nil || !sent {
			return
		}
		select {
		case <-s.again:
		case <-ctx.Done():
			return
		}
	}
}

// stateChunk is how much of a file is sent at a time.
const stateChunk = 256 << 10

// file sends the whole file. sent is false if the server no longer wants it.
func (s *stateSender) file() (sent bool, err error) {
	in, err := s.open()
	if err != nil {
		return false, err
	}
	defer func() {
		if e := in.Close(); err == nil {
			err = e
		}
	}()
	for buf := make([]byte, stateChunk); ; {
		n, err := io.ReadFull(in, buf)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return false, err
		}
		if s.put(&perdurepb.LoadClusterRequest{Chunk: buf[:n], End: end}) != nil {
			return false, nil
		}
		if end {
			return true, nil
		}
	}
}

// AbortLoad ends the load that is in progress in a cluster, and deletes what was
// loaded so far. If there is none, the error is ErrNoSuchLoad.
func (a *Client) AbortLoad(ctx context.Context, cluster string) error {
	tries := route.RetryFor(a.router.Config.Retry)
	_, err := route.AskWith(ctx, a.router, "abort load", route.Repeats, tries,
		func(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.StateLoaded, error) {
			ctx, server := listen(ctx, tries)
			defer server.end()
			stream, err := admin.LoadCluster(ctx)
			if err != nil {
				return nil, err
			}
			// If Send fails, Recv returns the reason.
			_ = stream.Send(&perdurepb.LoadClusterRequest{Open: &perdurepb.LoadOpen{Cluster: cluster, Abort: true}})
			for {
				m, err := stream.Recv()
				if err != nil {
					return nil, broken(ctx, err)
				}
				server.heard(true)
				if m.GetLoaded() != nil {
					return m.Loaded, nil
				}
			}
		})
	return err
}
