package dataapi

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/metrics"
)

// Values of the label reason, besides the reasons of errors.
const (
	reasonOK   = "OK"
	reasonLeft = "CALLER_LEFT"
)

// tally counts the requests of a route. No caller chooses a reason, so their number is bounded.
type tally struct {
	done  atomic.Uint64
	times histogram.Histogram

	mu struct {
		sync.Mutex
		failed map[string]uint64 // by reason
	}
}

func (t *tally) fail(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.failed == nil {
		t.mu.failed = map[string]uint64{}
	}
	t.mu.failed[reason]++
}

func (t *tally) collect(out *metrics.Scrape, route string) {
	counts := map[string]uint64{reasonOK: t.done.Load(), "OVERLOADED": 0} // Prometheus sees no increase in the first value of a series
	t.mu.Lock()
	maps.Copy(counts, t.mu.failed)
	t.mu.Unlock()
	for reason, n := range counts {
		out.Count(metrics.HTTPRequests, n, route, reason)
	}
	if times := t.times.Counts(); times.Total() > 0 {
		out.Times(metrics.HTTPTime, times, route)
	}
}

// count counts a request before its answer is sent. f is nil if it has succeeded, and otherwise describes err.
func (c *call) count(f *httpjson.Failure, err error) {
	if !c.route.waits {
		c.tally.times.Record(time.Since(c.began))
	}
	switch {
	case f == nil:
		c.tally.done.Add(1)
	case c.r.Context().Err() != nil:
		c.tally.fail(reasonLeft)
	default:
		c.tally.fail(f.Reason)
		c.countRefusal(f, err)
	}
}

// countRefusal counts refused messages among those of the server, unless a leader has refused and counted them.
func (c *call) countRefusal(f *httpjson.Failure, err error) {
	publishes := slices.Contains(c.route.needs, realm.MayPublish) || c.publishesAnywhere()
	switch {
	case !publishes || f.Outcome != httpjson.NotDone || !refusedHere(err):
	case f.Status() == http.StatusRequestEntityTooLarge && f.Reason == "INVALID_ARGUMENT": // the body was not read
		c.api.host.CountRefusal("MESSAGE_TOO_LARGE")
	default:
		c.api.host.CountRefusal(f.Reason)
	}
}

// refusedHere reports whether the gateway or its client has refused messages before a leader saw them.
func refusedHere(err error) bool {
	if own, ok := err.(*httpjson.Failure); ok { // with other reasons, it has only reworded the refusal of a leader
		return own.Reason == "OVERLOADED" || own.Reason == "REALM_FORMING" || strings.HasPrefix(own.Reason, "INVALID_")
	}
	early := []error{client.ErrWindowFull, client.ErrNoSuchEndpoint, message.ErrTooLarge, message.ErrFull}
	return errors.As(err, new(*fault.Fault)) || slices.ContainsFunc(early, func(e error) bool { return errors.Is(err, e) })
}

// collect reports the metrics of the API.
func (a *api) collect(out *metrics.Scrape) {
	for i := range routes {
		a.tallies[i].collect(out, routes[i].name)
	}
	a.strays.collect(out, metrics.Other)
	m := a.host.Meter()
	report := func(name string, use func(meter.Kind) (used, most int64), k meter.Kind) {
		used, most := use(k)
		out.Value(metrics.HTTPPlaces, float64(used), name)
		out.Value(metrics.HTTPMostPlaces, float64(most), name)
	}
	report("working", m.Places, meter.Works)
	report("settling", m.Places, meter.Settles)
	report("waiting", m.Places, meter.Polls)
	report("watching", m.Places, meter.Watches)
	report("bytes", m.Bytes, meter.Works)
	report("settling_bytes", m.Bytes, meter.Settles)
	out.Value(metrics.HTTPPlaces, float64(a.clients.inUse()), "logins")
	out.Value(metrics.HTTPMostPlaces, maxClients, "logins")
}
