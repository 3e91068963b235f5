//go:build integration

package amqp

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

func (n *node) slowLine(d time.Duration) {
	n.Network().Set(func(from, to string) bool { return from == "test" || to == "test" }, testnet.Link{Latency: d})
}

func TestImportChangesTheRouteOfLettersAtOnce(t *testing.T) {
	for _, oldKey := range []bool{false, true} {
		t.Run(fmt.Sprint(oldKey), func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				old := map[string]any{"x-dead-letter-exchange": "amq.topic"}
				if oldKey {
					old["x-dead-letter-routing-key"] = "dead"
				}
				n.importsAs("+", importedQueue("work", old))
				ch := n.channel().confirms()
				ch.queue("old dead")
				ch.bind("old dead", "amq.topic", "#")
				ch.queue("new dead")
				ch.bind("new dead", "amq.direct", "work")
				ch.publish("", "work", numbers(0, 10)...)
				equal(t, "confirmations", ch.outcomes(1, 10), "++++++++++")
				time.Sleep(time.Minute)
				n.slowLine(50 * time.Millisecond)
				n.importsAs("~", importedQueue("work", map[string]any{"x-dead-letter-exchange": "amq.direct", "x-message-ttl": int64(1000)}))
				time.Sleep(10 * time.Second)
				equal(t, "messages", ch.count("work")+ch.count("old dead")+ch.count("new dead"), 10)
			})
		})
	}
}

func TestImportLiftsALimitBeforeLettersCome(t *testing.T) {
	testtier.Long(t)
	for _, between := range []int{0, 200} {
		t.Run(fmt.Sprint(between), func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				file := func(work, others, dead map[string]any) []Definition {
					all := []Definition{importedQueue("a-work", work)}
					for i := range between {
						all = append(all, importedQueue(fmt.Sprint("m", i), others))
					}
					return append(all, importedQueue("z-dead", dead))
				}
				n.imports(func() {}, file(nil, nil, map[string]any{"x-max-length": int64(2)})...)
				ch := n.channel().confirms()
				ch.publish("", "a-work", numbers(0, 10)...)
				equal(t, "confirmations", ch.outcomes(1, 10), "++++++++++")
				time.Sleep(time.Minute)
				n.slowLine(50 * time.Millisecond)
				ttl := map[string]any{"x-message-ttl": int64(1000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "z-dead"}
				n.imports(func() {}, file(ttl, ttl, nil)...)
				time.Sleep(10 * time.Second)
				equal(t, "messages", ch.count("a-work")+ch.count("z-dead"), 10)
			})
		})
	}
}

func TestInterruptedImportStillRefusesAByteLimit(t *testing.T) {
	for _, interrupt := range []bool{false, true} {
		t.Run(fmt.Sprint(interrupt), func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				ch := n.channel().confirms()
				ch.queue("small")
				ch.queue("large")
				var frames []byte
				for range 10 {
					frames = append(frames, ch.frames(method{Key: "small"}, wire.Properties{}, "s")...)
					frames = append(frames, ch.frames(method{Key: "large"}, wire.Properties{}, strings.Repeat("l", 20<<10))...)
				}
				ch.write(frames)
				equal(t, "confirmations", ch.outcomes(1, 20), strings.Repeat("+", 20))
				file := []Definition{importedQueue("small", map[string]any{"x-max-length-bytes": int64(5000)})}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				h, id := n.gateway.virtualHost("/").host, ""
				h.View(func(t *topology.Topology) { id = t.Queue("small").ID })
				if interrupt {
					defer h.Watch(id, cancel)() // Ctrl-C as soon as the entry has changed
					n.slowLine(50 * time.Millisecond)
				}
				if err := Import(ctx, n.Connect(), rootHost, file, func() {}); err == nil || errors.Is(err, context.Canceled) != interrupt {
					t.Fatalf("the first import has the error %v", err)
				}
				if err := Import(t.Context(), n.Connect(), rootHost, file, func() {}); err == nil {
					t.Error("the repeat has set the limit")
				}
				time.Sleep(5 * time.Second)
				equal(t, "messages", ch.count("small"), 10)
			})
		})
	}
}
