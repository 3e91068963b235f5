//go:build clients && linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/embedded/whole"
	"github.com/perdure/perdure/server/testrig"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// world has the servers of a row of states, and starts its workers.
type world interface {
	connect() *client.Client
	start(servers ...int) // and wait until they are ready
	stop(server int)
	kill(servers ...int)
	fill(full bool)       // all disks
	fillMemory(full bool) // of a follower, or of all servers
	sickness
	hire(*pipeline) employee
	times() worldTimes
}

// sickness leaves the first server half alive.
type sickness interface {
	hang(faulty.Hang)
	cut(from ...int)
	cure()
}

// employee begins to end a worker, and returns a function that waits for the end.
type employee func(crash bool) (wait func())

type worldTimes struct {
	virtual     bool
	state       time.Duration // from its beginning to its end
	ttl, outage time.Duration // of the long outage
	backlog     time.Duration // for all jobs that are left after the state
}

// virtualWorld has servers and workers in a bubble.
type virtualWorld struct {
	memory  faulty.Memory
	t       *testing.T
	network *testnet.Network
	disks   *fillable
	servers []*testrig.Node
	shifts  int
	trouble []diskTrouble // of each server
	mayHang bool          // then the world is in no bubble
}

func newVirtualWorld(t *testing.T, disks *fillable, memoryLimit string, mayHang bool, size int) *virtualWorld {
	w := &virtualWorld{t: t, network: testnet.New(), disks: disks, mayHang: mayHang, trouble: make([]diskTrouble, size)}
	free := w.network.FreeAddress
	for i := range size {
		s := testrig.New(testrig.Name(i), "", w.network.Host(testrig.Name(i)), free)
		c := &s.Config
		c.Data, c.ListenHTTP, c.ListenAMQP, c.ListenAMQPAPI, c.MemoryLimit = t.TempDir(), free(), free(), free(), memoryLimit
		w.servers = append(w.servers, s)
		if mayHang {
			disks.hung.Store(c.Data, &w.trouble[i])
		}
	}
	testrig.Found(w.servers, size)
	all := []int{0, 1, 2}[:size]
	t.Cleanup(func() { w.kill(all...) })
	w.start(all...)
	return w
}

// The state outlasts client_timeout. The time for the backlog has room for one lease of 30 s, but not for a second for each job.
func (w *virtualWorld) times() worldTimes {
	if w.mayHang {
		return worldTimes{backlog: patience}
	}
	return worldTimes{virtual: true, state: 8 * time.Second, ttl: 3 * time.Minute, outage: 4 * time.Minute, backlog: 40 * time.Second}
}

func (w *virtualWorld) connectFrom(ctx context.Context, host string) (*client.Client, error) {
	var addresses []string
	for i := range w.servers {
		addresses = append(addresses, w.servers[i].Config.ListenClient)
	}
	return client.Connect(ctx, strings.Join(addresses, ","), client.WithDialer(w.network.Host(host).Dial))
}

func (w *virtualWorld) connect() *client.Client {
	c, err := w.connectFrom(w.t.Context(), "test")
	must(w.t, err)
	w.t.Cleanup(func() { _ = c.Close(w.t.Context()) }) // that has ended, so it does not wait
	return c
}

//lint:ignore house this world is in a bubble, unless its disk hangs
func (w *virtualWorld) start(servers ...int) {
	log := slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	for _, i := range servers {
		must(w.t, w.servers[i].Start(whole.Open, server.Network{}, log))
	}
	harness.Await(w.t, patience, "the servers", func(context.Context) error {
		if slices.ContainsFunc(servers, func(i int) bool { return !w.servers[i].Ready() }) {
			return errors.New("one is not ready")
		}
		return nil
	})
}

func (w *virtualWorld) stop(i int) { w.closeWithin(i, 15*time.Second) }

func (w *virtualWorld) closeWithin(i int, limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if s := w.servers[i].Server; s != nil {
		w.servers[i].Server = nil
		must(w.t, s.Close(ctx))
	}
}

// kill lets no last word of the servers out.
func (w *virtualWorld) kill(servers ...int) {
	set := func(link testnet.Link) {
		for _, i := range servers {
			w.network.Set(testnet.Around(w.servers[i].Config.Name), link)
		}
	}
	set(testnet.Link{Silent: true})
	for _, i := range servers {
		w.closeWithin(i, 0)
	}
	set(testnet.Link{Cut: true, Silent: true})
	set(testnet.Link{})
}

func (w *virtualWorld) fill(full bool) {
	for i := range w.servers {
		w.disks.full.Store(w.servers[i].Config.Data, full)
	}
}

func (w *virtualWorld) fillMemory(full bool) { w.memory.Fill(full) }

func (w *virtualWorld) hire(p *pipeline) employee {
	s := w.newShift(p)
	var die, stop context.CancelFunc
	s.alive, die = context.WithCancel(w.t.Context())
	s.wanted, stop = context.WithCancel(s.alive)
	var running sync.WaitGroup
	running.Go(func() {
		for ; s.wanted.Err() == nil; harness.Pause(500 * time.Millisecond) {
			if err := p.run(s); err != nil {
				p.lastError.Store(err.Error())
				s.failures++
			}
		}
	})
	return func(crash bool) func() {
		if crash {
			w.network.Set(testnet.Around(s.host), testnet.Link{Cut: true})
			die()
		}
		stop()
		return running.Wait
	}
}

// fillable is the file system of the servers in this process. It reports no room in the data directories that are full.
type fillable struct {
	vfs.FS
	full sync.Map
	hung sync.Map // virtualWorld.trouble, by data directory
}

func installDisks(t *testing.T) *fillable {
	disks := &fillable{FS: vfs.Default}
	vfs.Default = disks
	t.Cleanup(func() { vfs.Default = disks.FS })
	return disks
}

func (f *fillable) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	for dir := path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if full, ok := f.full.Load(dir); ok && full.(bool) {
			return vfs.DiskUsage{TotalBytes: 1 << 30, UsedBytes: 1 << 30}, nil
		}
	}
	return f.FS.GetDiskUsage(path)
}

// realWorld has processes, for the workers that cannot run in a bubble.
type realWorld struct {
	t     *testing.T
	fleet *harness.Fleet
	links *harness.Links
}

// newRealWorld starts the servers. With past, their clocks are behind until they restart. So an outage of seconds takes hours for them.
func newRealWorld(t *testing.T, past bool) *realWorld {
	if *installed == "" {
		t.Fatal("the flag -installed is missing; start this test with integration/clients/run")
	}
	w := &realWorld{t: t}
	w.fleet, w.links = harness.NewDisturbed(t, 3)
	w.fleet.ServeHTTP()
	w.fleet.StartAll()
	if past {
		for _, n := range w.fleet.Nodes {
			n.SetClock(-2 * w.times().ttl)
		}
	}
	return w
}

func (w *realWorld) times() worldTimes {
	return worldTimes{state: 2 * time.Second, ttl: time.Hour, backlog: patience}
}

func (w *realWorld) connect() *client.Client { return w.fleet.Client() }

func (w *realWorld) start(servers ...int) {
	for _, i := range servers {
		w.fleet.Nodes[i].Start()
	}
	for _, i := range servers {
		w.fleet.Nodes[i].Ready()
	}
}

func (w *realWorld) stop(i int) { w.fleet.Nodes[i].Stop() }

func (w *realWorld) kill(servers ...int) {
	for _, i := range servers {
		w.fleet.Nodes[i].Kill()
	}
}

func (w *realWorld) fill(full bool) {
	for _, n := range w.fleet.Nodes {
		n.FillDisk(full)
	}
}

func (w *realWorld) fillMemory(full bool) { w.fleet.Nodes[2].FillMemory(full) }

// hire starts a program. For each job, it prints the body and the delivery count, and then waits for a line.
func (w *realWorld) hire(p *pipeline) employee {
	nodes := w.fleet.Nodes
	urls := nodes[0].URL() + "," + nodes[1].URL() + "," + nodes[2].URL()
	l := languages[slices.IndexFunc(languages, func(l language) bool { return l.name == p.program[0] })]
	cmd := l.command("states", append([]string{urls, p.source}, p.program[1:]...)...)
	input, err := cmd.StdinPipe()
	must(w.t, err)
	jobs, output, err := os.Pipe()
	must(w.t, err)
	cmd.Stdout = output
	program := start(w.t, cmd)
	must(w.t, output.Close())
	go func() {
		defer jobs.Close()
		for job, count := "", 0; ; {
			if _, err := fmt.Fscanln(jobs, &job, &count); err != nil {
				return
			}
			p.handle(job, count > 0)
			_, _ = fmt.Fprintln(input) // the program may have crashed
		}
	}()
	return func(crash bool) func() {
		if crash {
			program.signal(syscall.SIGKILL)
			return func() {}
		}
		must(w.t, cmd.Process.Signal(syscall.SIGTERM))
		return program.succeeds
	}
}
