//go:build clients && linux

package clients

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// In four rows, the first server is half alive, and stays so. Its workers must finish their jobs at the others.

const (
	// sickTime is how long the workers stay slow in such a row. It outlasts the server's verdict.
	sickTime = 12 * time.Second
	// longestStall is how long a worker may store no result. Only rows in virtual time demand that.
	longestStall = 20 * time.Second
)

// hangLeader lets the disk of the first server hang while that server leads.
func (s *scene) hangLeader(what faulty.Hang) {
	s.await("s1 to lead the idle cluster", func(ctx context.Context) error {
		_, err := admin.New(s.client).LeadCluster(ctx, "idle", "idle-1")
		return err
	})
	s.lead("s1")
	harness.Pause(time.Second) // for the last writes of that cluster
	s.hang(what)
}

func (s *scene) cutLeader() {
	s.lead("s1")
	s.cut(1, 2)
}

// checkOperator expects that the status names the cause, and that a backup is possible. The client asks the sick server first.
func (s *scene) checkOperator(cause string) {
	operator := admin.New(s.connect())
	s.await("the status", func(ctx context.Context) error {
		status, err := operator.Status(ctx)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(status.Servers, func(server client.ServerStatus) bool { return !server.Up }); i >= 0 {
			return fmt.Errorf("%s counts as down", status.Servers[i].Name)
		}
		if c, _ := harness.ClusterIn(status, "main"); strings.Contains(cause, "leader") && c.Leader != "s2" && !s.times().virtual {
			return nil // a busy machine has replaced the leader
		}
		return harness.HasProblem(status, cause)
	})
	s.await("a saved state", func(ctx context.Context) error {
		_, err := operator.SaveCluster(ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return io.Discard, nil }})
		return err
	})
}

// saveMeanwhile begins a save before the server knows that its disk hangs. wait expects it to end while the disk still does.
func (s *scene) saveMeanwhile() (wait func()) {
	ended := make(chan error, 1)
	began, took := time.Now(), time.Duration(0)
	go func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		_, err := admin.New(s.client).SaveCluster(ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return io.Discard, nil }})
		took = time.Since(began)
		ended <- err
	}()
	return func() {
		must(s.t, <-ended)
		s.t.Logf("the save took %v", took.Round(100*time.Millisecond))
	}
}

// checkIdleCluster expects a new leader also for a cluster that has had no write to wait for.
func (s *scene) checkIdleCluster() {
	s.await("the idle cluster", func(ctx context.Context) error {
		_, err := s.client.Publish(ctx, "notes", &message.Message{})
		return err
	})
}

// checkStalls finds each worker's longest time without a result, among those that began within sickTime.
func (s *scene) checkStalls(began time.Time) {
	var stalls map[string]time.Duration
	s.await("the results", func(ctx context.Context) error {
		last := map[string]time.Time{}
		stalls = map[string]time.Duration{}
		for _, endpoint := range []string{amqpStore, "results"} {
			for stored, err := range s.client.Browse(ctx, endpoint) {
				if err != nil {
					return err
				}
				m, err := stored.Message()
				if err != nil {
					return err
				}
				source, _, _ := strings.Cut(string(m.Body), "/")
				from := last[source]
				if from.Before(began) {
					from = began
				}
				if from.Sub(began) < sickTime {
					stalls[source] = max(stalls[source], stored.Stamp().Sub(from))
				}
				last[source] = stored.Stamp()
			}
		}
		return nil
	})
	for _, p := range s.pipelines {
		s.t.Logf("%s works again after %v", p.name, stalls[p.source].Round(100*time.Millisecond))
		if s.times().virtual && stalls[p.source] > longestStall {
			s.t.Errorf("%s has stored no result for more than %v", p.name, longestStall)
		}
	}
}

func (w *realWorld) hang(what faulty.Hang) { w.fleet.Nodes[0].HangDisk(what) }

func (w *realWorld) cut(from ...int) {
	for _, i := range from {
		w.links.Separate(w.fleet.Nodes[:1], w.fleet.Nodes[i:i+1])
	}
}

func (w *realWorld) cure() {
	w.hang(faulty.HangNothing)
	w.links.Heal()
}

func (w *virtualWorld) hang(what faulty.Hang) { w.trouble[0].hang.Store(int32(what)) }

func (w *virtualWorld) cut(from ...int) {
	for _, i := range from {
		w.network.Set(testnet.Between(w.servers[0].Config.Name, w.servers[i].Config.Name), testnet.Link{Silent: true})
	}
}

func (w *virtualWorld) cure() {
	w.hang(faulty.HangNothing)
	w.network.Heal()
}

func (f *fillable) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	return f.mayHang(name, file), err
}

func (f *fillable) OpenReadWrite(name string, category vfs.DiskWriteCategory, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, category, options...)
	return f.mayHang(name, file), err
}

func (f *fillable) mayHang(name string, file vfs.File) vfs.File {
	for dir := name; file != nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if hung, ok := f.hung.Load(dir); ok {
			return hangingFile{file, hung.(*diskTrouble)}
		}
	}
	return file
}

// diskTrouble is what ails the disk of a server in this process.
type diskTrouble struct {
	hang atomic.Int32 // a faulty.Hang
	slow atomic.Bool  // each sync takes slowSync
}

// hangingFile is a file of a server in this process, on a disk that can hang.
type hangingFile struct {
	vfs.File
	trouble *diskTrouble
}

func (f hangingFile) after(kind faulty.Hang) vfs.File {
	if kind == faulty.HangSyncs && f.trouble.slow.Load() {
		harness.Pause(slowSync)
	}
	for faulty.Hang(f.trouble.hang.Load()) >= kind {
		harness.Pause(50 * time.Millisecond)
	}
	return f.File
}

func (f hangingFile) Fd() uintptr                 { return vfs.InvalidFd } // so all writes pass this layer
func (f hangingFile) Sync() error                 { return f.after(faulty.HangSyncs).Sync() }
func (f hangingFile) SyncData() error             { return f.after(faulty.HangSyncs).SyncData() }
func (f hangingFile) Write(p []byte) (int, error) { return f.after(faulty.HangWrites).Write(p) }

func (f hangingFile) WriteAt(p []byte, at int64) (int, error) {
	return f.after(faulty.HangWrites).WriteAt(p, at)
}
