//go:build integration

package amqp

import (
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

// The long tests here measure their process, so they run beside no other.

var (
	temporaryQueues = flag.Int("temporary", 2000, "queues that TestTemporaryQueuesLeaveNothing declares and deletes")
	busyMiB         = flag.Int("busy", 50, "MiB that pass the busy queue of TestIdleQueueBesideBusyOne")
)

// emptyDisk is what the files of an empty server may take: its journal, its reserve and its audit log.
const emptyDisk = (200 + 96 + 100) << 20

func diskBytes(n *node) (sum int64) {
	_ = filepath.WalkDir(n.Config.Data, func(_ string, d fs.DirEntry, err error) error { // the server may remove files meanwhile
		if err == nil {
			if info, err := d.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}

// bounded names the code whose memory fills up to a limit of its own: the engine, the caches, and a map's list of deletions. It also names the test's sockets.
var bounded = regexp.MustCompile(`pebble|raftlog|messaging\.\(\*(keyReader|cutter)\)|store\.\(\*keyTable\)|testnet\.\(|testnet\.Host|amqp\.speak`)

// keptBytes estimates from the heap's profile what all other code keeps.
func keptBytes() (sum int64) {
	for range 3 { // a sync.Pool keeps its items for two cycles, and the profile lags
		runtime.GC()
	}
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(records, false)
	for _, r := range records[:n] {
		frames, counts := runtime.CallersFrames(r.Stack()), true
		for more := true; more && counts; {
			var f runtime.Frame
			f, more = frames.Next()
			counts = !bounded.MatchString(f.Function)
		}
		if counts {
			sum += max(r.InUseBytes(), r.InUseObjects()*int64(runtime.MemProfileRate))
		}
	}
	return sum
}

// churn declares temporary queues on many connections at once. They end in four ways. A fifth of them get a binding, a message and a consumer.
func churn(n *node, round, queues int) {
	const connections = 100
	var all sync.WaitGroup
	for k := range connections {
		ch := n.channel()
		all.Go(func() {
			defer ch.close()
			for i := k; i < queues; i += connections {
				way, m := (i+i/connections)%20, method{ID: wire.QueueDeclare, Queue: fmt.Sprintf("t.%d.%d", round, i)}
				if m.AutoDelete, m.Exclusive = way == 0, way%3 == 1; way%3 == 2 {
					m.Args = args("x-expires", 5000)
				}
				if ch.call(m); way < 4 {
					ch.bind(m.Queue, "amq.topic", m.Queue+".#")
					ch.publish("amq.topic", m.Queue, "body")
					tag := ch.consume(m.Queue)
					ch.ack(ch.receive("body").Tag)
					ch.call(method{ID: wire.BasicCancel, Consumer: tag})
				}
				if way%3 == 0 && !m.AutoDelete {
					ch.call(method{ID: wire.QueueDelete, Queue: m.Queue})
				}
			}
		})
	}
	all.Wait()
}

// The first round lets tables and buffers grow. The others must add nothing.
func TestTemporaryQueuesLeaveNothing(t *testing.T) {
	testtier.Long(t)
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 32 << 10
	testnet.Bubble(t, func(t *testing.T) {
		const each, spareBytes, spareGoroutines = 1000, 2 << 20, 10
		n := startShop(t, "")
		c, v := n.Connect(), n.gateway.virtualHost("/")
		entries := must(c.Map(t.Context(), v.Topology, "topology", client.MustExist()))
		var firstBytes int64
		var firstGoroutines int
		for round, rounds := 1, *temporaryQueues/each; round <= rounds; round++ {
			if churn(n, round, each); round > 1 && round < rounds && round%10 != 0 {
				continue
			}
			time.Sleep(20 * time.Second)
			keys, store := must(entries.Len(t.Context())), must(c.Admin().Store(t.Context(), v.Messages))
			if keys != 6 || store.Durables != 0 || store.Messages != 0 { // head, routes, removed, the version, v/recent and the gateway
				t.Fatalf("round %d leaves %d keys, %d durables and %d messages", round, keys, store.Durables, store.Messages)
			}
			bytes, goroutines, disk := keptBytes(), runtime.NumGoroutine(), diskBytes(n)
			var heap runtime.MemStats
			runtime.ReadMemStats(&heap)
			t.Logf("after %d queues: %d goroutines, %d MiB of heap, %d KiB outside the caches, %d MiB on disk",
				round*each, goroutines, heap.HeapAlloc>>20, bytes>>10, disk>>20)
			if round == 1 {
				firstBytes, firstGoroutines = bytes, goroutines
			}
			if bytes > firstBytes+spareBytes || goroutines > firstGoroutines+spareGoroutines || disk > emptyDisk {
				t.Errorf("round %d has left something behind", round)
			}
		}
	})
}

// A message of an idle queue shares its batch with those of a busy one. It must not keep them on the disk.
func TestIdleQueueBesideBusyOne(t *testing.T) {
	testtier.Long(t)
	testnet.Bubble(t, func(t *testing.T) {
		const size, together = 4096, 100
		n, rounds, body := startShop(t, ""), *busyMiB<<20/size/together, strings.Repeat("x", size)
		out, in := n.channel().confirms(), n.channel()
		out.queue("idle")
		out.queue("busy")
		in.consume("busy")
		var frames []byte
		for i := range together {
			m := method{Key: "busy"}
			if i == together/2 {
				m.Key = "idle"
			}
			frames = append(frames, out.frames(m, wire.Properties{}, body)...)
		}
		var most int64
		for round := range uint64(rounds) {
			out.write(frames)
			out.outcomes(round*together+1, (round+1)*together)
			for range together - 1 {
				in.next()
			}
			in.ackAll()
			if time.Sleep(40 * time.Millisecond); round%32 == 0 {
				most = max(most, diskBytes(n))
			}
		}
		time.Sleep(time.Minute)
		equal(t, "idle messages", out.count("idle"), rounds)
		store, disk := must(n.Connect().Admin().Store(t.Context(), n.gateway.virtualHost("/").Messages)), diskBytes(n)
		t.Logf("after %d MiB, the idle queue has %d KiB, and pins %d KiB; the files take %d MiB, and took at most %d",
			*busyMiB, store.Bytes>>10, store.PinnedBytes>>10, disk>>20, max(most, disk)>>20)
		if needed := uint64(rounds * size); store.Bytes > 2*needed || store.PinnedBytes > 2*needed+4<<20 || uint64(disk) > 3*needed+emptyDisk {
			t.Errorf("the idle queue needs only %d KiB", needed>>10)
		}
	})
}

func TestNewConsumerWakesNoOther(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, host := n.channel(), n.gateway.virtualHost("/").host
		ch.queue("work")
		var id string
		var woken atomic.Int64
		host.View(func(t *topology.Topology) { id = t.Queue("work").ID })
		defer host.Watch(id, func() { woken.Add(1) })()
		tag := ch.consume("work")
		ch.quiet()
		equal(t, "calls after a new consumer", woken.Load(), 0)
		ch.call(method{ID: wire.BasicCancel, Consumer: tag})
		ch.quiet()
		equal(t, "calls after its end", woken.Load(), 1)
	})
}
