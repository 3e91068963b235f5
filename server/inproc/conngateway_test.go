//go:build integration

package inproc_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/inproc"
)

func must[T any](v T, err error) T { return apitest.Must(v, err) }

// echo is a gateway that returns what it reads. It leaves its connections to the server.
type echo struct{}

func (echo) Serve(c net.Conn) { _, _ = io.Copy(c, c) }
func (echo) Stop()            {}

type node struct {
	*apitest.Node
	host *inproc.Host
}

func start(t *testing.T, count int, change func(*server.Config)) (nodes []*node) {
	for _, p := range apitest.InMemory(t, count) {
		p.Config.ListenAMQP = p.Reserve()
		change(&p.Config)
		nodes = append(nodes, &node{Node: p})
	}
	for _, n := range nodes {
		n.Open(server.Network{AMQP: func(h *inproc.Host) inproc.ConnGateway {
			n.host = h
			return echo{}
		}})
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}

// as returns a client within the process.
func (n *node) as(who access.Principal) *client.Client {
	c := must(client.Connect(n.T.Context(), n.host.Address(), client.WithProxy(client.ProxyAlways), client.WithoutLeanTransport(),
		client.WithDialer(func(context.Context, string) (net.Conn, error) { return n.host.Dial(who), nil })))
	n.T.Cleanup(func() { _ = c.Close(n.T.Context()) }) // the test has ended
	return c
}

// root waits until the server knows its first virtual host.
func (n *node) root() inproc.VirtualHost {
	for {
		list, changed := n.host.VirtualHosts()
		if len(list) > 0 {
			return list[0]
		}
		<-changed
	}
}

const (
	clusters = `realm: r
clusters:
  - {name: main, durability: async, services: [{name: a, server: s1}], stores: [{name: orders, endpoint: true}]}
  - {name: other, durability: async, services: [{name: a, server: s1}]}
`
	hosts = "amqp: {vhosts: [{name: /, cluster: main}, {name: second, cluster: main}]}\n"
)

func TestKeeperReachesOnlyItsStoresThroughEveryServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes, ctx := start(t, 3, func(*server.Config) {}), t.Context()
		issuers, sign := apitest.NewIssuer(t)
		nodes[0].Apply(clusters+hosts+`security:
  users:
    - {name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: [main]}]}
    - {name: 'amqp:/', allow: [{may: [publish, subscribe, browse, create-durables], stores: ['*']}, {may: [coordinate], clusters: ['*']}]}
`+issuers, client.WithCredentials(client.Token(sign("root", time.Hour))))
		for _, n := range nodes {
			v := n.root()
			keeper := n.as(n.host.Keeper(v))
			admin := admin.New(keeper)
			must(admin.EnsureDurable(ctx, v.Messages, "q", client.Shared(), client.WithRulesText(`{"discard":"refuse","message_limit":5}`)))
			must(keeper.Tx().Publish(v.Messages, &message.Message{}).Commit(ctx))
			if d := must(admin.Durable(ctx, v.Messages, "q")); d.Pending != 1 || d.Prefetch != 65536 || must(admin.PurgeDurable(ctx, v.Messages, "q", 0)) != 1 {
				t.Errorf("at %s, the queue is %+v", n.host.Name(), d)
			}
			must(must(keeper.Map(ctx, v.Topology, "topology")).Put(ctx, "k", nil))
			if err := errors.Join(admin.DeleteDurable(ctx, v.Messages, "q"), must(keeper.Group(ctx, v.Topology, v.Topology)).Leave(ctx)); err != nil {
				t.Error(err)
			}
			denied(t, "the keeper", map[string]error{
				"publish elsewhere": errorOf(keeper.Publisher(ctx, "orders")), "another virtual host": errorOf(keeper.Subscribe(ctx, "amqp-letters.second")),
				"describe elsewhere": errorOf(admin.Store(ctx, "orders")), "delete elsewhere": admin.DeleteDurable(ctx, "amqp.second", "q"),
				"list stores": errorOf(admin.Stores(ctx)), "read the realm": errorOf(admin.GetRealm(ctx, 0)), "suspend": errorOf(admin.SuspendCluster(ctx, "main")),
				"another group": errorOf(keeper.Group(ctx, v.Topology, "workers")),
			})
		}
		user := nodes[1].Connect(client.WithCredentials(client.Token(sign("amqp:/", time.Hour)))) // the name of the keeper gives no rights
		must(user.Publisher(ctx, "amqp"))
		denied(t, "a user with all names", map[string]error{
			"write the topology": errorOf(user.Publisher(ctx, "amqp-topology")), "read it": errorOf(user.Subscribe(ctx, "amqp-topology")),
			"write it in a transaction": errorOf(user.Tx().Publish("amqp", &message.Message{}).Publish("amqp-topology", &message.Message{Key: "k"}).Commit(ctx)),
			"take letters":              errorOf(user.Subscribe(ctx, "amqp-letters")), "join the doors": errorOf(user.Group(ctx, "orders", "amqp-topology")),
		})
		root := nodes[1].Connect(client.WithCredentials(client.Token(sign("root", time.Hour))))
		if e := must(must(root.Map(ctx, "amqp-topology", "topology")).Get(ctx, "k")); e.Revision == 0 {
			t.Errorf("an administrator reads %+v", e)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }

func denied(t *testing.T, who string, tries map[string]error) {
	t.Helper()
	for what, err := range tries {
		if !errors.Is(err, client.ErrPermissionDenied) {
			t.Errorf("%s, %s: %v", who, what, err)
		}
	}
}

func TestLifeOfAVirtualHost(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, ctx := start(t, 1, func(*server.Config) {})[0], t.Context()
		n.Apply(clusters + hosts)
		v, admin := n.root(), admin.New(n.Connect())
		keeper := n.as(n.host.Keeper(v))
		queue := must(keeper.Subscribe(ctx, v.Messages, client.Durable("q"), client.Shared(), client.WithRulesText(`{"dead_letter":"amqp-letters"}`)))
		must(keeper.Tx().Publish(v.Messages, &message.Message{}).Commit(ctx))
		letters := must(keeper.Subscribe(ctx, v.Letters))
		if err := errors.Join(must(queue.Receive(ctx)).Reject(""), must(letters.Receive(ctx)).AckSync(ctx), queue.Close(ctx), letters.Close(ctx)); err != nil {
			t.Fatal(err)
		}
		apitest.Eventually(t, "the delivered letter is deleted", func() bool { return must(admin.Store(ctx, v.Letters)).Messages == 0 })
		must(must(keeper.Map(ctx, v.Topology, "topology")).Put(ctx, "k", []byte("kept")))
		time.Sleep(time.Minute)
		if e := must(health.Examine(ctx, n.Connect())); !e.Healthy || len(e.Notices)+len(e.Attention) > 0 {
			t.Errorf("an idle virtual host: %+v", e)
		}

		must(keeper.Tx().Publish(v.Messages, &message.Message{}).Commit(ctx))
		must(admin.SuspendCluster(ctx, "main"))
		must(admin.SuspendCluster(ctx, "other"))
		n.Apply(clusters + strings.Replace(hosts, "main", "other", 1))
		apitest.Eventually(t, "both clusters are resumed", func() bool {
			return errors.Join(admin.ResumeCluster(ctx, "other"), admin.ResumeCluster(ctx, "main")) == nil
		})
		d, e := must(admin.Durable(ctx, v.Messages, "q")), must(must(keeper.Map(ctx, v.Topology, "topology")).Get(ctx, "k"))
		if d.Cluster != "other" || d.Pending != 1 || d.Rules.DeadLetter != v.Letters || string(e.Value) != "kept" {
			t.Errorf("after the move, the queue is %+v, and the entry %+v", d, e)
		}

		if _, err := admin.ApplyRealm(ctx, []byte(clusters), ""); !errors.Is(err, client.ErrWouldDelete) {
			t.Errorf("the removal does not ask: %v", err)
		}
		n.Apply(clusters)
		if list, _ := n.host.VirtualHosts(); len(list) > 0 {
			t.Errorf("the server still has %v", list)
		}
	})
}

func TestDoorHasTheTLSOfItsServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		authority := apitest.NewAuthority(t)
		n := start(t, 1, authority.Secure)[0]
		dial := func(first string) net.Conn {
			c := must(n.Dial(t.Context(), n.AMQPAddr()))
			t.Cleanup(func() { _ = c.Close() }) // the server has closed it
			must(io.WriteString(c, first))
			return c
		}
		config := authority.Trusted()
		config.ServerName = "127.0.0.1"
		secured := tls.Client(dial(""), config)
		must(io.WriteString(secured, "x"))
		for _, first := range []string{"", "\x16", "AMQP\x00\x00\x09\x01"} { // a silent client, an unfinished handshake, and none
			if got, _ := io.ReadAll(dial(first)); len(got) > 0 {
				t.Errorf("after %q, the gateway has answered %q", first, got)
			}
		}
		must(io.WriteString(secured, "y"))
		must(io.ReadFull(secured, make([]byte, 2))) // it has outlived the time for a handshake
		n.Kill()
		if _, err := secured.Read(make([]byte, 1)); err == nil {
			t.Error("the connection outlives its server")
		}
	})
}
