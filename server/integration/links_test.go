//go:build integration

package integration

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/internal/rpc/link"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// linkRealm has a link from cluster main to cluster far.
const linkRealm = `
realm: test
clusters:
  - name: main
    durability: async
    suspend_grace: 20ms
    services: [{name: main-1, server: s1}]
    stores:
      - {name: shop}
  - name: far
    durability: async
    suspend_grace: 20ms
    services: [{name: far-1, server: s1}]
    stores:
      - {name: hq, durables: [{name: all, type: standard}]}
endpoints:
  - {name: shop, store: shop, template: ftl.shared.template}
  - {name: hq, store: hq, default_durable: all}
links:
  - {name: up, from: shop, to: hq, matcher: '{"private": false}'}
`

// linked publishes numbered messages to store shop, and knows which of them store hq must have.
type linked struct {
	*node
	nodes  []*node
	client *client.Client
	next   int
	want   []string
}

func linkedOn(document string, nodes ...*node) *linked {
	n := nodes[0]
	n.apply(document)
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.ClientAddr())
	}
	l := &linked{node: n, nodes: nodes, client: must(n.connectTo(strings.Join(addresses, ","), client.WithRetry(client.RetryForever)))}
	n.t.Cleanup(func() {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = l.client.Close(ended) // it has nothing on the way
	})
	return l
}

func (l *linked) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// publish publishes a batch. The matcher of the link refuses every third message.
func (l *linked) publish(messages int) {
	l.t.Helper()
	batch := make([]*message.Message, messages)
	for i := range batch {
		l.next++
		if batch[i] = (&message.Message{Body: []byte(strconv.Itoa(l.next))}); l.next%3 == 0 {
			batch[i].SetInt("private", 1)
		} else {
			l.want = append(l.want, string(batch[i].Body))
		}
	}
	p := must(l.client.Publisher(l.ctx(), "shop"))
	must(p.PublishBatch(l.ctx(), batch))
	l.check(p.Close(l.ctx()))
}

// await returns the state of the pair to store hq, as soon as ok accepts it.
func (l *linked) await(what string, ok func(link.State) bool) (found link.State) {
	l.t.Helper()
	ctx := l.ctx()
	l.until(what, func() bool {
		for _, n := range l.nodes {
			for _, found = range n.Links.Pairs(ctx) {
				if found.To == "hq" && ok(found) {
					return true
				}
			}
		}
		return false
	})
	return found
}

// stored returns the bodies that store hq has.
func (l *linked) stored() (list []string) {
	l.t.Helper()
	for m, err := range l.client.Browse(l.ctx(), "hq") {
		l.check(err)
		list = append(list, string(m.Body()))
	}
	return list
}

// arrived waits until the backlog is empty. Store hq must then have each message once, and in order.
func (l *linked) arrived() link.State {
	l.t.Helper()
	l.until("the messages have arrived", func() bool { return len(l.stored()) >= len(l.want) })
	s := l.await("the backlog is empty", func(s link.State) bool { return s.Backlog == 0 && s.Connected && s.FailingSince.IsZero() })
	if got := l.stored(); !slices.Equal(got, l.want) {
		l.t.Fatalf("the destination has %v, want %v", got, l.want)
	}
	return s
}

func (l *linked) pause(paused bool) {
	l.t.Helper()
	must(l.Realm.Submit(l.ctx(), catalog.PauseLink{Name: "up", Paused: paused}.Encode(), true))
	l.await("the server knows whether the link is paused", func(s link.State) bool { return s.Paused == paused })
}

// suspended calls f while clusters are suspended.
func (l *linked) suspended(f func(), clusters ...string) {
	l.t.Helper()
	for _, c := range clusters {
		must(admin.New(l.client).SuspendCluster(l.ctx(), c))
	}
	f()
	for _, c := range clusters {
		l.until("cluster "+c+" is resumed", func() bool { return admin.New(l.client).ResumeCluster(l.ctx(), c) == nil })
	}
}

// backup saves a cluster, and returns the function that restores it.
func (l *linked) backup(cluster string) (restore func()) {
	l.t.Helper()
	var file bytes.Buffer
	must(admin.New(l.client).SaveCluster(l.ctx(), cluster, admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return &file, nil }}))
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file.Bytes())), nil }
	return func() {
		l.suspended(func() {
			must(admin.New(l.client).LoadCluster(l.ctx(), cluster, admin.LoadRequest{Replace: true, Open: open}))
		}, cluster)
	}
}

func (l *linked) awaitEvent(kind string) {
	l.t.Helper()
	l.until("the event "+kind, func() bool { return strings.Contains(l.log.String(), "event="+kind) })
}

// A link copies the messages that its matcher selects. While it is paused, its backlog is out of the reach of clients.
func TestLink(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLink)
}

func testLink(t *testing.T) {
	l := linkedOn(linkRealm, open(t, single(t)))
	l.publish(2)
	l.publish(7)
	if s := l.arrived(); s.Link != "up" || s.From != "shop" || s.Cluster != "main" || s.Server != "s1" || s.Forwarded != 6 || s.Position != 8 || s.SentBytes == 0 {
		t.Errorf("the state is %+v", s)
	}

	l.pause(true)
	l.publish(3)
	if s := l.await("the stream has ended", func(s link.State) bool { return !s.Connected }); s.Backlog != 2 || s.BacklogBytes == 0 || len(l.stored()) != 6 {
		t.Errorf("the state of the paused link is %+v, and the destination has %v", s, l.stored())
	}
	h, shop := l.Services.LeaderHere(l.Realm.View().Cluster("main").ID), l.Realm.View().Endpoints["shop"].StoreID
	var id, lineage uint64
	l.check(h.Group.Do(l.ctx(), func(cluster.Now) {
		outlet, _ := h.Core.Outlet(shop, "hq")
		id = outlet.ID()
		lineage = h.Core.DurableLineage(l.Finder.TargetOf(h.Known, h).Place(), shop, id)
	}))
	ctx, admin, name := l.ctx(), admin.New(l.client), statefile.OutletPrefix+"hq"
	for what, err := range map[string]error{
		"subscribe":   second(l.subscriber(&perdurepb.SubscribeOpen{Endpoint: "shop", Durable: name})),
		"take":        second(l.client.Take(ctx, "shop", name, client.TakeOptions{})),
		"show":        second(l.admin.ListDurables(ctx, &perdurepb.ListDurablesRequest{Store: "shop", Name: name})),
		"purge":       second(l.admin.Purge(ctx, &perdurepb.PurgeRequest{Store: "shop", Durable: name})),
		"pause":       second(l.admin.PauseDurable(ctx, &perdurepb.PauseDurableRequest{Store: "shop", Durable: name, Paused: true})),
		"delete":      second(l.admin.DeleteDurable(ctx, &perdurepb.DeleteDurableRequest{Store: "shop", Durable: name})),
		"unsubscribe": second(l.admin.Unsubscribe(ctx, &perdurepb.UnsubscribeRequest{Endpoint: "shop", DurableId: id})),
	} {
		if err == nil {
			t.Errorf("a client can %s the backlog's durable", what)
		}
	}
	acked := &perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{{Endpoint: "shop", DurableId: id, Lineage: lineage, Ranges: []uint64{10, 11}}}}
	if l.mustPublisher("shop").transact(1, 1, transactionOf(t, acked)).GetError() == nil {
		t.Error("a transaction can acknowledge the backlog")
	}
	for d := range admin.Durables(ctx, "shop", "") {
		t.Errorf("store shop lists the durable %q", d.Name)
	}
	l.pause(false)
	l.arrived()
}

// A destination that takes no messages only stalls its link, and operators see why. Meanwhile an idle link does nothing.
func TestLinkWaitsForItsDestination(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLinkWaitsForItsDestination)
}

func testLinkWaitsForItsDestination(t *testing.T) {
	document := replace(t, linkRealm, "name: hq, durables", "name: hq, message_limit: 8, durables")
	document = replace(t, document, "endpoints:", "  - {name: calm, services: [{name: calm-1, server: s1}], stores: [{name: a}, {name: b}]}\nendpoints:")
	l := linkedOn(document+"  - {name: idle, from: a, to: b}\n", open(t, single(t)))
	idleWork := func() (work [2]uint64) {
		for _, s := range l.Links.Pairs(l.ctx()) {
			if s.Link == "idle" && s.Connected {
				work = [2]uint64{s.SentBytes, l.Services.LeaderHere(l.Realm.View().Cluster("calm").ID).Group.Timings().Proposals.Load()}
			}
		}
		return work
	}
	l.until("the idle link is connected", func() bool { return idleWork()[0] > 0 })
	before := idleWork()
	fails := func(why string) {
		t.Helper()
		l.await("the error says "+why, func(s link.State) bool {
			return strings.Contains(s.Err, why) && !s.FailingSince.IsZero() && s.Backlog > 0 && s.OldestAge > 0
		})
	}

	rests := func(why string) {
		t.Helper()
		l.await("the pair rests although "+why, func(s link.State) bool { return strings.Contains(s.Err, why) && s.Idle && s.FailingSince.IsZero() })
	}

	l.setReadOnly("far", "hq", true)
	l.pause(true)
	l.await("the stream has ended", func(s link.State) bool { return !s.Connected })
	l.pause(false) // the destination refuses the next stream
	rests("read-only")
	l.publish(3)
	fails("read-only")
	l.setReadOnly("far", "hq", false)
	l.arrived()

	l.suspended(func() {
		l.publish(3)
		fails("suspended")
	}, "far")
	l.arrived()

	l.publish(30) // more than the destination ever has room for
	fails("refuses")
	s := must(l.client.Subscribe(l.ctx(), "hq"))
	for _, want := range l.want {
		d := must(s.Receive(l.ctx()))
		if l.check(d.Ack()); string(d.Body()) != want {
			t.Fatalf("received %s, want %s", d.Body(), want)
		}
	}
	l.await("the link works", func(s link.State) bool { return s.Backlog == 0 && s.FailingSince.IsZero() })
	if after := idleWork(); after != before {
		t.Errorf("the bytes and proposals of an idle link have grown from %v to %v", before, after)
	}
}

// A link continues after either end is restored from a backup, or moves.
func TestLinkFollowsItsStores(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLinkFollowsItsStores)
}

func testLinkFollowsItsStores(t *testing.T) {
	const hq, spare = "    stores:\n      - {name: hq, durables: [{name: all, type: standard}]}\n", "  - name: spare\n    suspend_grace: 20ms\n    services: [{name: spare-1, server: s1}]\n"
	document := replace(t, replace(t, linkRealm, hq, hq+spare), "{name: shop}", "{name: shop, retention: {messages: 1000}}")
	l := linkedOn(document, open(t, single(t)))
	l.publish(3)
	l.arrived()

	restore := l.backup("far")
	l.publish(3)
	l.arrived()
	restore()
	l.awaitEvent("link-rewound") // although no message is waiting
	l.arrived()

	restore = l.backup("main")
	l.publish(6)
	l.arrived()
	restore()
	l.publish(3)
	l.arrived()

	change := func(from, to string, clusters ...string) {
		t.Helper()
		l.pause(true)
		l.publish(3)
		l.suspended(func() {
			document = replace(t, document, from, to)
			// A move is refused until the clusters have adopted the revision before it.
			l.until("the move is applied", func() bool { return second(l.client.Admin().ApplyRealm(l.ctx(), []byte(document), "test.yaml")) == nil })
			must(l.Realm.Submit(l.ctx(), catalog.PauseLink{Name: "up"}.Encode(), true))
		}, clusters...)
		l.publish(3)
		l.arrived()
	}
	change("{name: shop, ", "{name: shop, durability: memory, ", "main")
	change(hq+spare, spare+hq, "far", "spare")
}

// Without retention at the source, an event names what a restored destination has lost.
func TestLinkReportsAGap(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLinkReportsAGap)
}

func testLinkReportsAGap(t *testing.T) {
	l := linkedOn(linkRealm, open(t, single(t)))
	l.publish(3)
	l.arrived()
	restore, kept := l.backup("far"), len(l.want)
	l.publish(3)
	l.arrived()
	restore()
	l.awaitEvent("link-lost")
	l.want = l.want[:kept]
	l.publish(3)
	l.arrived()
}

func TestLinkStallsAtAWaitingCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLinkStallsAtAWaitingCluster)
}

func testLinkStallsAtAWaitingCluster(t *testing.T) {
	r := openSites(t, 1, "sync")
	document := replace(t, r.document, "stores: [", "stores: [{name: hq, endpoint: true, durables: [{name: all, type: standard}]}, ")
	document = replace(t, document, "endpoints:\n", "  - {name: near, services: [{name: n, server: e1}], stores: [{name: shop, endpoint: true}]}\nendpoints:\n")
	l := linkedOn(document+"links: [{name: up, from: shop, to: hq}]\n", r.nodes["e1"])
	l.publish(1)
	l.arrived()
	r.cut(wan)
	l.publish(1)
	time.Sleep(link.StallAfter)
	l.awaitEvent("link-stalled")
	l.await("the error names the way out", func(s link.State) bool { return strings.Contains(s.Err, "site release") })
	r.cut(nil)
	l.arrived()
}

// The realm is formed again from a record that lacks a link. The source sets the backlog aside before it drops it.
func TestBacklogOfALostLinkIsSetAside(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testBacklogOfALostLinkIsSetAside)
}

func testBacklogOfALostLinkIsSetAside(t *testing.T) {
	document := replace(t, strings.ReplaceAll(linkRealm, "server: s1", "server: s2"), "name: hq, durables", "name: hq, byte_limit: 4KiB, durables")
	unlinked, _, _ := strings.Cut(document, "links:")
	core, s2 := coreAndAuxiliary(t)
	core.define(unlinked)
	s2.follows(core)
	core.stop()
	record := core.config
	record.Data = t.TempDir()
	if err := os.CopyFS(record.Data, os.DirFS(core.config.Data)); err != nil {
		t.Fatal(err)
	}
	core = open(t, core.config)
	core.until("the link is defined", func() bool {
		return second(core.admin.ApplyRealm(core.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document)})) == nil
	})
	s2.follows(core)
	s2.mustPublisher("shop").stored(1, 1, bodies(strings.Repeat("x", 8<<10))) // it never fits into the destination
	s2.stop()
	core.stop()

	core = open(t, record)
	core.until("it is ready", core.Ready)
	if err := core.Realm.FormAgain(core.ctx()); err != nil {
		t.Fatal(err)
	}
	core.until("the realm is formed again", func() bool { return core.Realm.View().Forced() })
	s2 = open(t, s2.config)
	s2.follows(core)
	if stores, messages := s2.keptAside(); !slices.Equal(stores, []string{"shop"}) || messages != 1 {
		t.Errorf("%d messages of %q are set aside, want 1 of shop", messages, stores)
	}
}

// A link follows the leaders of both ends. Only servers can open its stream.
func TestLinkBetweenServers(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLinkBetweenServers)
}

func testLinkBetweenServers(t *testing.T) {
	document := linkRealm
	for _, c := range []string{"main", "far"} {
		document = replace(t, document, "server: s1}]", fmt.Sprintf("server: s1}, {name: %s-2, server: s2}, {name: %s-3, server: s3}]", c, c))
	}
	l := linkedOn(document, three(t)...)
	for _, service := range []string{"far-1", "main-2", "far-2", "main-3", "far-3", "main-1"} {
		l.publish(5)
		cluster, _, _ := strings.Cut(service, "-")
		l.until(service+" leads", func() bool { return second(admin.New(l.client).LeadCluster(l.ctx(), cluster, service)) == nil })
		l.publish(5)
	}
	l.arrived()

	question := &peerpb.LinkCommands{Commands: [][]byte{store.AppendForward(nil, store.Forward{Store: l.Realm.View().Endpoints["hq"].StoreID, From: "shop"})}}
	ask := func(c grpc.ClientConnInterface) error {
		stream, err := c.NewStream(l.ctx(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/perdure.peer.v1.Links/Forward")
		if err != nil {
			return err
		}
		_ = stream.SendMsg(question) // RecvMsg has the reason
		return stream.RecvMsg(new(peerpb.LinkAnswers))
	}
	for _, to := range l.nodes {
		gateway := must(grpc.NewClient("passthrough:///gateway", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return to.Relay.Dial(access.Principal{}), nil })))
		for who, c := range map[string]grpc.ClientConnInterface{
			"a client": to.conn, "a relayed client": relayed{l.conn, to.ClientAddr()}, "a gateway": gateway, "a relayed gateway": relayed{gateway, l.ClientAddr()},
		} {
			if err := ask(c); status.Code(err) != codes.Unimplemented {
				t.Errorf("%s opens the stream at %s: %v", who, to.config.Name, err)
			}
		}
		l.check(gateway.Close())
	}

	l.nodes[2].stop()
	l.nodes = l.nodes[:2]
	l.publish(5)
	l.arrived()
}

// The commands on the way to one server have one limit, however many pairs have a backlog.
func TestLinksShareTheirWay(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLinksShareTheirWay)
}

func testLinksShareTheirWay(t *testing.T) {
	const pairs, batches, size, way = 200, 4, 60 << 10, 32 << 20
	var stores, names []string
	for i := range pairs {
		stores, names = append(stores, fmt.Sprintf("{name: to-%d}", i)), append(names, fmt.Sprintf("to-%d", i))
	}
	document := replace(t, linkRealm, "      - {name: hq,", "      - "+strings.Join(stores, "\n      - ")+"\n      - {name: hq,")
	n := start(t, strings.ReplaceAll(replace(t, document, "to: hq", "to: ["+strings.Join(names, ", ")+"]"), "async", "memory"))
	ctx := n.ctx()
	sum := func() (connected int, sent, backlog uint64) {
		for _, s := range n.Links.Pairs(ctx) {
			if sent, backlog = sent+s.SentBytes, backlog+s.Backlog; s.Connected {
				connected++
			}
		}
		return connected, sent, backlog
	}
	n.until("all pairs are connected", func() bool { connected, _, _ := sum(); return connected == pairs })

	// The destination answers nothing while a turn of its group is held.
	holding, release := context.WithCancel(ctx)
	defer release()
	held := make(chan struct{})
	n.Services.LeaderHere(n.Realm.View().Cluster("far").ID).Group.Go(func(cluster.Now) {
		close(held)
		<-holding.Done()
	})
	<-held
	_, before, _ := sum()
	p := n.mustPublisher("shop")
	for i := range uint64(batches) {
		p.stored(i+1, 1, bodies(strings.Repeat("x", size)))
	}
	n.until("the way is full", func() bool { _, sent, _ := sum(); return sent-before > way*9/10 })
	for i := range uint64(20) { // each wakes all pairs
		p.stored(batches+i+1, 1, bodies("x"))
	}
	if _, sent, _ := sum(); sent-before > way {
		t.Errorf("%d bytes are on the way, and the limit is %d", sent-before, way)
	}
	release()
	n.until("the backlogs are empty", func() bool { _, _, backlog := sum(); return backlog == 0 })
}
