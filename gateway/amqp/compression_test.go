//go:build integration

package amqp

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

// The messages are four times the limit of the virtual host, which counts stored bytes. One is large, so its get reserves memory twice.
func TestAVirtualHostCompresses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, 1, nil)[0]
		n.Apply(shop(1, ", byte_limit: 700KiB, compression: zstd"))
		eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		ch := n.channel().confirms()
		ch.queue("jobs")
		bodies := []string{strings.Repeat("large ", 100_000)}
		for i := range 200 {
			bodies = append(bodies, strings.Repeat("job ", 2500+i))
		}
		ch.publish("", "jobs", bodies...)
		if ch.outcomes(1, uint64(len(bodies))) != strings.Repeat("+", len(bodies)) {
			t.Fatal("a publish has failed")
		}
		got := ch.get("jobs")
		if got.ID != wire.BasicGetOK || got.body != bodies[0] {
			t.Fatalf("basic.get gives %.60v", got)
		}
		ch.consume("jobs")
		ch.receive(bodies[1:]...)
	})
}
