//go:build integration

package amqp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testtier"
)

// operator asks as the command line does.
type operator struct {
	*client.Client
	t *testing.T
}

func (o operator) try(q amqpview.Query) (*amqpview.List, error) {
	if q.Limit == 0 {
		q.Limit = amqpview.MaxRows
	}
	return amqpview.Ask(o.t.Context(), admin.New(o.Client), q)
}

// sees checks a list. Each row is a text, and the total and the warnings follow if the rows do not say all.
func (o operator) sees(q amqpview.Query, want ...string) {
	o.t.Helper()
	if got := o.rows(q); !slices.Equal(got, want) {
		o.t.Errorf("%+v:\ngot  %q\nwant %q", q, got, want)
	}
}

func (o operator) rows(q amqpview.Query) (rows []string) {
	o.t.Helper()
	l, err := o.try(q)
	if err != nil {
		return []string{err.Error()}
	}
	add := func(format string, args ...any) { rows = append(rows, fmt.Sprintf(format, args...)) }
	for _, q := range l.Queues {
		if q.Ready == nil {
			add("%s ? c%d", q.Name, q.Consumers)
		} else {
			add("%s %d+%d c%d", q.Name, *q.Ready, *q.Unacked, q.Consumers)
		}
	}
	for _, x := range l.Exchanges {
		add("%s %s %v", x.Name, x.Type, x.Arguments)
	}
	for _, b := range l.Bindings {
		add("%s %s %s %s", b.Source, b.DestinationType, b.Destination, b.RoutingKey)
	}
	for _, c := range l.Connections {
		add("%s %s ch%d c%d u%d", c.Server, c.Client, c.Channels, c.Consumers, c.Unacked)
	}
	for _, c := range l.Channels {
		add("%s/%d %s p%d c%d u%d", c.Client, c.Channel, c.Mode, c.Prefetch, c.Consumers, c.Unacked)
	}
	for _, k := range l.Consumers {
		add("%s %s %s active=%v p%d u%d", k.Client, k.Queue, k.Tag, k.Active, k.Prefetch, k.Unacked)
	}
	if l.Total != l.Len() {
		add("of %d", l.Total)
	}
	return append(rows, l.Warnings...)
}

func calledBy(name string) hello {
	return hello{properties: args("connection_name", name, "capabilities", args("consumer_cancel_notify", true))}
}

// scraped returns the values of the series of AMQP, summed over servers. The keys lack the prefix and the label server.
func scraped(t *testing.T, nodes ...*node) map[string]float64 {
	t.Helper()
	sums := map[string]float64{}
	for _, n := range nodes {
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, address) }
		web := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		r := must(web.Get("http://" + n.OpsAddr() + "/metrics"))
		text := string(must(io.ReadAll(r.Body)))
		_ = r.Body.Close() // it was read
		own := `server="` + n.Config.Name + `"`
		for line := range strings.Lines(strings.NewReplacer(own+",", "", ","+own, "", "{"+own+"}", "").Replace(text)) {
			if series, ok := strings.CutPrefix(line, "perdure_amqp_"); ok {
				at := strings.LastIndexByte(series, ' ')
				var value float64
				must(fmt.Sscan(series[at:], &value))
				sums[series[:at]] += value
			}
		}
	}
	return sums
}

func hasSeries(t *testing.T, got, want map[string]float64) {
	t.Helper()
	for series, value := range want {
		if v, ok := got[series]; !ok || v != value {
			t.Errorf("%s is %v (reported: %v), want %v", series, v, ok, value)
		}
	}
}

// openShop leaves a known state: orders has 3 ready and 2 held messages, and solo has two consumers of which one waits.
func openShop(nodes []*node) (worker testChannel) {
	web := nodes[0].channel(calledBy("web")).confirms()
	web.exchange("shop", "topic", "alternate-exchange", "nowhere")
	web.queue("orders", "x-max-length", 100)
	web.queue("_solo", "x-single-active-consumer", true)
	web.bind("orders", "shop", "order.#")
	web.call(method{ID: wire.ExchangeBind, Exchange: "amq.topic", Destination: "shop", Key: "#"})
	web.publish("shop", "order.new", "1", "2", "3", "4", "5", "6")
	web.publish("shop", "other", "lost")
	web.publishWith(method{Exchange: "shop", Key: "other", Mandatory: true}, wire.Properties{}, "returned")
	web.outcomes(1, 8)
	web.call(method{ID: wire.BasicConsume, Queue: "_solo", Consumer: "first"})

	worker = nodes[1].channel(calledBy("worker"))
	worker.qos(2, false)
	worker.call(method{ID: wire.BasicConsume, Queue: "orders", Consumer: "cook"})
	worker.receive("1", "2")
	worker.ack(1)
	worker.receive("3")
	worker.channel().call(method{ID: wire.BasicConsume, Queue: "_solo", Consumer: "second"})
	broken := worker.channel()
	broken.send(method{ID: wire.QueueDeclare, Queue: "missing", Passive: true})
	broken.expect(wire.ChannelClose)
	nodes[1].dial() // it never logs in
	time.Sleep(time.Second)
	synctest.Wait()
	return worker
}

func TestListsAndMetricsAgreeWithWhatClientsDid(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		openShop(nodes)
		o := operator{nodes[2].Connect(), t}
		o.sees(amqpview.Query{Kind: amqpview.Queues}, "_solo 0+0 c2", "orders 3+2 c1")
		o.sees(amqpview.Query{Kind: amqpview.Queues, Sort: "-ready", Limit: 1}, "orders 3+2 c1", "of 2")
		o.sees(amqpview.Query{Kind: amqpview.Exchanges, Search: "SHO"}, "shop topic map[alternate-exchange:nowhere]")
		o.sees(amqpview.Query{Kind: amqpview.Bindings}, "amq.topic exchange shop #", "shop queue orders order.#")
		o.sees(amqpview.Query{Kind: amqpview.Bindings, Queue: "shop"})
		o.sees(amqpview.Query{Kind: amqpview.Connections}, "s1 web ch1 c1 u0", "s2 worker ch2 c2 u2")
		o.sees(amqpview.Query{Kind: amqpview.Consumers},
			"web _solo first active=true p0 u0", "worker orders cook active=true p2 u2", "worker _solo second active=false p0 u0")
		o.sees(amqpview.Query{Kind: amqpview.Consumers, Queue: "orders"}, "worker orders cook active=true p2 u2")
		channels := []string{"web/1 confirm p0 c1 u0", "worker/1  p2 c1 u2", "worker/2  p0 c1 u0"}
		o.sees(amqpview.Query{Kind: amqpview.Channels}, channels...)
		for offset := range channels {
			for limit := 1; limit <= 2; limit++ {
				page := slices.Clone(channels[offset:min(offset+limit, 3)])
				o.sees(amqpview.Query{Kind: amqpview.Channels, Offset: offset, Limit: limit}, append(page, "of 3")...)
			}
		}
		solo := must(o.try(amqpview.Query{Kind: amqpview.Queues, Queue: "_solo"})).Queues[0]
		o.sees(amqpview.Query{Kind: amqpview.Queues, Search: solo.StoredAs}, "_solo 0+0 c2")
		for _, q := range []amqpview.Query{{Kind: amqpview.Queues, VHost: "other"}, {Kind: amqpview.Channels, VHost: "other"}, {Kind: "policies"}} {
			if l, err := o.try(q); err == nil {
				t.Errorf("%+v gives %+v", q, l)
			}
		}

		hasSeries(t, scraped(t, nodes...), map[string]float64{
			`connections{vhost="/"}`: 2, `channels{vhost="/"}`: 3, `consumers{vhost="/"}`: 3, `blocked_connections{vhost="/"}`: 0,
			`queues{vhost="/"}`: 3 * 2, `exchanges{vhost="/"}`: 3 * 7, `bindings{vhost="/"}`: 3 * 2, "accepted_connections_total": 3,
			"published_messages_total": 8, "unroutable_messages_total": 2, "refused_messages_total": 0, "delivered_messages_total": 3,
			`errors_total{closed="channel"}`: 1, "returned_messages_total": 1, `queue_consumers{queue="_solo",vhost="/"}`: 2,
			`queue_ready_messages{queue="orders",vhost="/"}`: 3, `queue_unacked_messages{queue="orders",vhost="/"}`: 2,
		})
	})
}

func TestListsSayWhatTheyCannotSee(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		openShop(nodes)
		o := operator{nodes[1].Connect(), t}
		nodes[0].Kill()
		time.Sleep(20 * time.Second)
		o.sees(amqpview.Query{Kind: amqpview.Queues}, "_solo 0+0 c1", "orders 3+2 c1")
		o.sees(amqpview.Query{Kind: amqpview.Connections}, "s2 worker ch2 c2 u2", "server s1 does not answer, so its connections are missing")

		lone := "clusters:\n  - {name: lone, services: [{name: lone-1, server: s1}]}\n"
		nodes[1].Apply(strings.Replace(shop(3, "}, {name: cold, cluster: lone"), "clusters:\n", lone, 1))
		time.Sleep(time.Second)
		if rows := o.rows(amqpview.Query{Kind: amqpview.Queues, VHost: "cold"}); len(rows) != 1 || !strings.Contains(rows[0], "no server has read") {
			t.Errorf("a virtual host that no server has read: %q", rows)
		}
		if queues, ok := scraped(t, nodes[1])[`queues{vhost="cold"}`]; ok {
			t.Errorf("a server that has never read the topology reports %v queues", queues)
		}

		nodes[2].Kill()
		time.Sleep(20 * time.Second)
		rows := o.rows(amqpview.Query{Kind: amqpview.Queues})
		if len(rows) != 4 || rows[1] != "orders ? c1" || !strings.Contains(rows[2], "may be outdated") || !strings.Contains(rows[3], "counts of messages") {
			t.Errorf("without a leader: %q", rows)
		}
		series := scraped(t, nodes[1])
		hasSeries(t, series, map[string]float64{`queues{vhost="/"}`: 2, `connections{vhost="/"}`: 0}) // the server has sent its client away
		if ready, ok := series[`queue_ready_messages{queue="orders",vhost="/"}`]; ok {
			t.Errorf("without a leader, the server reports %v ready messages", ready)
		}
	})
}

// A page ends early if its rows are large, and the next one continues there. Few queues of many take another way to their counts.
func TestPagesHaveEachRowOnce(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const queues = 45
		ch, o := n.channel(), operator{n.Connect(), t}
		large := strings.Repeat("\x01", 60_000) // JSON needs six bytes for each
		for i := range queues {
			ch.queue(fmt.Sprintf("q%02d", i), "x-note", large)
		}
		ch.publish("", "q07", "a", "b")
		ch.count("q07")
		o.sees(amqpview.Query{Kind: amqpview.Queues, Offset: 7, Limit: 2}, "q07 2+0 c0", "q08 0+0 c0", "of 45")
		q, pages := amqpview.Query{Kind: amqpview.Queues}, 0
		for ; q.Offset < queues; pages++ {
			for _, row := range must(o.try(q)).Queues {
				equal(t, "the next queue", row.Name, fmt.Sprintf("q%02d", q.Offset))
				q.Offset++
			}
		}
		equal(t, "pages", pages, 2)
	})
}

func TestOperatorDeletesQueue(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		worker, o := openShop(nodes), operator{nodes[2].Connect(), t}
		old := must(o.try(amqpview.Query{Kind: amqpview.Queues, Queue: "orders"})).Queues[0].StoredAs
		equal(t, "the deletion", DeleteQueue(t.Context(), o.Client, "/", old), nil)
		equal(t, "the cancelled consumer", worker.expect(wire.BasicCancel).Consumer, "cook")
		o.sees(amqpview.Query{Kind: amqpview.Bindings}, "amq.topic exchange shop #")
		worker.queue("orders")
		equal(t, "its repeat", DeleteQueue(t.Context(), o.Client, "/", old), nil)
		o.sees(amqpview.Query{Kind: amqpview.Queues, Queue: "orders"}, "orders 0+0 c0")
		eventually(t, "the durable is gone", func() bool {
			_, err := o.Admin().Durable(t.Context(), "amqp", old)
			return errors.Is(err, client.ErrNoSuchDurable)
		})
	})
}

// The connections are at all servers, so the leader serves the streams of one, and the others are relayed.
func TestOperatorDisconnectsConnection(t *testing.T) {
	testtier.Long(t)
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ctx, admin, other := t.Context(), admin.New(nodes[0].Connect()), nodes[0].channel()
		other.queue("work")
		for _, n := range nodes {
			for _, by := range []string{"name", "id"} {
				for _, keepOut := range []time.Duration{0, time.Hour} {
					name := fmt.Sprint(n.Config.Name, by, keepOut)
					login := hello{properties: args("connection_name", name)}
					ch := n.channel(login)
					ch.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
					ch.call(method{ID: wire.BasicConsume, Queue: "work", Exclusive: true})
					other.publish("", "work", "held")
					ch.receive("held")
					whom := name
					if list := must(admin.Clients(ctx)); by == "id" {
						whom = list[slices.IndexFunc(list, func(c client.ClientInfo) bool { return c.Name == name })].ID
					}
					equal(t, "has ended something", must(admin.DisconnectClient(ctx, whom, keepOut)) > 0, true)
					ch.testConn.closedWith(wire.ConnectionForced, "an operator has disconnected")
					equal(t, "further deliveries", len(ch.replies[ch.number]), 0)

					time.Sleep(2 * time.Second) // its inner client has a second to close
					other.refused(method{ID: wire.QueueDeclare, Queue: "own", Passive: true}, wire.NotFound, "")
					other.has("work", "held*")
					if by == "name" && keepOut > 0 {
						n.dial().refusedLogin(login, wire.ConnectionForced, "until")
						must(admin.DisconnectClient(ctx, name, 0))
					}
					idle := n.connect(login)
					equal(t, "connections without a stream", must(admin.DisconnectClient(ctx, name, 0)), 1)
					idle.closedWith(wire.ConnectionForced, "an operator has disconnected")
				}
			}
		}
	})
}
