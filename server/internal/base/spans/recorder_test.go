package spans

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

// open returns a recorder that exports to a handler, and one span for it. Read the log after Close.
func open(t *testing.T, collect http.HandlerFunc) (*Recorder, Span, *bytes.Buffer) {
	t.Helper()
	collector := httptest.NewServer(collect)
	t.Cleanup(collector.Close)
	log := new(bytes.Buffer)
	r, err := Open(t.Context(), Options{Endpoint: collector.URL + tracesPath, Server: "s1", Logger: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(t.Context()) })
	sample := r.Sampled(Publish, batchOf(t, message.CompressNone, 1, with(sampled)), new(0))[0]
	return r, Span{Sample: sample, Start: time.Now(), End: time.Now(), ID: 1}, log
}

func TestCollectorThatHangsBlocksNothing(t *testing.T) {
	r, span, _ := open(t, func(_ http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		<-req.Context().Done()
	})
	const n = 2 * queued
	for range n {
		r.Record(span)
	}
	r.Close(t.Context())
	if c := r.Counts(); c.Exported != 0 || c.QueueFull == 0 || c.QueueFull+c.Failed != n {
		t.Errorf("%+v, want %d dropped spans, some of them at the queue", c, n)
	}
}

func TestFailingCollectorIsLoggedOnce(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization=secret")
	var requests atomic.Int32
	r, span, log := open(t, func(w http.ResponseWriter, req *http.Request) {
		if requests.Add(1) <= 2 || req.Header.Get("Authorization") != "secret" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	const n = 3 * exportAt
	for range n {
		r.Record(span)
	}
	poll, deadline := time.NewTicker(5*time.Millisecond), time.Now().Add(time.Minute)
	defer poll.Stop()
	for r.Counts().Exported+r.Counts().Failed < n && time.Now().Before(deadline) {
		<-poll.C
	}
	r.Close(t.Context())
	if c := r.Counts(); c.Exported == 0 || c.Failed == 0 || c.Exported+c.Failed != n {
		t.Errorf("%+v, want %d spans, of which the first failed", c, n)
	}
	if text := log.String(); strings.Count(text, "does not take spans") != 1 || strings.Count(text, "takes spans again") != 1 || strings.Contains(text, "secret") {
		t.Errorf("the log has:\n%s", text)
	}
}
