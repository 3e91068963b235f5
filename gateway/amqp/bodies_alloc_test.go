//go:build integration && !race

package amqp

import (
	"bufio"
	"fmt"
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

// All servers together allocate at most 3 MiB for a message of 1 MiB. The test counts for the whole process, so it runs alone.
// With the race detector, pools drop buffers on purpose.
//
//lint:ignore house it needs real sockets, because the network in memory allocates
func TestAllocationForALargeMessage(t *testing.T) {
	testtier.Long(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // a pool keeps a buffer for each processor
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint("servers=", servers), func(t *testing.T) {
			nodes := apitest.OnSockets(t, servers)
			for _, n := range nodes {
				n.Config.ListenAMQP = n.Reserve()
			}
			for _, n := range nodes {
				n.Open(server.Network{AMQP: Open})
			}
			for _, n := range nodes {
				n.AwaitReady()
			}
			nodes[0].Apply(shop(servers, ""))
			for _, n := range nodes[:min(servers, 2)] { // one of two is a follower
				checkAllocation(t, &node{Node: n}, true)
				checkAllocation(t, &node{Node: n}, false)
			}
		})
	}
}

// checkAllocation sends rounds of messages through a queue until the pools are filled.
func checkAllocation(t *testing.T, n *node, confirms bool) {
	const size, most, messages, rounds = 1 << 20, 3.0, 8, 8
	eventually(t, "the gateway has the virtual host", func() bool { return n.dial().login(hello{}).ID == wire.ConnectionOpenOK })
	publisher, consumer, queue := n.channel(), n.channel(), fmt.Sprint(n.Config.Name, confirms)
	if confirms {
		publisher.confirms()
	}
	consumer.queue(queue)
	consumer.consume(queue)
	body, in := noise(size), bufio.NewReaderSize(consumer, maxFrame)
	frames := publisher.frames(method{Key: queue}, wire.Properties{}, body)
	each := math.Inf(1)
	for round := 0; round < rounds && each > most; round++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range messages {
			publisher.write(frames)
			_ = consumer.SetReadDeadline(time.Now().Add(apitest.Patience)) // it fails only for a closed socket
			expectBody(t, in, body)
			consumer.ackAll()
		}
		runtime.ReadMemStats(&after)
		each = float64(after.TotalAlloc-before.TotalAlloc) / messages / size
	}
	t.Logf("at %s, confirms %v: %.2f MiB for a message", n.Config.Name, confirms, each)
	if each > most {
		t.Errorf("a message may take %v MiB", most)
	}
}

// expectBody reads a delivery, and allocates nothing.
func expectBody(t *testing.T, in *bufio.Reader, rest string) {
	for rest != "" {
		head := wire.ParseHead(must(in.Peek(wire.HeadSize)))
		frame := must(in.Peek(wire.Overhead + int(head.Size)))
		if head.Type == wire.FrameBody {
			if string(frame[wire.HeadSize:][:head.Size]) != rest[:head.Size] {
				t.Fatalf("the body differs in the frame %d bytes before its end", len(rest))
			}
			rest = rest[head.Size:]
		}
		must(in.Discard(len(frame)))
	}
}
