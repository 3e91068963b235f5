package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// A restart hides what a server has leaked. So no fault of a rehearsal ends the process of one server. It still votes, leads,
// freezes and is cut off. Its data grows during the run, so its start is no measure for its end. Instead, the run restarts it
// after the audit: at rest, the old process may have only full caches beyond what the new one needs for the same data.
// For example, a goroutine that stays after each lost connection shows as a difference of hundreds.

// footprintVariable names the folder in which the spared server answers requests for its footprint.
const footprintVariable = "CHAOS_FOOTPRINT"

// What the old process may have beyond the new one.
const (
	moreGoroutines = 40 + 7*6           // it may lead the realm, and have clients and their publishers; each other server may relay calls to it
	moreFiles      = 16 + 7             // the sockets of those
	moreFolders    = 16 + 5             // the engine of the class async, which stays open after its last use
	moreHeap       = 16 << 20           // recent events and statistics, and maps that do not shrink
	moreCached     = (3*128 + 64) << 20 // the cache of the log of each storage class, and that of values
)

// inCaches names the code whose memory fills up to a limit of its own.
// The second line has the open pages of each store's index, and the recent logins.
var inCaches = regexp.MustCompile(`pebble|raftlog|zstd|server/history|messaging\.\(\*(keyReader|cutter)\)|` +
	`store\.\(\*index\)\.batches|access\.\(\*recent\[`)

// isCached reports whether the memory that a stack has allocated belongs to a cache. The innermost function comes first, and decides.
// A log calls LoadPage for each page of a machine's state. That state is no cache, just as when commands have built it.
func isCached(stack []string) bool {
	for _, function := range stack {
		if strings.HasSuffix(function, ".LoadPage") {
			return false
		}
		if inCaches.MatchString(function) {
			return true
		}
	}
	return false
}

// footprint is what a process holds.
type footprint struct {
	Began      time.Time
	Goroutines int
	Files      int   // descriptors, without folders and the first one of each regular file that still exists
	Folders    int   // descriptors of folders that still exist
	Heap       int64 // live bytes outside the caches
	Cached     int64
}

func (f footprint) String() string {
	return fmt.Sprintf("%d goroutines, %d files, %d folders, %d KiB of live heap, and %d KiB in caches",
		f.Goroutines, f.Files, f.Folders, f.Heap>>10, f.Cached>>10)
}

func (f footprint) exceeds(fresh footprint) bool {
	return f.Goroutines > fresh.Goroutines+moreGoroutines || f.Files > fresh.Files+moreFiles || f.Folders > fresh.Folders+moreFolders ||
		f.Heap > fresh.Heap+moreHeap || f.Cached > fresh.Cached+moreCached
}

// serveFootprints runs in the spared server until its process ends. It answers each file NAME.request with NAME.json.
func serveFootprints(dir string) {
	for began := time.Now(); sleep(context.Background(), time.Second); {
		requests, _ := filepath.Glob(filepath.Join(dir, "*.request")) // the pattern is valid
		for _, request := range requests {
			base := request[:len(request)-len(filepath.Ext(request))]
			if err := errors.Join(os.Remove(request), writeFootprint(base, began)); err != nil {
				_, _ = fmt.Fprintln(os.Stderr, "level=ERROR measure the footprint:", err)
			}
		}
	}
}

// writeFootprint measures this process. It also writes the lists and the profile in which a reader finds a leak.
func writeFootprint(base string, began time.Time) error {
	f := footprint{Began: began, Goroutines: runtime.NumGoroutine()}
	f.Heap, f.Cached = liveHeap()
	const descriptors = "/proc/self/fd"
	entries, err := os.ReadDir(descriptors)
	if err != nil {
		return err
	}
	var lists, profile bytes.Buffer
	seen := map[string]bool{}
	for _, e := range entries {
		target, _ := os.Readlink(filepath.Join(descriptors, e.Name())) // it may be closed by now
		info, err := os.Stat(target)
		switch {
		case err == nil && info.IsDir():
			f.Folders++
		case err != nil || !info.Mode().IsRegular() || seen[target]:
			f.Files++
		}
		seen[target] = true
		lists.WriteString(target + "\n")
	}
	answer, err := json.Marshal(f)
	err = errors.Join(err, pprof.Lookup("goroutine").WriteTo(&lists, 1), pprof.Lookup("heap").WriteTo(&profile, 0))
	return errors.Join(err, os.WriteFile(base+".txt", lists.Bytes(), 0o600), os.WriteFile(base+".pprof", profile.Bytes(), 0o600),
		os.WriteFile(base+".json", answer, 0o600))
}

// liveHeap estimates the live bytes of this process from the profile of its heap.
func liveHeap() (outside, cached int64) {
	for range 3 { // a sync.Pool keeps its items for two cycles, and the profile lags
		runtime.GC()
	}
	var records []runtime.MemProfileRecord
	n, whole := runtime.MemProfile(nil, false)
	for !whole {
		records = make([]runtime.MemProfileRecord, 2*n)
		n, whole = runtime.MemProfile(records, false)
	}
	for _, record := range records[:n] {
		var stack []string
		frames := runtime.CallersFrames(record.Stack())
		for more := true; more; {
			var frame runtime.Frame
			frame, more = frames.Next()
			stack = append(stack, frame.Function)
		}
		sum := &outside
		if isCached(stack) {
			sum = &cached
		}
		*sum += max(record.InUseBytes(), record.InUseObjects()*int64(runtime.MemProfileRate))
	}
	return outside, cached
}

// setSpared chooses the spared server, before its start. Only the test binary can measure itself.
func (r *run) setSpared(n *harness.Node) {
	r.spared, n.Program = n, ""
	n.SetVariable(footprintVariable + "=" + r.dir)
	n.SetVariable("GODEBUG=memprofilerate=65536")
}

// mortal returns those of the servers whose processes a fault may end.
func (r *run) mortal(servers []*harness.Node) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(servers), func(n *harness.Node) bool { return n == r.spared })
}

// footprintAtRest returns the least of several measurements, because a scheduled backup may run during some of them.
func (r *run) footprintAtRest(name string) (least footprint, err error) {
	for i := range 4 {
		sleep(r.ctx, 8*time.Second)
		base := filepath.Join(r.dir, fmt.Sprintf("footprint-%s-%d", name, i+1))
		if err := os.WriteFile(base+".request", nil, 0o600); err != nil {
			return least, err
		}
		var f footprint
		if err := r.await(func(context.Context) error {
			answer, err := os.ReadFile(base + ".json")
			return errors.Join(err, json.Unmarshal(answer, &f))
		}); err != nil {
			return least, fmt.Errorf("%s does not report its footprint: %w", r.spared.Name, err)
		}
		if i == 0 {
			least = f
		}
		least.Goroutines, least.Files = min(least.Goroutines, f.Goroutines), min(least.Files, f.Files)
		least.Folders = min(least.Folders, f.Folders)
		least.Heap, least.Cached = min(least.Heap, f.Heap), min(least.Cached, f.Cached)
	}
	return least, nil
}

// examineSpared returns an error if the spared server holds more than a new process that leads the same parts.
func (r *run) examineSpared() error {
	n, u := r.spared, &turn{run: r, name: "footprint"}
	sleep(r.ctx, time.Minute) // idle connections for relayed calls end
	old, err := r.footprintAtRest("old")
	if err != nil {
		return err
	}
	if old.Began.After(r.opened) {
		return fmt.Errorf("a fault has restarted %s at %s; it must choose its servers with mortal", n.Name, old.Began.Format(time.TimeOnly))
	}
	parts := r.last.Load().Clusters
	u.say("%s restarts", n.Name)
	n.Stop()
	u.start(n)
	err = u.healed()
	for _, part := range parts {
		if err == nil && part.Leader == n.Name {
			err = u.leadFrom(n, part)
		}
	}
	if err != nil {
		return fmt.Errorf("after the restart of %s: %w", n.Name, err)
	}
	fresh, err := r.footprintAtRest("new")
	if err != nil {
		return err
	}
	text := fmt.Sprintf("at rest, %s has %v; after its first restart it has %v", n.Name, old, fresh)
	if old.exceeds(fresh) {
		return fmt.Errorf("%s; compare the files footprint-* in %s", text, r.dir)
	}
	r.t.Log(text)
	return nil
}

func TestChecksOfFootprints(t *testing.T) {
	for _, leaky := range []footprint{{Goroutines: 100}, {Files: 50}, {Folders: 42}, {Heap: 32 << 20}, {Cached: 1 << 30}} {
		if !leaky.exceeds(footprint{}) || leaky.exceeds(leaky) {
			t.Errorf("%v must be a leak, unless a new process has as much", leaky)
		}
	}
}

func TestLoadedStateIsNoCache(t *testing.T) {
	reading := []string{"store.(*Machine).LoadPage", "cluster.(*Replica).load.func1", "cluster/raftlog.(*Log).Pages"}
	for _, c := range []struct {
		stack  []string
		cached bool
	}{
		{[]string{"store.(*session).record", "store.(*Machine).Apply"}, false},
		{append([]string{"store.(*session).decode"}, reading...), false},
		{append([]string{"store.(*index).batches"}, reading...), true},
		{[]string{"bytes.Clone", "cluster/raftlog.(*Log).Append"}, true},
	} {
		if isCached(c.stack) != c.cached {
			t.Errorf("isCached(%v) must be %t", c.stack, c.cached)
		}
	}
}
