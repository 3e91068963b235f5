package harness

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// NewInRegions is like New, but each server is in a region of its own. The regions are
// network namespaces. The test is skipped if this process may not create them.
func NewInRegions(t testing.TB, size int) *Fleet {
	t.Helper()
	middle, _ := newRegion(t, "middle")
	regions := make([]*Region, size)
	setup := func(r *Region, args ...string) {
		t.Helper()
		if output, err := r.Run("ip", args...); err != nil {
			t.Fatalf("region %s: ip %v: %v: %s", r.Name, args, err, output)
		}
	}
	setup(middle, "link", "add", "between", "type", "bridge")
	setup(middle, "link", "set", "between", "up")
	for i := range regions {
		r, thread := newRegion(t, fmt.Sprintf("region%d", i+1))
		setup(middle, "link", "add", r.Name, "type", "veth", "peer", "name", "outside", "netns", strconv.Itoa(thread))
		setup(middle, "link", "set", r.Name, "master", "between", "up")
		r.inside, r.outside = fmt.Sprintf("10.78.0.%d", i+1), fmt.Sprintf("10.77.0.%d", i+1)
		setup(r, "address", "add", r.outside+"/24", "dev", "outside")
		setup(r, "address", "add", r.inside+"/32", "dev", "lo")
		setup(r, "link", "set", "outside", "up")
		setup(r, "link", "set", "lo", "up")
		regions[i] = r
	}
	return newFleet(t, size, regions)
}

// NewInSites prepares two sites with size servers each, and starts none. The first size servers are the core servers,
// and are in the region east. The others are in the region west. Each region is a network namespace with only loopback.
// So the links are the only way between the sites, and have no part in the traffic within one.
func NewInSites(t testing.TB, size int, roundTrip time.Duration) (*Fleet, *Links) {
	t.Helper()
	var regions []*Region
	for _, name := range []string{"east", "west"} {
		r, _ := newRegion(t, name)
		if output, err := r.Run("ip", "link", "set", "lo", "up"); err != nil {
			t.Fatalf("region %s: %v: %s", name, err, output)
		}
		regions = append(regions, slices.Repeat([]*Region{r}, size)...)
	}
	f, wan := newFleet(t, size, regions), &Links{delay: func(_, _ string) time.Duration { return roundTrip / 2 }}
	for i := range size {
		f.Add(fmt.Sprintf("s%d", size+i+1))
	}
	for i, n := range f.Nodes {
		wan.proxy(n, regions[(i+size)%len(regions)], n.Peer)
	}
	return f, wan
}

// newRegion creates a network namespace, which exists until the test ends. thread is the id
// of a thread in it.
func newRegion(t testing.TB, name string) (r *Region, thread int) {
	t.Helper()
	r = &Region{Name: name, calls: make(chan func()), ended: make(chan struct{})}
	r.http = &http.Client{Transport: &http.Transport{DialContext: r.Dial, DisableKeepAlives: true}}
	created := make(chan error)
	go func() {
		runtime.LockOSThread()
		thread = syscall.Gettid()
		home, err := os.Open("/proc/thread-self/ns/net")
		if err == nil {
			defer home.Close()
			err = syscall.Unshare(syscall.CLONE_NEWNET)
		}
		created <- err
		// The thread must outlive the region. It may have started servers of other tests before, and the
		// kernel would kill these with it: see childAttributes.
		defer func() {
			if err != nil || unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
				runtime.UnlockOSThread()
			}
		}()
		if err != nil {
			return
		}
		for {
			select {
			case f := <-r.calls:
				f()
			case <-r.ended:
				return
			}
		}
	}()
	err := <-created
	if err == nil {
		t.Cleanup(func() { close(r.ended) })
		_, err = exec.LookPath("ip")
	}
	if errors.Is(err, syscall.EPERM) || errors.Is(err, exec.ErrNotFound) {
		t.Skipf("needs network namespaces and the program ip; run it as root: %v", err) //nolint:house // not every machine allows them
	}
	if err != nil {
		t.Fatalf("create a network namespace: %v", err)
	}
	return r, thread
}
