package httpapi

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
)

// An operator needs profiles to explain a slow server. Package net/http/pprof would serve them, but it also adds its
// routes to the default mux of each program that embeds a server, and it shows the command line.
//
// A server records one profile at a time, into memory, so a slow reader makes nothing grow.
// For example, GET /profile?kind=cpu&seconds=5 answers after five seconds with a file for go tool pprof.

const profileType = "application/vnd.go.profile"

// profile is the answer of a route that gives a file, and no JSON.
type profile []byte

// recorders has the kinds of profiles that cover some time. Go's runtime keeps the others up to date.
var recorders = map[string]struct {
	start func(io.Writer) error
	stop  func()
}{
	"cpu":   {pprof.StartCPUProfile, pprof.StopCPUProfile},
	"trace": {trace.Start, trace.Stop},
}

var profileKinds = httpjson.OneOf("cpu", "trace", "heap", "goroutine")

func getProfile(_ context.Context, c *call) (any, error) {
	if !c.api.profiling.CompareAndSwap(false, true) {
		return nil, httpjson.Failuref("OVERLOADED", "this server records another profile; wait until that has ended")
	}
	defer c.api.profiling.Store(false)
	length := time.Duration(httpjson.ValueOr(c.Params, "seconds", defaultProfileSeconds)) * time.Second
	var file profileBuffer
	err := file.record(c.Text("kind"), func() error { return c.awaitProfile(length, &file) })
	if err != nil {
		return nil, err
	}
	c.api.server.Record(c.who, "Profile", "profile "+c.Text("kind"), nil)
	c.held.Count(c.held.Held() + file.size.Load())
	return profile(file.content.Bytes()), nil
}

// awaitProfile returns when a profile is long or large enough, or when nobody will get it.
func (c *call) awaitProfile(length time.Duration, file *profileBuffer) error {
	end := time.Now().Add(length)
	for time.Now().Before(end) && file.size.Load() < maxProfile {
		select {
		case <-c.r.Context().Done():
			return context.Cause(c.r.Context())
		case <-time.After(min(profilePoll, time.Until(end))):
		}
		err := c.api.server.Stopping()
		if err != nil {
			return err
		}
	}
	return nil
}

// profileBuffer collects a profile. Only size may be read while the runtime writes.
type profileBuffer struct {
	content bytes.Buffer
	size    atomic.Int64
}

// Write implements [io.Writer].
func (b *profileBuffer) Write(p []byte) (int, error) {
	b.size.Add(int64(len(p)))
	return b.content.Write(p)
}

// record writes a profile. If its kind covers some time, it ends when wait returns.
func (b *profileBuffer) record(kind string, wait func() error) error {
	recorder, timed := recorders[kind]
	if !timed {
		return pprof.Lookup(kind).WriteTo(b, 0)
	}
	err := recorder.start(b)
	if err != nil {
		return httpjson.Failuref("OVERLOADED", "another part of this process records such a profile (%v); wait until that has ended", err)
	}
	defer recorder.stop()
	return wait()
}

// send answers with the file.
func (p profile) send(w http.ResponseWriter) {
	w.Header().Set("Content-Type", profileType)
	w.Header().Set("Content-Length", strconv.Itoa(len(p)))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpjson.WritePatience)) // else the listener's own applies
	_, _ = w.Write(p)                                                                          // the caller may have disconnected
}
