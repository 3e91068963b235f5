//go:build integration

package dataapi

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
)

const values = orders + "/maps/values"

// balancer sends all requests through one connection with HTTP/2. Each answer stops after window bytes until it is read.
type balancer struct {
	*node
	conn *http.ClientConn
}

func (n *node) balancer(window int) balancer {
	transport := &http.Transport{
		Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: window},
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, address) },
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	conn := must(transport.NewClientConn(n.T.Context(), "http", n.HTTPAddr()))
	n.T.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	return balancer{n, conn}
}

// open returns an answer whose body is not read yet, or nil.
func (b balancer) open(request string) *http.Response {
	method, path, _ := strings.Cut(request, " ")
	answer, _ := b.conn.RoundTrip(must(http.NewRequestWithContext(b.T.Context(), method, "http://"+b.HTTPAddr()+path, nil)))
	return answer
}

func (n *node) held() int64 { return n.api.host.Meter().Held() }

// shopWithValues returns a realm whose store orders can have maps. A publish with a key sets their values, and kitchen gets their puts.
func shopWithValues() string {
	return strings.NewReplacer(
		"ftl.shared.template]", "ftl.shared.template, ftl.map.template]",
		"retention: {time: 1h}", "retention: {time: 1h}\n        maps: shared",
	).Replace(shop(1))
}

// withValues starts a server whose map values has so many keys k0, k1 and so on.
func withValues(t *testing.T, count int, value string) (*node, visitor) {
	n := start(t, 1, nil)[0]
	n.Apply(shopWithValues())
	v := n.visit(nil)
	for i := range count {
		v.With("Content-Type", bytesType).Do(fmt.Sprint("PUT ", values, "/keys/k", i), value)
	}
	return n, v
}

func TestStrangersWhoDoNotReadHoldLittle(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := single(t)
		b := n.balancer(1)
		for _, request := range []string{"GET /v1/openapi.json", "GET /livez", "GET /nowhere"} {
			before := n.held()
			b.open(request)
			eventually(t, request+" counts", func() bool { return n.held() > before })
		}
		for range 200 {
			b.open("GET /nowhere")
		}
		if time.Sleep(100 * time.Millisecond); b.conn.InFlight() > 128 {
			t.Errorf("a connection without a login has %d streams", b.conn.InFlight())
		}
		neighbour := b.open("GET " + orders + "/messages") // a user's
		for range 300 {
			b.open("GET /v1/openapi.json")
		}
		time.Sleep(2 * time.Second)
		if _, err := io.ReadAll(neighbour.Body); err != nil || n.held() > meter.StrangersLimit {
			t.Errorf("strangers hold %d bytes; their neighbour: %v", n.held(), err)
		}
		v.Do("POST "+orders+"/messages", bodies("soup"))
	})
}

func TestSlowWatchersAreCounted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withValues(t, 3, strings.Repeat("a", 10<<10))
		quick := openWatch(v, values+"/watch?prefix=x")
		quick.expect("reset", "ready")
		if time.Sleep(time.Second); n.held() != 0 {
			t.Errorf("an idle watch holds %d bytes", n.held())
		}
		b := n.balancer(1 << 10)
		for i := range int64(150) {
			if b.open("GET "+values+"/watch").StatusCode != http.StatusOK || i < 100 && n.held() < (i+1)*watchBytes {
				t.Fatalf("watch %d is refused, or all hold only %d bytes", i+1, n.held())
			}
		}
		for range 50 {
			b.open("GET " + values + "/watch")
		}
		if synctest.Wait(); n.held() > meter.MostBytes*3/4 || n.places(meter.Watches) == 201 {
			t.Errorf("%d watches hold %d bytes", n.places(meter.Watches), n.held())
		}
		v.Do("PUT "+values+"/keys/x", object{"body": 1})
		quick.expect("put x")
	})
}

func TestAWatchThatFallsBehindIsCounted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withValues(t, 1, "a")
		answer := n.balancer(1 << 10).open("GET " + values + "/watch")
		time.Sleep(time.Second)
		v.Do("PUT "+values+"/keys/x", object{"body": strings.Repeat("a", 2<<10)})
		eventually(t, "the watch counts", func() bool { return n.held() >= watchBytes })
		must(io.CopyN(io.Discard, answer.Body, 2<<10))
		eventually(t, "the watch has caught up", func() bool { return n.held() == 0 })
	})
}

// Together they would need more than the room has.
func TestALargeValueReachesManyWatchersInTurn(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withValues(t, 1, "a")
		var reading sync.WaitGroup
		b := n.balancer(1 << 20)
		for range 50 {
			answer := b.open("GET " + values + "/watch")
			reading.Go(func() {
				if _, err := io.CopyN(io.Discard, answer.Body, 1<<20); err != nil {
					t.Errorf("a watcher does not get the value: %v", err)
				}
			})
		}
		time.Sleep(time.Second)
		v.With("Content-Type", bytesType).Do("PUT "+values+"/keys/x", strings.Repeat("a", 1<<20))
		reading.Wait()
		eventually(t, "the idle watches hold nothing", func() bool { return n.held() == 0 })
	})
}

func TestWorkersAlwaysHaveRoom(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := single(t)
		v.Do("POST "+orders+"/messages", bodies("soup", "salad"))
		for _, k := range []meter.Kind{meter.Works, meter.Polls, meter.Watches} {
			n.api.host.Meter().SetPlaces(k, 0)
		}
		receipts := []string{take(v, 1)[0].Receipt}
		v.Do("POST "+kitchen+"/settle", object{"extend": receipts}).Has("failed", "0")
		v.Do("POST "+kitchen+"/receive", object{"ack": receipts}).Has("ack", `["OK"]`, "messages.0.body", `"salad"`)
		v.Do("POST "+kitchen+"/receive?wait=0s", nil).Has("messages", "[]")
		v.Ask("POST "+kitchen+"/receive", nil).Refused(503, "OVERLOADED", "that wait")
	})
}

func TestPollsAndWatchesGiveWayToAnotherStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withValues(t, 1, "a")
		v.Do("PUT "+seats+"/keys/a", object{"body": 1})
		v.Do("PUT "+orders+"/durables/bar?kind=shared", nil)
		n.api.host.Meter().SetPlaces(meter.Polls, 3)
		n.api.host.Meter().SetPlaces(meter.Watches, 3)
		var polls []<-chan apitest.Answer
		for range 3 {
			polls = append(polls, v.Later("POST "+orders+"/durables/bar/receive?wait=1m", nil))
			openWatch(v, values+"/watch").expect("reset", "put k0", "ready")
		}
		n.awaitWaiting(6)
		v.Ask("GET "+values+"/watch", nil).Refused(503, "OVERLOADED", "watches")
		openWatch(v, seats+"/watch").expect("reset", "put a", "ready")
		began, early := time.Now(), 0
		v.Ask("POST "+bills+"/requests?timeout=1s", object{"message": object{}})
		time.Sleep(time.Second)
		for _, poll := range polls {
			early += len(poll)
		}
		if early != 1 || time.Since(began) > 30*time.Second {
			t.Errorf("%d polls have ended early", early)
		}
		for _, poll := range polls {
			(<-poll).Has("messages", "[]")
		}
	})
}

func TestItemsAreCountedBeforeTheyAreDecoded(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		a := apitest.NewAuthority(t)
		n := start(t, 1, a.Secure)[0]
		n.Apply(shop(1)+grants(), client.WithTLS(a.Trusted(a.Issue("root"))))
		nobody, root := n.visit(a.Trusted(a.Issue("no-publish"))), n.visit(a.Trusted(a.Issue("root")))
		for route, request := range guardedRoutes {
			if route.needs == nil && strings.HasPrefix(request, "POST") {
				announce(nobody, request, 1).Refused(403, "PERMISSION_DENIED", "publish on any endpoint")
			}
		}
		invalid := `{"endpoint":"orders","messages":[{"ttl":"no"}` + strings.Repeat(",{}", 600) + "]}"
		root.Ask("POST /v1/transactions", `{"publish":[`+invalid+","+invalid+"]}").Refused(400, "INVALID_ARGUMENT", "more than 1000 messages")

		// A request keeps its items while it waits for a reply.
		asking := root.Later("POST "+orders+"/requests", `{"message":{"fields":{"a":[{}`+strings.Repeat(",{}", 20_000)+"]}}}")
		eventually(t, "the items count", func() bool { return n.held() > 20_000*128 })
		<-asking
	})
}

func TestSlowSendersDoNotBlockLargeRequests(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := single(t)
		send := func(bytes int) {
			c := must(n.Dial(t.Context(), n.HTTPAddr()))
			t.Cleanup(func() { _ = c.Close() }) // the server may have closed it
			must(fmt.Fprintf(c, "POST %s/messages HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", orders, maxBody, strings.Repeat(" ", bytes)))
		}
		for range 40 {
			send(1)
		}
		eventually(t, "the requests have begun", func() bool { return n.places(meter.Works) == 40 })
		if n.held() > meter.MostBytes/8 {
			t.Errorf("announcements hold %d bytes", n.held())
		}
		for range 17 {
			send(1<<20 + 1)
		}
		eventually(t, "the store's share is used up", func() bool { return n.held() > meter.MostBytes*2/3-maxBody })
		v.Do("POST "+orders+"/messages", bodies(strings.Repeat("a", 3<<20)))
	})
}

func TestAnswersGetRoomBeforeTheyAreBuilt(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withValues(t, 1, strings.Repeat("<a>", 1<<17))
		if text := v.Do("GET "+values+"/keys/k0", nil).Text; len(text) > 4<<17 {
			t.Errorf("the answer has %d bytes: %.200s", len(text), text)
		}
		v.With("Content-Type", bytesType).Do("PUT "+values+"/keys/k0", "\x1b\u009b\u2028")
		if text := v.Do("GET "+values+"/keys/k0", nil).Text; !strings.Contains(text, `\u001b\u009b\u2028`) {
			t.Errorf("control characters are not escaped: %q", text)
		}
		take(v, 2) // the values
		v.Do("POST "+orders+"/messages", bodies("small", "small", strings.Repeat("a", 1<<20)))

		// Other requests of the store hold its shares, and do not stall.
		line := n.api.host.Meter().Open(nil)
		defer line.Close()
		var others [4]meter.Request
		for i := range others {
			line.Begin(&others[i], 0, nil)
			if err := others[i].Enter(t.Context(), []meter.Kind{meter.Works, meter.Settles}[i%2], meter.Party{Store: "orders"}, nil); err != nil {
				t.Fatal(err)
			}
			others[i].Count(meter.MostBytes)
		}
		v.Ask("GET "+orders+"/maps/missing/keys", nil).Refused(503, "OVERLOADED", "large") // it has not even looked for the map
		if got := messagesOf(v.Do("POST "+kitchen+"/receive?max=10&lease=1h", nil)); len(got) < 2 || len(*got[len(got)-1].Body) > 10 {
			t.Errorf("a receive without room got %d messages", len(got))
		}
		large := v.Later("POST "+kitchen+"/receive?lease=1h", nil)
		time.Sleep(time.Second)
		for i := range others {
			others[i].Close()
		}
		if got := messagesOf(<-large); len(got) != 1 || len(*got[0].Body) != 1<<20 || got[0].FailedDeliveries != 0 {
			t.Errorf("a receive that has waited for room got %d messages", len(got))
		}
	})
}

// Google's balancer keeps a connection for 600 s.
func TestIdleConnectionsOutlastThoseOfBalancers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		b := start(t, 1, nil)[0].balancer(1 << 10)
		must(io.ReadAll(b.open("GET /livez").Body))
		if time.Sleep(610 * time.Second); b.open("GET /livez") == nil {
			t.Error("the server has closed the connection")
		}
	})
}

// More of them start than the store has windows for, and none is slow.
func TestManyWatchersStartTogether(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, _ := withValues(t, 4, strings.Repeat("a", 8<<10))
		b := n.balancer(8 << 10)
		must(io.ReadAll(b.open("GET " + orders + "/messages").Body))
		var reading sync.WaitGroup
		var failed atomic.Int32
		for range 200 {
			reading.Go(func() {
				lines := bufio.NewScanner(b.open("GET " + values + "/watch").Body)
				for lines.Scan() && lines.Text() != "event: ready" {
					if len(lines.Text()) > 8<<10 {
						time.Sleep(lagEvery)
					}
				}
				if lines.Text() != "event: ready" {
					failed.Add(1)
				}
			})
		}
		began := time.Now()
		if reading.Wait(); failed.Load() > 0 || time.Since(began) > 2*time.Second {
			t.Errorf("%d watchers have failed, and all took %v", failed.Load(), time.Since(began))
		}
	})
}

// storeShare is the memory that a store gets for publishes, reads and watches in an open realm.
const storeShare = meter.MostBytes * 2 / 3

// occupy takes memory of the store orders, until the test calls free.
func (n *node) occupy(bytes int64) (free func()) {
	line, others := n.api.host.Meter().Open(nil), new([2]meter.Request)
	for i := range others {
		line.Begin(&others[i], 0, nil)
		if err := others[i].Enter(n.T.Context(), meter.Works, meter.Party{Store: "orders"}, nil); err != nil {
			n.T.Fatal(err)
		}
		others[i].Count(bytes/2 + meter.FreeBytes)
	}
	return func() {
		others[0].Close()
		others[1].Close()
		line.Close()
	}
}

// elsewhere returns a server that has the map values, and one that relays to it.
func elsewhere(t *testing.T) (host, relay *node) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shopWithValues())
	nodes[1].visit(nil).Do("PUT "+values+"/keys/small", object{"body": 1})
	return nodes[0], nodes[1]
}

// putLarge sets the key large to a MiB.
func (n *node) putLarge(options ...client.PublisherOption) {
	p := must(n.Connect().Publisher(n.T.Context(), "orders", options...))
	must(p.Publish(n.T.Context(), &message.Message{Key: "large", Body: bytes.Repeat([]byte("a"), 1<<20)}))
}

var packings = [][]client.PublisherOption{nil, {client.WithCompression(message.CompressZstd)}}

func TestALargeValueIsFetchedOnlyWithRoom(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		host, relay := elsewhere(t)
		v := relay.visit(nil)
		for _, packing := range packings {
			host.putLarge(packing...)
			free, before := relay.occupy(storeShare), relay.Traffic()
			for _, query := range []string{"", "?stale=1m"} {
				v.Do("GET "+values+"/keys/small"+query, nil)
				v.Ask("GET "+values+"/keys/large"+query, nil).Refused(503, "OVERLOADED", "large")
			}
			if moved := relay.Traffic() - before; moved > 1<<20 {
				t.Errorf("the server has fetched %d bytes without room", moved)
			}
			if free(); len(v.Do("GET "+values+"/keys/large", nil).Text) < 1<<20 {
				t.Error("the value is missing")
			}
		}
	})
}

func TestAPageTakesRoomBeforeItIsFetched(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withValues(t, 1, "a")
		defer n.occupy(storeShare - 2*workBytes)()
		v.Ask("GET "+values+"/keys", nil).Refused(503, "OVERLOADED", "large")
	})
}

func TestAWatchTakesRoomBeforeItLoadsAValue(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, _ := withValues(t, 1, "a")
		answer := n.balancer(4 << 20).open("GET " + values + "/watch")
		time.Sleep(time.Second)
		n.fillRoom(meter.Delivers, 2*time.Second)
		before := n.Traffic()
		n.putLarge(client.WithCompression(message.CompressZstd))
		if time.Sleep(time.Second); n.Traffic()-before > 1<<19 {
			t.Error("the watch has sent the value without room")
		}
		must(io.CopyN(io.Discard, answer.Body, 1<<20))
	})
}

func TestBothServersOfARelayedWatchTakeRoom(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		host, relay := elsewhere(t)
		answer := relay.balancer(4 << 20).open("GET " + values + "/watch")
		for _, packing := range packings {
			for full, room := range map[*node]meter.Kind{host: meter.Relays, relay: meter.Delivers} {
				time.Sleep(time.Second)
				full.fillRoom(room, 2*time.Second)
				before, own := relay.Traffic(), int64(1<<20)
				if host.putLarge(packing...); packing != nil {
					own = 0
				}
				if time.Sleep(time.Second); relay.Traffic()-before-own > 1<<19 {
					t.Errorf("%d bytes have moved while %s had no room", relay.Traffic()-before-own, full.Config.Name)
				}
				must(io.CopyN(io.Discard, answer.Body, 1<<20))
				eventually(t, "the idle watch holds nothing", func() bool { return host.held()+relay.held() == 0 })
			}
		}
	})
}

// displace takes the place of the one request that waits at the store orders.
func (n *node) displace() {
	m := n.api.host.Meter()
	m.SetPlaces(meter.Polls, 2)
	line := m.Open(nil)
	n.T.Cleanup(line.Close)
	for _, store := range []string{"orders", "bills"} {
		r := new(meter.Request)
		line.Begin(r, 0, nil)
		if n.T.Cleanup(r.Close); r.Enter(n.T.Context(), meter.Polls, meter.Party{Store: store}, func(error) {}) != nil {
			n.T.Fatalf("store %s gets no place", store)
		}
	}
}

func TestAReceiveThatGivesWayStillAcknowledges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		_, relay := elsewhere(t)
		v := relay.visit(nil)
		v.Do("POST "+orders+"/messages", bodies("soup"))
		receipts := []string{take(v, 1)[0].Receipt}
		answer := v.Later("POST "+kitchen+"/receive", object{"ack": receipts})
		for relay.places(meter.Polls) == 0 { // the acknowledgement is then on its way to the other server
			time.Sleep(testnet.Latency / 4)
		}
		relay.displace()
		(<-answer).Has("ack", `["OK"]`, "messages", "[]")
	})
}

func TestARequestThatGivesWayMayHaveBeenDone(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := single(t)
		answer := v.Later("POST "+orders+"/requests?timeout=1m", object{"message": object{}})
		take(v, 1)
		n.displace()
		if a := (<-answer).Has("error.outcome", `"unknown"`); a.Status != http.StatusGatewayTimeout {
			t.Errorf("the status is %d", a.Status)
		}
	})
}

func TestNoBrowserStoresAnAnswer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, _ := withValues(t, 1, "a")
		b := n.balancer(1 << 10)
		for _, request := range []string{"GET /nowhere", "POST " + kitchen + "/receive", "GET " + values + "/watch", "HEAD " + values + "/watch"} {
			if h := b.open(request).Header; h.Get("Cache-Control") != "no-store" || h.Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s has the headers %v", request, h)
			}
		}
	})
}
