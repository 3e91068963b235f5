package states

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// perdure server shutdown --save suspends the clusters. One on disk keeps its data, so it has nothing to load, but it must be resumed.
// A restart must not end other suspensions.
//
// So a server leaves a note if it has saved the suspended cluster, and a client has then asked it to stop.
// Invariant: a leader resumes only a cluster that is as its file describes it, and only if a majority and all voters that answer have such a note.
//
// For example, shutdown --all --save leaves three notes, and the first leader resumes the cluster. After shutdown s2 --save, the others have none.

// onDisk takes the place of the replica in such a note. The replica runs again, so the note does not prove that the state is final.
const onDisk = 0

// NoteStopped leaves the note for a replica on disk, if that is as this process has saved it. A client has asked the server to stop.
func (l *StartLoads) NoteStopped(c *catalog.ClusterView, service string, m *store.Machine) {
	l.mu.Lock()
	_, saved := l.own[fileName(c.Name, service)]
	l.mu.Unlock()
	if saved {
		l.s.NoteFinal(c, service, onDisk, m)
	}
}

// stoppedWith returns the file of a cluster on disk with which this server has stopped, or nil.
func (s *States) stoppedWith(c *catalog.ClusterView) *savedFile {
	for _, svc := range c.Services {
		if svc.ServerName == s.options.Server {
			return s.noted(c, svc.Name, onDisk)
		}
	}
	return nil
}

// hasNote reports whether this server has a note about a cluster, in memory or on disk.
func (s *States) hasNote(c *catalog.ClusterView) bool {
	for _, svc := range c.Present() {
		_, err := os.Lstat(s.noteOf(fileName(c.Name, svc.Name)))
		if err == nil {
			return true
		}
	}
	return false
}

// lookAtStop starts to decide whether the cluster is resumed. A server decides that once, when it first leads.
func (l *StartLoads) lookAtStop(ctx context.Context, t *Target) {
	_, looked := l.lookedAtStop.LoadOrStore(t.Cluster.ID, true)
	if looked {
		return
	}
	l.options.Go(func() {
		err := l.resumeStopped(ctx, t)
		switch {
		case err == nil, ctx.Err() != nil:
		case errors.Is(err, errLookAgain), passing(err):
			l.lookedAtStop.Delete(t.Cluster.ID)
		default:
			l.s.options.Logger.Warn("the cluster stays suspended; perdure cluster resume ends that", "cluster", t.Cluster.Name, "err", err)
		}
	})
}

// resumeStopped resumes a cluster whose servers have all stopped with its saved state.
func (l *StartLoads) resumeStopped(ctx context.Context, t *Target) error {
	own := l.s.stoppedWith(t.Cluster)
	if own == nil || !l.othersStopped(ctx, t, own) {
		return nil
	}
	same := false
	err := t.Do(ctx, func(svc *service.Core) { same = l.s.describes(own, t.Cluster, svc.Machine) })
	if err != nil || !same || l.options.Stopping() {
		return err
	}
	return l.finish(ctx, t, own, !t.Cluster.Suspended)
}

// othersStopped reports whether the other voters have stopped with the same state as this one.
func (l *StartLoads) othersStopped(ctx context.Context, t *Target, own *savedFile) bool {
	stopped := 1
	for _, svc := range t.Cluster.Services {
		if svc.ServerName == l.s.options.Server {
			continue
		}
		asking, cancel := context.WithCancel(ctx)
		patience := time.AfterFunc(savedPatience, cancel)
		age, answered := l.askOther(asking, t, svc, patience)
		patience.Stop()
		cancel()
		switch {
		case age.Stopped == own.manifest.StateHash:
			stopped++
		case answered:
			return false
		}
	}
	return 2*stopped > len(t.Cluster.Services)
}
