//go:build integration

package tracing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/tracing"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// rig is three servers that export to a collector. s1 leads the cluster main, whose stores are main,
// picked, first and second.
type rig struct {
	*collector
	fleet  *harness.Fleet
	client *client.Client
}

func start(t *testing.T, durability, endpoint string) *harness.Fleet {
	f := harness.New(t, 3)
	for _, n := range f.Nodes {
		n.StartWith("--trace-endpoint", endpoint)
	}
	for _, n := range f.Nodes {
		n.Ready()
	}
	// A stalled machine must not move the leader or end a stream: the tests name every span.
	definition := harness.Definition(harness.Cluster{Name: "main", Durability: durability, Weight: 9, Stores: []string{"picked", "first", "second"}})
	f.Apply(strings.Replace(definition, "    services:", "    election_timeout: 10s\n    client_timeout: 30s\n    services:", 1))
	harness.Await(t, patience, "s1 to lead", func(context.Context) error {
		if n := f.Leader("main"); n.Name != "s1" {
			return fmt.Errorf("%s leads", n.Name)
		}
		return nil
	})
	f.AwaitIdentical("main")
	return f
}

func newRig(t *testing.T, durability string) *rig {
	r := &rig{collector: newCollector(t)}
	r.fleet = start(t, durability, r.url)
	r.client = r.fleet.Client(client.WithName("shop"))
	return r
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func traceID(n int) string { return fmt.Sprintf("%032x", n) }

// in returns a message of trace n, with the flags of its traceparent.
func in(n int, flags string) *message.Message {
	return new(message.Message).SetHeader("traceparent", "00-"+traceID(n)+"-00f067aa0ba902b7-"+flags)
}

// stored returns the spans of a message that was stored, and more.
func stored(store string, more ...string) []string {
	return append(more, "publish "+store+" @s1", "replicate "+store+" @s2", "replicate "+store+" @s3")
}

// linked checks that all servers name the same message, and link to its publish span.
func linked(t *testing.T, spans []span, id message.ID) {
	t.Helper()
	publish := named(spans, "publish")[0]
	publish.has(t, "messaging.message.id", id.String())
	for _, s := range slices.Concat(named(spans, "replicate"), named(spans, "deliver")) {
		s.has(t, "messaging.message.id", id.String())
		s.linksTo(t, publish)
	}
}

func TestOneTraceShowsPublishingReplicationAndDelivery(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, "sync"), within(t)
	exporter := must(otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(r.url+"/v1/traces")))(t)
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter), sdktrace.WithResource(resource.NewSchemaless(attribute.String("service.instance.id", "shop"))))
	tracer := tracing.New("main", tracing.WithTracerProvider(provider), tracing.WithPropagator(propagation.Baggage{}))

	order, checkout := provider.Tracer("shop").Start(baggage.ContextWithBaggage(ctx, must(baggage.Parse("guest=ann"))(t)), "checkout")
	receipt := must(tracer.Publish(order, must(r.client.Publisher(ctx, "main"))(t), &message.Message{Body: []byte("pizza")}))(t)
	checkout.End()

	// The handler fails once, and panics once.
	consuming, stop := context.WithCancel(ctx)
	defer stop()
	err := must(r.client.Subscribe(ctx, "main"))(t).Consume(consuming, tracer.Handler(func(ctx context.Context, d client.Delivery) error {
		if guest := baggage.FromContext(ctx).Member("guest").Value(); guest != "ann" {
			t.Errorf("the baggage has the guest %q", guest)
		}
		switch d.DeliveryCount() {
		case 0:
			return errors.New("the oven is cold")
		case 1:
			panic("the oven burns")
		}
		stop()
		return nil
	}), client.Backoff(0, 0))
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}

	spans := r.await(t, checkout.SpanContext().TraceID().String(),
		stored("main", append(slices.Repeat([]string{"deliver main @s1", "process main @shop"}, 3), "checkout @shop", "send main @shop")...)...)
	linked(t, spans, receipt.ID)
	send, publish := named(spans, "send")[0], named(spans, "publish")[0]
	var counts []string
	for _, s := range spans[1:] { // after checkout
		operation, _, _ := strings.Cut(s.GetName(), " ")
		s.has(t, "messaging.system", "perdure", "messaging.operation.name", operation, "messaging.perdure.store", "main", "messaging.message.id", receipt.ID.String())
		if s.Span != send.Span && !slices.Equal(s.GetParentSpanId(), send.GetSpanId()) {
			t.Errorf("%v is not a child of %v", s, send)
		}
		if s.GetStartTimeUnixNano() < send.GetStartTimeUnixNano() || s.GetEndTimeUnixNano() <= s.GetStartTimeUnixNano() {
			t.Errorf("%v lasts from %d to %d, and the message was sent at %d", s, s.GetStartTimeUnixNano(), s.GetEndTimeUnixNano(), send.GetStartTimeUnixNano())
		}
		if operation == "process" {
			s.linksTo(t, send)
		}
		if operation == "deliver" || operation == "process" {
			s.has(t, "messaging.destination.name", "main", "messaging.destination.subscription.name", harness.Standard)
			counts = append(counts, operation+" "+s.attributes["messaging.perdure.delivery_count"]+s.attributes["error.type"])
		}
	}
	if slices.Sort(counts); !slices.Equal(counts, []string{"deliver 0", "deliver 1", "deliver 2", "process 0_OTHER", "process 1_OTHER", "process 2"}) {
		t.Errorf("the deliveries are %q", counts)
	}
	publish.has(t, "service.name", "perdure", "messaging.client.id", "shop", "messaging.perdure.cluster", "main", "messaging.perdure.durability", "sync")
}

func TestSpansOfBatchesAndTransactions(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, "async"), within(t)

	// The durable gets three ranges of a compressed batch.
	sub := must(r.client.Subscribe(ctx, "picked", client.Durable("some"), client.Match(`{"wanted":true}`)))(t)
	batch := []*message.Message{in(1, "00"), in(2, "01"), in(1, "00"), in(3, "01").SetHeader("tracestate", "shop=7"), in(1, "00"), in(1, "xx"), in(4, "01")}
	for _, i := range []int{0, 2, 3, 6} {
		batch[i].SetBool("wanted", true)
	}
	picked := must(must(r.client.Publisher(ctx, "picked", client.WithCompression(message.CompressS2)))(t).PublishBatch(ctx, batch))(t)
	for range 4 {
		must(sub.Receive(ctx))(t)
	}

	posts := must(r.client.Tx().Publish("first", in(1, "00"), in(5, "01")).Publish("second", in(6, "01")).Commit(ctx))(t)
	if _, err := r.client.Tx().Publish("first", in(7, "01")).ExpectLast("first", 99).Commit(ctx); !errors.Is(err, client.ErrConflict) {
		t.Fatalf("the transaction ends with %v", err)
	}

	linked(t, r.await(t, traceID(2), stored("picked")...), picked[1].ID)
	linked(t, r.await(t, traceID(4), stored("picked", "deliver picked @s1")...), picked[6].ID)
	spans := r.await(t, traceID(3), stored("picked", "deliver picked @s1")...)
	linked(t, spans, picked[3].ID)
	for _, s := range spans {
		if s.GetTraceState() != "shop=7" {
			t.Errorf("%v has the tracestate %q", s, s.GetTraceState())
		}
	}
	linked(t, r.await(t, traceID(5), stored("first")...), posts[1].ID)
	linked(t, r.await(t, traceID(6), stored("second")...), posts[2].ID)
	refused := r.await(t, traceID(7), "publish first @s1")[0]
	refused.has(t, "error.type", "CONFLICT", "messaging.message.id", "")
	if refused.GetStatus().GetCode() != tracepb.Status_STATUS_CODE_ERROR {
		t.Errorf("%v has the status %v", refused, refused.GetStatus())
	}
	r.await(t, traceID(1)) // not sampled
}

// A killed follower applies its log again, or gets the leader's if its own was in memory.
func TestRestartRepeatsNoSpans(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for _, durability := range []string{"sync", "memory"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			r, ctx := newRig(t, durability), within(t)
			p, follower := must(r.client.Publisher(ctx, "main"))(t), r.fleet.Node("s3")
			must(p.Publish(ctx, in(1, "01")))(t)
			r.await(t, traceID(1), stored("main")...)
			must(p.Publish(ctx, in(2, "01")))(t) // later than the last checkpoint, most likely
			r.fleet.AwaitIdentical("main")
			follower.Kill()
			killed := time.Now()
			must(p.Publish(ctx, in(4, "01")))(t)

			follower.StartWith("--trace-endpoint", r.url)
			follower.Ready()
			r.fleet.AwaitIdentical("main")
			must(p.Publish(ctx, in(3, "01")))(t)
			r.await(t, traceID(3), stored("main")...) // a server exports in order
			r.await(t, traceID(1), stored("main")...)
			for _, s := range r.trace(traceID(2)) {
				if s.GetStartTimeUnixNano() > uint64(killed.UnixNano()) {
					t.Errorf("%v began after the restart", s)
				}
			}
			if durability == "sync" {
				r.await(t, traceID(4), stored("main")...) // the follower has caught up
			}
		})
	}
}

func TestEveryMessageSampledAndCollectorHangs(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(collector.Close)
	f, ctx := start(t, "async", collector.URL), within(t)
	c := f.Client()
	p, sub := must(c.Publisher(ctx, "main"))(t), must(c.Subscribe(ctx, "main"))(t)
	const n = 10_000
	for i := range n {
		p.PublishAsync(ctx, in(i+1, "01"))
	}
	if err := p.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	for range n {
		if err := must(sub.Receive(ctx))(t).Ack(); err != nil {
			t.Fatal(err)
		}
	}
	f.Node("s2").Stop() // the test fails unless it ends in time, with status 0
}
