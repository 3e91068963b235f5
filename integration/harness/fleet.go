package harness

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testwait"

	"github.com/perdure/perdure/client"
)

var keep = flag.String("keep", "", "directory that keeps the servers' data and logs of each test")

// Fleet has the servers of a realm on this machine: the core servers s1, s2 and so on,
// and auxiliary ones.
type Fleet struct {
	Nodes []*Node

	t        testing.TB
	regions  []*Region // of the first servers; nil: they have none
	links    *Links    // nil: the servers connect directly
	dir      string
	core     string
	tolerate []string // texts of expected errors in logs
}

// New prepares size core servers, and starts none. Servers that still run at the end of
// the test are killed.
func New(t testing.TB, size int) *Fleet {
	t.Helper()
	return newFleet(t, size, nil)
}

func newFleet(t testing.TB, size int, regions []*Region) *Fleet {
	t.Helper()
	dir := t.TempDir()
	if *keep != "" {
		var err error
		if dir, err = os.MkdirTemp(*keep, strings.ReplaceAll(t.Name(), "/", "-")+"-"); err != nil {
			t.Fatal(err)
		}
	}
	f := &Fleet{t: t, dir: dir, regions: regions}
	var core []string
	for i := range size {
		n := f.Add(fmt.Sprintf("s%d", i+1))
		core = append(core, n.Name+"="+n.Peer)
	}
	f.core = strings.Join(core, ",")
	for _, n := range f.Nodes {
		n.core = f.core
	}
	t.Cleanup(f.end)
	return f
}

// Add prepares one more server, which is not a core server, and does not start it.
func (f *Fleet) Add(name string) *Node {
	var addrs []string
	var region *Region
	if i := len(f.Nodes); i < len(f.regions) {
		region = f.regions[i]
	}
	if region != nil && region.inside != "" {
		addrs = []string{region.inside + ":7400", region.outside + ":7401", region.inside + ":7402", region.inside + ":7403", region.inside + ":7404", region.inside + ":7405"}
	} else {
		addrs = FreeAddresses(f.t, 6)
	}
	n := &Node{
		Region: region,
		Name:   name, Client: addrs[0], Peer: addrs[1], Ops: addrs[2], HTTP: addrs[3], AMQP: addrs[4], AMQPAPI: addrs[5], core: f.core, t: f.t,
		Data: filepath.Join(f.dir, name), Log: filepath.Join(f.dir, name+".log"),
	}
	if f.links != nil && f.links.delay != nil {
		f.links.attach(n)
	} else if f.links != nil {
		f.disturb(n)
	}
	f.Nodes = append(f.Nodes, n)
	return n
}

// Auxiliary starts one more server, which is not a core server, and waits until it is
// ready. Clients learn its address only from the core servers. It runs the program of s1.
func (f *Fleet) Auxiliary(name string) *Node {
	f.t.Helper()
	n := f.Add(name)
	n.Program = f.Nodes[0].Program
	n.Start()
	n.Ready()
	return n
}

// Start starts size servers, waits until they are ready, and applies a realm
// definition.
func Start(t testing.TB, size int, definition string) *Fleet {
	t.Helper()
	f := New(t, size)
	f.StartAll()
	f.Apply(definition)
	return f
}

// StartAll starts all servers and waits until they are ready.
func (f *Fleet) StartAll() {
	f.t.Helper()
	for _, n := range f.Nodes {
		n.Start()
	}
	for _, n := range f.Nodes {
		n.Ready()
	}
}

// StopBy calls request, which asks servers to end, and waits for them. The test fails
// unless their exit codes are 0.
func (f *Fleet) StopBy(request func(), servers ...*Node) {
	f.t.Helper()
	ended := make([]<-chan struct{}, len(servers))
	for i, n := range servers {
		if ended[i] = n.signal(0, true); ended[i] == nil { // signal 0 has no effect
			f.t.Fatalf("stop %s: it does not run", n.Name)
		}
	}
	request()
	for i, n := range servers {
		n.awaitStop(ended[i])
	}
}

// ServeHTTP gives the present servers the data API from their next start on.
func (f *Fleet) ServeHTTP() {
	for _, n := range f.Nodes {
		n.ServesHTTP = true
	}
}

// ServeAMQP gives the present servers the AMQP door from their next start on. The definition must list a virtual host.
func (f *Fleet) ServeAMQP() {
	for _, n := range f.Nodes {
		n.ServesAMQP = true
	}
}

// Core returns the value of --core, which is the same for every server.
func (f *Fleet) Core() string { return f.core }

// Connect returns the addresses for clients.
func (f *Fleet) Connect() string {
	list := make([]string, len(f.Nodes))
	for i, n := range f.Nodes {
		list[i] = n.Client
	}
	return strings.Join(list, ",")
}

// Node returns the server of that name.
func (f *Fleet) Node(name string) *Node {
	f.t.Helper()
	for _, n := range f.Nodes {
		if n.Name == name {
			return n
		}
	}
	f.t.Fatalf("no server %q", name)
	return nil
}

// Client connects a client, and closes it at the end of the test.
func (f *Fleet) Client(opts ...client.Option) *client.Client {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c, err := client.Connect(ctx, f.Connect(), f.everywhere(opts...)...)
	if err != nil {
		f.t.Fatalf("connect: %v", err)
	}
	f.t.Cleanup(func() {
		// The servers may have ended already, so do not wait for them.
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		_ = c.Close(ctx)
	})
	return c
}

// Apply applies a realm definition, also one that deletes messages, and returns the changes.
func (f *Fleet) Apply(definition string) *client.Plan {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	plan, err := f.Client().Admin().ApplyRealm(ctx, []byte(definition), "realm.yaml", client.AllowDelete())
	if err != nil {
		f.t.Fatalf("apply: %v", err)
	}
	return plan
}

// Tolerate adds texts of errors that the test provokes. Errors with these texts in the
// servers' logs do not fail the test.
func (f *Fleet) Tolerate(texts ...string) { f.tolerate = append(f.tolerate, texts...) }

// end kills the running servers, and checks the logs.
func (f *Fleet) end() {
	var wg sync.WaitGroup
	for _, n := range f.Nodes {
		wg.Go(n.Kill)
	}
	wg.Wait()
	for _, n := range f.Nodes {
		for line := range strings.Lines(n.LogText()) {
			if f.alarming(line) {
				f.t.Errorf("log of %s: %s", n.Name, strings.TrimSpace(line))
				break
			}
		}
	}
	if !f.t.Failed() {
		return
	}
	for _, n := range f.Nodes {
		f.t.Logf("end of the log of %s:\n%s", n.Name, tail(n.LogText(), 40))
	}
}

func (f *Fleet) alarming(line string) bool {
	if !strings.Contains(line, "level=ERROR") && !strings.HasPrefix(line, "panic:") &&
		!strings.HasPrefix(line, "fatal error:") && !strings.Contains(line, "DATA RACE") {
		return false
	}
	for _, text := range f.tolerate {
		if strings.Contains(line, text) {
			return false
		}
	}
	return true
}

func tail(text string, lines int) string {
	all := strings.SplitAfter(text, "\n")
	return strings.Join(all[max(0, len(all)-lines-1):], "")
}

// The range in which free ports are searched. It is below the ports that systems use for
// outgoing connections. Otherwise a connection could take the port of a server that is
// being restarted, or a client that dials a dead server could get the server's own port
// and connect to itself.
const lowestPort, highestPort = 20_000, 32_000

// FreeAddresses returns n free addresses on loopback. Other programs are unlikely to
// take them later, while a server is down: on Linux, where all of 127.0.0.0/8 is
// loopback, the addresses differ from the usual 127.0.0.1.
func FreeAddresses(t testing.TB, n int) []string {
	t.Helper()
	if runtime.GOOS == "linux" { // elsewhere net.Listen takes this lock itself
		// A child that another test forks meanwhile would keep these listeners open until its exec.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	var addrs []string
	for tries := 0; len(addrs) < n; tries++ {
		host := "127.0.0.1"
		if runtime.GOOS == "linux" {
			host = fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
		}
		addr := fmt.Sprintf("%s:%d", host, lowestPort+rand.IntN(highestPort-lowestPort))
		l, err := net.Listen("tcp", addr)
		if err == nil {
			addrs = append(addrs, addr)
			defer l.Close() // keep it open until all are found, so that they differ
		} else if tries == 1000 {
			t.Fatalf("no free ports on loopback: %v", err)
		}
	}
	return addrs
}

// Await calls check until it returns nil. If that takes too long, Await fails the test
// with the last error.
func Await(t testing.TB, limit time.Duration, what string, check func(context.Context) error) {
	t.Helper()
	if err := await(limit, check); err != nil {
		t.Fatalf("waited %v for %s: %v", limit, what, err)
	}
}

// await calls check until it returns nil. If that takes too long, await returns the last
// error. A check may ask all servers, so the pauses grow with the wait.
func await(limit time.Duration, check func(context.Context) error) error {
	return testwait.Poll{Limit: limit, Every: 20 * time.Millisecond, Most: 100 * time.Millisecond}.For(context.Background(), check)
}

// Pause waits for the length of a fault. Do not use it to guess how long something takes.
func Pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
}
