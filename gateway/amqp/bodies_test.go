//go:build integration

package amqp

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/server/meter"
)

// noise returns a body that differs from all others in each part.
func noise(size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size), byte(size >> 8), byte(size >> 16)}).Read(b) // it never fails
	return string(b)
}

// Released memory is overwritten in these tests. So a body that is released too early arrives changed.
func TestLargeBodiesArriveUnchanged(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		const full = maxFrame - wire.Overhead
		var bodies []string
		for _, size := range []int{21 << 10, 22 << 10, leastSplice - 1, leastSplice, 0, full, 7, full + 1, full + leastSplice, 400 << 10} {
			bodies = append(bodies, noise(size))
		}
		for i, mode := range []wire.ID{wire.ConfirmSelect, wire.TxSelect, wire.BasicQos} {
			ch := nodes[i].channel()
			ch.queue("plain")
			ch.queue("weighed", "x-max-length-bytes", 1<<30) // it gets a second copy
			ch.bind("plain", "amq.fanout", "")
			ch.bind("weighed", "amq.fanout", "")
			ch.call(method{ID: mode})
			ch.publish("amq.fanout", "", bodies...)
			ch.publishWith(method{Key: "nowhere", Mandatory: true}, wire.Properties{}, bodies[5])
			if mode == wire.TxSelect {
				ch.call(method{ID: wire.TxCommit})
			}
			equal(t, "the returned body is the same", ch.expect(wire.BasicReturn).body == bodies[5], true)

			c := nodes[i].connect(hello{frameMax: []uint32{maxFrame, wire.MinFrame, 40_000}[i]})
			first, second := c.channel(), c.channel() // they share an output
			first.consume("plain")
			second.consume("weighed")
			first.receive(bodies...)
			second.receive(bodies...)
			first.ackAll()
			second.ackAll()
			c.close()
		}
	})
}

// A recycled buffer is larger than its body, and all of it counts.
func TestTheWholeBufferOfABodyCounts(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.write(ch.frames(method{}, wire.Properties{}, noise(1<<20+1))[:100])
		eventually(t, "the meter counts the buffer", func() bool {
			used, _ := n.gateway.server.Meter().Bytes(meter.Works)
			return used >= 9<<17-meter.FreeBytes
		})
	})
}

// The limit on unfinished messages is about what the client sends.
func TestPaddingIsNotUnfinished(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel()
		a := &n.gateway.connections()[0].inputMemory
		a.pad(1 << 20)
		equal(t, "with padding", a.keep(maxUnfinished+1<<20, 0), nil)
		a.pad(-1 << 20)
		equal[error](t, "without", a.keep(0, 0), errUnfinished)
		a.finish(maxUnfinished + 1<<20)
	})
}

// A lone publish on a quiet topology keeps its recycled body until it is stored or returned.
func TestLoneRecycledBodies(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		body := noise(40 << 10)
		for _, mode := range []wire.ID{wire.ConfirmSelect, wire.TxSelect} {
			ch := n.channel()
			ch.queue("q")
			ch.call(method{ID: mode})
			for _, key := range []string{"q", "nowhere"} {
				ch.listen(time.Second)
				ch.publishWith(method{Key: key, Mandatory: true}, wire.Properties{}, body)
				if mode == wire.TxSelect {
					ch.call(method{ID: wire.TxCommit})
				}
			}
			equal(t, "the returned body is the same", ch.expect(wire.BasicReturn).body == body, true)
			ch.has("q", body)
		}
	})
}
