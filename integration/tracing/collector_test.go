//go:build integration

package tracing

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

const patience = time.Minute

// span is an exported span, with the attributes of its resource among its own.
type span struct {
	*tracepb.Span
	attributes map[string]string
}

// String returns the name, and the server or program that has exported the span.
func (s span) String() string { return s.GetName() + " @" + s.attributes["service.instance.id"] }

// collector receives spans by OTLP/HTTP.
type collector struct {
	url string
	mu  struct {
		sync.Mutex
		traces map[string][]span
	}
}

func newCollector(t *testing.T) *collector {
	c := new(collector)
	c.mu.traces = map[string][]span{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request collectorpb.ExportTraceServiceRequest
		body, err := io.ReadAll(r.Body)
		if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &request) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		for _, resource := range request.GetResourceSpans() {
			for _, scope := range resource.GetScopeSpans() {
				for _, s := range scope.GetSpans() {
					c.add(s, resource.GetResource().GetAttributes())
				}
			}
		}
	}))
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

func (c *collector) add(s *tracepb.Span, resource []*commonpb.KeyValue) {
	attributes := map[string]string{}
	for _, a := range slices.Concat(resource, s.GetAttributes()) {
		switch v := a.GetValue().GetValue().(type) {
		case *commonpb.AnyValue_IntValue:
			attributes[a.GetKey()] = fmt.Sprint(v.IntValue)
		case *commonpb.AnyValue_BoolValue:
			attributes[a.GetKey()] = fmt.Sprint(v.BoolValue)
		default:
			attributes[a.GetKey()] = a.GetValue().GetStringValue()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	id := hex.EncodeToString(s.GetTraceId())
	c.mu.traces[id] = append(c.mu.traces[id], span{s, attributes})
}

// trace returns the spans of a trace, sorted by String.
func (c *collector) trace(id string) []span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(slices.Values(c.mu.traces[id]), func(a, b span) int { return strings.Compare(a.String(), b.String()) })
}

// await waits until a trace has exactly these spans, and returns them.
func (c *collector) await(t *testing.T, id string, want ...string) (spans []span) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	harness.Await(t, patience, "trace "+id, func(context.Context) error {
		if spans = c.trace(id); fmt.Sprint(spans) != fmt.Sprint(want) {
			return fmt.Errorf("it has %v, want %v", spans, want)
		}
		return nil
	})
	return spans
}

// named returns the spans whose names begin with an operation.
func named(spans []span, operation string) []span {
	return slices.DeleteFunc(slices.Clone(spans), func(s span) bool { return !strings.HasPrefix(s.GetName(), operation+" ") })
}

// has checks attributes, which are given as names and values in turn.
func (s span) has(t *testing.T, pairs ...string) {
	t.Helper()
	for p := range slices.Chunk(pairs, 2) {
		if got := s.attributes[p[0]]; got != p[1] {
			t.Errorf("%v: %s is %q, want %q", s, p[0], got, p[1])
		}
	}
}

// linksTo checks that the span has one link, to another span.
func (s span) linksTo(t *testing.T, other span) {
	t.Helper()
	if links := s.GetLinks(); len(links) != 1 || !slices.Equal(links[0].GetSpanId(), other.GetSpanId()) || !slices.Equal(links[0].GetTraceId(), other.GetTraceId()) {
		t.Errorf("%v has the links %v, want one to %v", s, links, other)
	}
}
