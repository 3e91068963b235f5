package spans

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"pgregory.net/rapid"

	"github.com/perdure/perdure/message"
)

const (
	sampled   = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	unsampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00"
)

func with(traceparent string) *message.Message {
	return new(message.Message).SetInt("n", 1).SetHeader("traceparent", traceparent)
}

// batchOf returns a batch with the messages, n times over.
func batchOf(t testing.TB, how message.Compression, n int, ms ...*message.Message) []byte {
	t.Helper()
	var b message.Builder
	for range n {
		for _, m := range ms {
			if err := b.Add(m); err != nil {
				t.Fatal(err)
			}
		}
	}
	data, _ := b.Finish(message.Options{Head: how, Body: how}, nil)
	return data
}

func TestSampledAgreesWithOpenTelemetry(t *testing.T) {
	for _, header := range []string{
		sampled, unsampled, "", "1", sampled[:54] + "3", sampled[:54] + "2", sampled + "-more", sampled + "1", "01" + sampled[2:] + "-more", "01" + sampled[2:] + "1",
		"ff" + sampled[2:], strings.ToUpper(sampled), strings.ReplaceAll(sampled, "-", "_"), strings.Replace(sampled, "4b", "4x", 1),
		"00-00000000000000000000000000000000" + sampled[35:], sampled[:36] + "0000000000000000-01",
	} {
		carrier := propagation.MapCarrier{"traceparent": header, "tracestate": "shop=1,mill=2"}
		want := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
		got := new(Recorder).Sampled(Publish, batchOf(t, message.CompressNone, 1, with(header).SetHeader("tracestate", carrier["tracestate"])), new(0))
		if want.IsSampled() != (len(got) == 1) || len(got) == 1 && !got[0].context().Equal(want) {
			t.Errorf("%q: %+v, want %+v", header, got, want)
		}
	}
}

func TestSampledFindsPositions(t *testing.T) {
	field := new(message.Message).SetString("traceparent", sampled)
	for _, how := range []message.Compression{message.CompressNone, message.CompressS2, message.CompressZstd} {
		batch := batchOf(t, how, 3, with(unsampled), &message.Message{Body: []byte(sampled)}, with(sampled), field)
		got := new(Recorder).Sampled(Publish, batch, new(0))
		if len(got) != 3 || got[0].At != 2 || got[1].At != 6 || got[2].At != 10 {
			t.Errorf("%v: %+v, want the positions 2, 6 and 10", how, got)
		}
		if got := new(Recorder).Sampled(Publish, batch, new(MaxInflated)); (got == nil) != (how != message.CompressNone) {
			t.Errorf("%v: %d samples beyond the limit of decompression", how, len(got))
		}
	}
}

func TestSampledInflatesNoBomb(t *testing.T) {
	m := with(sampled).SetString("filler", strings.Repeat("a", bombBytes))
	for how, want := range map[message.Compression]int{message.CompressNone: 1, message.CompressZstd: 0} {
		if got := new(Recorder).Sampled(Publish, batchOf(t, how, 1, m), new(0)); len(got) != want {
			t.Errorf("%v: %d samples, want %d", how, len(got), want)
		}
	}
}

// Sampled skips runs of unsampled messages by their shape, and must miss no sampled one among them.
func TestSampledAmongMessagesOfManyShapes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var ms []*message.Message
		var want, got []int
		for range rapid.IntRange(1, 20).Draw(rt, "runs") {
			m := new(message.Message)
			if n := rapid.IntRange(-1, 2).Draw(rt, "field"); n >= 0 {
				m.SetString("text", strings.Repeat(unsampled, n))
			}
			header := rapid.SampledFrom([]string{sampled, unsampled, unsampled[:54] + "2", "short", ""}).Draw(rt, "traceparent")
			if header != "" {
				m.SetHeader("traceparent", header)
			}
			if state := rapid.SampledFrom([]string{"", "a=1", "a=22", unsampled}).Draw(rt, "tracestate"); state != "" {
				m.SetHeader("tracestate", state)
			}
			for range rapid.IntRange(1, 3).Draw(rt, "length") {
				if header == sampled {
					want = append(want, len(ms))
				}
				ms = append(ms, m)
			}
		}
		for _, s := range new(Recorder).Sampled(Publish, batchOf(t, message.CompressNone, 1, ms...), new(0)) {
			got = append(got, s.At)
		}
		if !slices.Equal(got, want) {
			rt.Fatalf("positions %v, want %v", got, want)
		}
	})
}

func TestSampledKeepsToTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, batch := new(Recorder), batchOf(t, message.CompressNone, 3*Rate, with(sampled))
		expect := func(kind Kind, want int) {
			t.Helper()
			if got := len(r.Sampled(kind, batch, new(0))); got != want {
				t.Errorf("%d samples, want %d", got, want)
			}
		}
		expect(Publish, Rate)
		expect(Publish, 0)
		if got := r.Counts().OverRate; got != 5*Rate {
			t.Errorf("%d spans count as dropped, want %d", got, 5*Rate)
		}
		expect(Deliver, Rate)
		time.Sleep(time.Second / 10)
		expect(Publish, Rate/10)
		time.Sleep(time.Hour)
		expect(Publish, Rate)
	})
}

// idle has batches of 500 messages of which none is sampled.
func idle(t testing.TB, how message.Compression) map[string][]byte {
	body := make([]byte, 100)
	fields := &message.Message{Body: body}
	fields.SetString("region", "north").SetInt("n", 1).SetHeader("source", "shop")
	return map[string][]byte{
		"bodies":      batchOf(t, how, 500, &message.Message{Body: body}),
		"fields":      batchOf(t, how, 500, fields),
		"traceparent": batchOf(t, how, 500, fields.Clone().SetHeader("traceparent", unsampled)),
	}
}

func TestIdleTracingAllocatesNothing(t *testing.T) {
	r := new(Recorder)
	for name, batch := range idle(t, message.CompressNone) {
		if n := testing.AllocsPerRun(10, func() { r.Sampled(Publish, batch, new(0)) }); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

// BenchmarkIdle measures what tracing adds for a batch without a sampled message.
func BenchmarkIdle(b *testing.B) {
	for _, how := range []message.Compression{message.CompressNone, message.CompressS2} {
		for _, name := range []string{"bodies", "fields", "traceparent"} {
			b.Run(how.String()+"/"+name, func(b *testing.B) {
				r, batch := new(Recorder), idle(b, how)[name]
				for b.Loop() {
					r.Sampled(Publish, batch, new(0))
				}
			})
		}
	}
}
