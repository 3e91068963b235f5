//go:build integration

package amqp

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/meter"
)

// counted returns the bytes in a room of the meter.
func (n *node) counted(k meter.Kind) int64 {
	used, _ := n.gateway.server.Meter().Bytes(k)
	return used
}

// holdsNothing waits until the connections have given all room back.
func (n *node) holdsNothing() {
	n.T.Helper()
	eventually(n.T, "the meter counts nothing", func() bool {
		working, _ := n.gateway.server.Meter().Places(meter.Works)
		delivering, _ := n.gateway.server.Meter().Places(meter.Delivers)
		return working+delivering+n.counted(meter.Works)+n.counted(meter.Delivers) == 0
	})
}

// announce sends a publish without its body.
func (ch testChannel) announce(size uint64) {
	frames := ch.frames(method{}, wire.Properties{}, "")
	binary.BigEndian.PutUint64(frames[len(frames)-11:], size)
	ch.write(frames)
}

func TestBadFrameClosesOnlyItsConnection(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		frame := func(kind, channel byte, payload string) string {
			return string(binary.BigEndian.AppendUint32([]byte{kind, 0, channel}, uint32(len(payload)))) + payload + "\xce"
		}
		encode := func(channel uint16, m method) string { return string(wire.AppendMethod(nil, channel, &m)) }
		deep, publish := args(), encode(1, method{ID: wire.BasicPublish, Key: "work"})
		for range wire.MaxDepth {
			deep = args("a", deep)
		}
		header := frame(wire.FrameHeader, 1, "\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00") // of 64 KiB
		bystander := n.channel()
		bystander.queue("work")
		for _, bad := range []struct {
			sent string
			code wire.Code
		}{
			{frame(9, 1, ""), wire.FrameError}, {"\x01\x00\x01\xff\xff\xff\xff", wire.FrameError}, {publish[:len(publish)-1] + "x", wire.FrameError},
			{frame(wire.FrameMethod, 1, "\x00\x32\x00\x0a\x00\x00\x01q\x00\xff\xff\xff\xff"), wire.FrameError}, // a table of 4 GiB
			{encode(1, method{ID: wire.QueueDeclare, Args: deep}), wire.FrameError}, {frame(wire.FrameMethod, 1, "\x07\x07\x07\x07"), wire.CommandInvalid},
			{header, wire.UnexpectedFrame}, {publish + publish, wire.UnexpectedFrame}, {publish + header + publish, wire.UnexpectedFrame},
			{publish + header + frame(wire.FrameBody, 1, strings.Repeat("a", 64<<10+1)), wire.FrameError},
			{encode(2, method{ID: wire.BasicQos}), wire.ChannelError}, {encode(maxChannels+1, method{ID: wire.ChannelOpen}), wire.NotAllowed},
		} {
			ch := n.channel().confirms()
			ch.publish("", "work", "held", "confirmed")
			equal(t, "confirmations", ch.outcomes(1, 2), "++")
			ch.get("work")
			ch.write([]byte(bad.sent))
			ch.testConn.closedWith(bad.code, "")
			bystander.has("work", "held*", "confirmed")
		}
		n.holdsNothing()
	})
}

func TestRefusedBodyGetsNoMemory(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.channel(g.as("cook")).announce(1 << 62)
		g.channel(g.as("subscribe")).announce(4 << 20)
		time.Sleep(time.Second)
		equal(t, "bytes for refused bodies", g.counted(meter.Works), 0)
		ch := g.channel(g.as("cook"))
		ch.announce(4 << 20)
		eventually(t, "an accepted body counts", func() bool { return g.counted(meter.Works) > 3<<20 })
		_ = ch.Close() // it is open
		g.holdsNothing()
	})
}

func TestUnfinishedMessagesHaveALimit(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		c := n.connect()
		for range maxUnfinished / (8 << 20) {
			c.channel().announce(8 << 20)
		}
		c.closedWith(wire.ResourceError, "incomplete messages")
		n.holdsNothing()
	})
}

// A client that keeps memory waiting loses its connection, but only when another one needs the room.
func TestStalledSenderMakesRoom(t *testing.T) {
	for name, stall := range map[string]func(testChannel, *sync.WaitGroup){
		"an open transaction": func(ch testChannel, _ *sync.WaitGroup) {
			ch.call(method{ID: wire.TxSelect})
			ch.publish("", "", strings.Repeat("a", 4<<20))
		},
		"a body that trickles": func(ch testChannel, running *sync.WaitGroup) {
			ch.announce(4 << 20)
			ch.write([]byte{wire.FrameBody, 0, 1, 0, 1, 0, 0})
			running.Go(func() {
				for _, err := ch.Write(nil); err == nil; _, err = ch.Write([]byte("a")) {
					time.Sleep(10 * time.Millisecond)
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				var running sync.WaitGroup
				defer running.Wait()
				slow := n.channel()
				defer slow.Close()
				stall(slow, &running)
				time.Sleep(5 * time.Second)
				slow.quiet()
				for range 3 { // these fill the share, and then wait for room
					c := n.connect()
					channels := []testChannel{c.channel(), c.channel(), c.channel(), c.channel(), c.channel()}
					for _, ch := range channels {
						ch.announce(8 << 20)
					}
					defer c.Close()
				}
				slow.testConn.closedWith(wire.ResourceError, "short of memory")
			})
		})
	}
}

func TestConsumersThatDoNotReadAreBounded(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const queues = 100
		ch, body := n.channel(), strings.Repeat("a", 1<<20)
		for i := range queues {
			ch.queue(fmt.Sprint(i))
			ch.bind(fmt.Sprint(i), "amq.fanout", "")
		}
		consumers := func(count int) testChannel {
			deaf := n.channel()
			for i := range count {
				deaf.send(method{ID: wire.BasicConsume, Queue: fmt.Sprint(i), NoWait: true})
			}
			return deaf
		}
		ch.publish("amq.fanout", "", body)
		ch.count("0")

		// While there is room, a client may pause for as long as it likes.
		patient := consumers(4)
		time.Sleep(time.Minute)
		if held := n.counted(meter.Delivers); held < 3<<20 {
			t.Errorf("the meter counts %d bytes of four deliveries", held)
		}
		patient.receive(body, body, body, body)
		patient.close()
		n.holdsNothing()

		deaf, most := consumers(queues), int64(0)
		for began := time.Now(); most == 0 || len(n.gateway.connections()) > 1; time.Sleep(50 * time.Millisecond) {
			if most = max(most, n.counted(meter.Delivers)); time.Since(began) > apitest.Patience {
				t.Fatalf("the connection stays, with %d MiB", most>>20)
			}
		}
		if deaf.listen(apitest.Patience); deaf.err == nil || most > meter.DeliveryBytes*3/4 {
			t.Errorf("the client has held %d MiB, and its socket has the error %v", most>>20, deaf.err)
		}
		n.holdsNothing()

		// A client that reads gets all, although that is more than its share.
		reader := consumers(queues)
		for range queues {
			equal(t, "bytes", len(reader.next().body), len(body))
		}
		n.holdsNothing()
	})
}

func TestClientThatSaysGoodbyeAndDoesNotReadFreesItsRoom(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const queues = 20
		ch := n.channel()
		for i := range queues {
			ch.queue(fmt.Sprint(i))
			ch.bind(fmt.Sprint(i), "amq.fanout", "")
		}
		ch.publish("amq.fanout", "", slices.Repeat([]string{strings.Repeat("a", 1<<20)}, 3)...)
		ch.count("0")
		deaf := n.channel(hello{properties: args("product", "py-amqp")})
		for i := range queues {
			deaf.send(method{ID: wire.BasicConsume, Queue: fmt.Sprint(i), NoAck: true, NoWait: true})
		}
		eventually(t, "the deliveries fill their room", func() bool { return n.counted(meter.Delivers) > meter.DeliveryBytes/4 })
		time.Sleep(100 * time.Millisecond)
		deaf.on(0).send(method{ID: wire.ConnectionClose, Code: wire.Success})
		time.Sleep(100 * time.Millisecond)
		_ = deaf.Close() // the socket is open
		eventually(t, "the connection ends", func() bool { return len(n.gateway.connections()) == 1 })
		n.holdsNothing()
	})
}

func TestAnswersThatAreNotReadStopTheReader(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		returned := ch.frames(method{Key: "nowhere", Mandatory: true}, wire.Properties{}, strings.Repeat("a", 100<<10))
		_ = ch.SetWriteDeadline(time.Now().Add(time.Minute)) // the socket is open
		for sent := 0; ; sent += len(returned) {
			if _, err := ch.Write(returned); err != nil {
				break
			}
			if sent > 8*maxAhead {
				t.Fatalf("the gateway has read %d MiB", sent>>20)
			}
		}
		_ = ch.Close() // likewise
		n.holdsNothing()
	})
}

// A leader on another server sends without asking this one for room.
func TestConsumersThatDoNotReadEndBesideAnotherLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, 3, nil)[2]
		n.Apply(shop(1, ""))
		eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		ch, deaf := n.channel(), n.channel()
		for i := range meter.DeliveryBytes / (6 << 20) {
			ch.queue(fmt.Sprint(i))
			ch.bind(fmt.Sprint(i), "amq.fanout", "")
			deaf.consume(fmt.Sprint(i))
		}
		ch.publish("amq.fanout", "", strings.Repeat("a", 4<<20))
		eventually(t, "the connection ends", func() bool { return len(n.gateway.connections()) == 1 })
		n.holdsNothing()
		equal(t, "bytes of the message", len(ch.get("0").body), 4<<20)
	})
}

func TestLimitsOfChannelsAndConsumers(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work")
		n.gateway.connections()[0].subscriptions.Add(maxConnectionSubscriptions - 1)
		ch.consume("work")
		ch.refused(method{ID: wire.BasicConsume, Queue: "work"}, wire.PreconditionFailed, "a connection 4000")
		ch.consume("work") // the closed channel has given its place back
		ch.close()

		ch = n.channel()
		for range maxSubscriptions {
			ch.send(method{ID: wire.BasicConsume, Queue: "perdure:orders/kitchen", NoWait: true})
		}
		ch.refused(method{ID: wire.BasicConsume, Queue: "work"}, wire.PreconditionFailed, "a channel may have 1024 consumers")

		n.gateway.channels.Add(maxGatewayChannels)
		for range fewChannels - 1 {
			ch.channel()
		}
		ch.on(fewChannels+1).refused(method{ID: wire.ChannelOpen}, wire.NotAllowed, "allows a connection only 16")
		eventually(t, "the channels count no longer", func() bool { return n.gateway.channels.Load() == maxGatewayChannels })
	})
}

func TestChannelsFitTheMemory(t *testing.T) {
	for memory, want := range map[uint64]int64{0: maxGatewayChannels, 256 << 20: 21_845, 2 << 30: maxGatewayChannels} {
		g := new(gateway)
		g.subscriptions.short = func() (bool, uint64) { return false, memory }
		if g.mostChannels() != want {
			t.Errorf("%d bytes allow %d channels, want %d", memory, g.mostChannels(), want)
		}
	}
}

func TestConnectionsCountForTheFileLimit(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		web := http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, address) },
		}}
		open := func() int {
			answer := must(web.Get("http://" + n.OpsAddr() + "/metrics"))
			defer answer.Body.Close()
			return must(strconv.Atoi(regexp.MustCompile(`\nperdure_client_connections\b\S* (\d+)`).FindStringSubmatch(string(must(io.ReadAll(answer.Body))))[1]))
		}
		before, c := open(), n.connect()
		equal(t, "connections", open(), before+1)
		c.close()
		eventually(t, "the place is free", func() bool { return open() == before })
	})
}

// Its publishes have all the room that the connection can get.
func TestBlockedPublisherStillAcknowledges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, 1, nil)[0]
		n.Apply(shop(1, ", byte_limit: 1MiB"))
		eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		ch, body := n.channel().confirms(), strings.Repeat("a", 600<<10)
		worker := ch.channel()
		ch.queue("work")
		ch.publish("", "work", body)
		equal(t, "the first confirmation", ch.outcomes(1, 1), "+")
		held := worker.get("work")
		ch.publish("", "work", body)
		ch.on(0).expect(wire.ConnectionBlocked)

		line, others := n.gateway.server.Meter().Open(nil), make([]meter.Request, 2)
		defer line.Close()
		for i := range others {
			line.Begin(&others[i], 0, nil)
			defer others[i].Close()
			if err := others[i].Enter(t.Context(), meter.Works, meter.Party{}, nil); err != nil {
				t.Fatal(err)
			}
			others[i].Count(meter.MostBytes)
		}
		worker.ack(held.Tag)
		equal(t, "the second confirmation", ch.outcomes(2, 2), "+")
	})
}
