//go:build integration

package amqp

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

const (
	cookPassword = "correct horse battery"
	cookGrant    = "{may: [publish, subscribe, create-durables], endpoints: [amqp]}"
	orderGrant   = "{may: [publish, subscribe], endpoints: [orders]}"
	grants       = `security:
  roles: [{name: waiters, allow: [` + orderGrant + `]}]
  users:
    - {name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: [main]}]}
    - {name: cook, allow: [` + cookGrant + `]}
    - {name: publish, allow: [{may: [publish], endpoints: [amqp]}]}
    - {name: subscribe, allow: [{may: [subscribe], endpoints: [amqp]}]}
    - {name: create-durables, allow: [{may: [create-durables], endpoints: [amqp]}]}
    - {name: everywhere, allow: [{may: [publish, subscribe, create-durables], endpoints: ['*']}]}
    - {name: neighbour, allow: [{may: [publish, subscribe, create-durables], endpoints: [amqp.second, orders]}]}
`
)

// guarded is a server whose realm has the users of grants, and a second virtual host. Only cook has a password.
type guarded struct {
	*node
	definition string
	key        ed25519.PrivateKey
	options    []client.Option // of root's clients
}

// onGuarded runs a test in parallel and in a bubble.
func onGuarded(t *testing.T, test func(*testing.T, *guarded)) {
	t.Helper()
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) { test(t, secure(start(t, 1, nil)[0])) })
}

func secure(n *node, options ...client.Option) *guarded {
	g := &guarded{node: n, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	keys, public := filepath.Join(n.T.TempDir(), "keys"), base64.RawURLEncoding.EncodeToString(g.key.Public().(ed25519.PublicKey))
	if err := os.WriteFile(keys, []byte(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","x":"`+public+`"}]}`), 0o600); err != nil {
		n.T.Fatal(err)
	}
	g.definition = shop(1, "}, {name: second, cluster: main") + grants +
		fmt.Sprintf("  issuers: [{url: 'https://login.example', audience: perdure, roles_claim: groups, keys: %q}]\n", keys)
	must(admin.New(n.Connect(options...)).AddUser(n.T.Context(), "cook", cookPassword))
	g.options = append(options, client.WithCredentials(client.Token(g.token("root", time.Hour))))
	n.Apply(g.definition, g.options...)
	eventually(n.T, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
	return g
}

func (g *guarded) token(user string, valid time.Duration, roles ...string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := map[string]any{"iss": "https://login.example", "aud": "perdure", "sub": user, "exp": time.Now().Add(valid).Unix(), "groups": append(roles, "all")}
	text := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(must(json.Marshal(claims)))
	return text + "." + encode(ed25519.Sign(g.key, []byte(text)))
}

func plainLogin(user, password string) hello { return hello{secret: "\x00" + user + "\x00" + password} }

// as returns the login of a user with a token.
func (g *guarded) as(user string, roles ...string) hello {
	return plainLogin("", g.token(user, time.Hour, roles...))
}

func (g *guarded) audited(texts ...string) {
	g.T.Helper()
	eventually(g.T, fmt.Sprintf("the audit log has %q", texts), func() bool { return g.Audited(texts...) })
}

// refusedLogin checks the answer to a login, and that the socket ends.
func (c *testConn) refusedLogin(h hello, code wire.Code, says string) {
	c.t.Helper()
	if r := c.login(h); r.ID != wire.ConnectionClose || r.Code != code || !strings.Contains(r.Text, says) {
		c.t.Errorf("the login %.40q has got %v, want %d and %q; the socket has the error %v", h.secret, r, code, says, c.err)
	}
	c.on(0).send(method{ID: wire.ConnectionCloseOK})
	if c.listen(apitest.Patience); c.err == nil {
		c.t.Error("the socket is still open")
	}
}

// signs checks that the property user_id must be a name.
func (ch testChannel) signs(name string) {
	ch.t.Helper()
	ch.confirms().publishWith(method{}, wire.Properties{Present: wire.HasUserID, UserID: name}, "")
	equal(ch.t, "the confirmation", ch.outcomes(1, 1), "+")
	ch.publishWith(method{}, wire.Properties{Present: wire.HasUserID, UserID: "root"}, "")
	ch.closedWith(wire.PreconditionFailed, "authenticated user was '"+name+"'")
}

func TestLoginMechanisms(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		table := func(password string) hello {
			return hello{mechanism: "AMQPLAIN", secret: string(args("LOGIN", "cook", "PASSWORD", password))}
		}
		token := g.token("cook", time.Hour)
		for _, h := range []hello{plainLogin("cook", cookPassword), table(cookPassword), table(token), plainLogin("root", token)} {
			g.channel(h).signs("cook")
		}
		for _, h := range []hello{
			{}, plainLogin("cook", "wrong"), table("wrong"), plainLogin("", ""), {mechanism: "EXTERNAL", secret: "cook"}, {secret: "cook"},
			{mechanism: "AMQPLAIN", secret: "\x05LOGINS\xff\xff\xff\xff"}, {mechanism: "ANONYMOUS"},
			plainLogin("cook", token[:len(token)-4]+"AAAA"), plainLogin("cook", g.token("cook", -time.Hour)),
		} {
			g.dial().refusedLogin(h, wire.AccessRefused, "")
		}
		g.audited("Login", "cook", "refused")
		if g.Audited(cookPassword) || g.Audited(token[len(token)-40:len(token)-4]) {
			t.Error("the audit log has a secret")
		}

		afar := func() *testConn {
			return speak(t, must(g.Network().Host("test").From(netip.MustParseAddr("192.0.2.9")).Dial(t.Context(), g.AMQPAddr())))
		}
		afar().refusedLogin(plainLogin("cook", cookPassword), wire.AccessRefused, "TLS")
		afar().refusedLogin(g.as("cook"), wire.AccessRefused, "TLS")

		for guess := 0; !g.Audited("Login", "THROTTLED"); guess++ {
			if g.dial().refusedLogin(plainLogin("cook", fmt.Sprint(guess)), wire.AccessRefused, ""); guess == 30 {
				t.Fatal("nothing throttles wrong passwords")
			}
		}
	})
}

func TestLoginWithTLS(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		authority := apitest.NewAuthority(t)
		n := start(t, 1, func(c *server.Config) { authority.Secure(c) })[0]
		g := secure(n, client.WithTLS(authority.Trusted(authority.Issue("root"))))
		var version uint16
		var ciphers []uint16
		dial := func(own ...certs.Pair) *testConn {
			config := authority.Trusted(own...)
			config.ServerName, config.MinVersion, config.MaxVersion, config.CipherSuites = "127.0.0.1", version, version, ciphers
			return speak(t, tls.Client(must(g.Network().Host("test").From(netip.MustParseAddr("192.0.2.9")).Dial(t.Context(), g.AMQPAddr())), config))
		}
		for _, version = range []uint16{tls.VersionTLS13, tls.VersionTLS12} { // the client for Java offers only the second one
			external, byCertificate, byPassword := hello{mechanism: "EXTERNAL", secret: "root"}, dial(authority.Issue("cook")), dial()
			equal(t, "with a certificate", byCertificate.login(external).ID, wire.ConnectionOpenOK)
			byCertificate.channel().signs("cook")
			equal(t, "with a password", byPassword.login(plainLogin("cook", cookPassword)).ID, wire.ConnectionOpenOK)
			dial().refusedLogin(external, wire.AccessRefused, "")
			dial(authority.Issue("neighbour")).refusedLogin(external, wire.NotAllowed, "no permission")
			if r := dial(apitest.NewAuthority(t).Issue("cook")).login(external); r.ID == wire.ConnectionOpenOK {
				t.Error("a foreign certificate has logged in")
			}
		}
		ciphers = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
		equal(t, "with a weak cipher", dial().login(plainLogin("cook", cookPassword)).ID, 0)
		version, ciphers = tls.VersionTLS11, nil
		equal(t, "with TLS 1.1", dial().login(plainLogin("cook", cookPassword)).ID, 0)
		equal(t, "without TLS", g.dial().login(plainLogin("cook", cookPassword)).ID, 0)
	})
}

// The client for Java takes the URL amqp://host/ for the virtual host without a name.
func TestEmptyNameOfVirtualHost(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		c := n.dial()
		c.write([]byte(wire.Protocol))
		zero := c.on(0)
		zero.expect(wire.ConnectionStart)
		zero.send(method{ID: wire.ConnectionStartOK, Mechanism: "PLAIN", Secret: "\x00guest\x00guest"})
		zero.expect(wire.ConnectionTune)
		zero.send(method{ID: wire.ConnectionTuneOK})
		zero.send(method{ID: wire.ConnectionOpen})
		c.closedWith(wire.NotAllowed, "end the URL with /%2F, or without a slash")
	})
}

func TestLoginNeedsAPermissionOnTheVirtualHost(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		for _, user := range []string{"neighbour", "root", "unknown"} {
			g.dial().refusedLogin(g.as(user, "waiters"), wire.NotAllowed, "vhost / not found, or user")
			g.audited("connection.open", user, "refused")
		}
		h := g.as("neighbour")
		h.vhost = "third"
		g.dial().refusedLogin(h, wire.NotAllowed, "vhost third not found, or user")

		cook := g.channel(g.as("cook"))
		durable := "perdure:amqp/"
		cook.queue("work")
		cook.publish("", "work", "secret")
		for d, err := range g.Connect(g.options...).Admin().Durables(t.Context(), "amqp", "work") {
			durable += must(d, err).Name
		}
		h.vhost = "second"
		ch := g.channel(h)
		ch.refused(method{ID: wire.BasicGet, Queue: "work"}, wire.NotFound, "")
		ch.refused(method{ID: wire.BasicGet, Queue: durable}, wire.AccessRefused, "")
		ch.publish("perdure:amqp", "work", "forged")
		ch.closedWith(wire.AccessRefused, "")
		cook.has("work", "secret")
	})
}

// TestEachMethodNeedsItsPermission fails for a method of a channel that its table lacks.
func TestEachMethodNeedsItsPermission(t *testing.T) {
	const create, subscribe, none = "create-durables", "subscribe", ""
	needs := []struct {
		may string
		method
	}{
		{create, method{ID: wire.ExchangeDeclare, Exchange: "new", Type: "topic"}}, {none, method{ID: wire.ExchangeDeclare, Exchange: "new", Passive: true}},
		{create, method{ID: wire.ExchangeBind, Exchange: "amq.topic", Destination: "new"}},
		{create, method{ID: wire.ExchangeUnbind, Exchange: "amq.topic", Destination: "new"}}, {create, method{ID: wire.ExchangeDelete, Exchange: "new"}},
		{create, method{ID: wire.QueueDeclare, Queue: "work"}}, {none, method{ID: wire.QueueDeclare, Queue: "work", Passive: true}},
		{create, method{ID: wire.QueueBind, Queue: "work", Exchange: "amq.topic"}}, {create, method{ID: wire.QueueUnbind, Queue: "work", Exchange: "amq.topic"}},
		{subscribe, method{ID: wire.QueuePurge, Queue: "work"}}, {subscribe, method{ID: wire.BasicGet, Queue: "work"}},
		{subscribe, method{ID: wire.BasicConsume, Queue: "work"}}, {subscribe, method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true}},
		{create, method{ID: wire.QueueDelete, Queue: "work"}},
	}
	ownChannel := []wire.ID{ // these reach only what the channel has got with the others
		wire.BasicQos, wire.BasicCancel, wire.BasicRecover, wire.BasicRecoverAsync, wire.ConfirmSelect, wire.TxSelect, wire.TxCommit, wire.TxRollback,
		wire.ChannelFlow, wire.AccessRequest,
	}
	for _, n := range needs {
		ownChannel = append(ownChannel, n.ID)
	}
	for id := range methods {
		if !slices.Contains(ownChannel, id) {
			t.Errorf("add %v to this test", id)
		}
	}
	onGuarded(t, func(t *testing.T, g *guarded) {
		users := map[string]testChannel{}
		for _, user := range []string{"publish", subscribe, create} {
			users[user] = g.channel(g.as(user))
		}
		for _, n := range needs {
			time.Sleep(8 * time.Second) // the audit log takes 20 refusals a minute
			for user, ch := range users {
				if n.may == none || n.may == user {
					ch.call(n.method)
				} else {
					ch.refused(n.method, wire.AccessRefused, n.may)
				}
			}
			if n.may != none {
				g.audited(n.ID.String(), `"publish"`, "refused")
			}
			if n.may == create || n.ID == wire.QueuePurge {
				g.audited(n.ID.String(), n.may, "done")
			}
		}

		cook := g.channel(g.as("cook"))
		cook.queue("work")
		users["publish"].publish("", "work", "allowed")
		equal(t, "messages", users["publish"].count("work"), 1)
		for _, ch := range []testChannel{users[subscribe], users[create]} {
			for _, body := range []string{"small", strings.Repeat("large", 2<<20)} { // the refusal does not tell the limit
				ch.publish("", "work", body)
				ch.closedWith(wire.AccessRefused, "publish")
			}
			ch.call(method{ID: wire.TxSelect})
			ch.publish("", "work", "in a transaction")
			ch.closedWith(wire.AccessRefused, "publish")
		}
		cook.refused(method{ID: wire.QueueDelete, Queue: "work", IfEmpty: true}, wire.PreconditionFailed, "")
		g.audited("queue.delete", "amqp/work", "failed", "PRECONDITION_FAILED")
		cook.has("work", "allowed")

		dying := method{ID: wire.QueueDeclare, Queue: "dying", Args: args("x-dead-letter-exchange", "")}
		users[create].refused(dying, wire.AccessRefused, "publish")
		cook.call(dying)
	})
}

// The records are those that docs/internals/access.md lists. root administers the cluster, and lacks create-durables.
func TestAuditOfOperatorCommands(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		login := g.as("neighbour")
		login.vhost = "second"
		ch := g.channel(login)
		ch.queue("work")
		ch.publish("", "work", "purged")
		equal(t, "messages", ch.count("work"), 1)
		root := g.Connect(g.options...)
		stored := must(operator{root, t}.try(amqpview.Query{Kind: amqpview.Queues, VHost: "second"})).Queues[0].StoredAs
		must(admin.New(root).PurgeDurable(t.Context(), "amqp.second", stored, 0))
		g.audited(`"user":"root"`, `"action":"Purge"`, stored)
		equal(t, "the deletion", DeleteQueue(t.Context(), root, "second", stored), nil)
		g.audited(`"user":"amqp:second"`, `"action":"DeleteDurable"`, stored)
		err := Import(t.Context(), root, rootHost, []Definition{importedQueue("new", nil)}, func() {})
		equal(t, "the import of an administrator", err, nil)
		g.audited(`"user":"root"`, `"action":"EnsureDurable"`, "durable new#", `"outcome":"done"`)
		closeNow(root)
		for _, topology := range []string{"amqp-topology.second", "amqp-topology"} {
			g.audited(`"user":"root"`, `"action":"Publish","object":"endpoint `+topology+`","outcome":"done"`)
		}
	})
}

func TestNativeNamesNeedTheirOwnPermissions(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		refused := func(ch testChannel, endpoint, durable string) {
			t.Helper()
			exchange, queue := "perdure:"+endpoint, "perdure:"+endpoint+"/"+durable
			ch.refused(method{ID: wire.ExchangeDeclare, Exchange: exchange, Passive: true}, wire.AccessRefused, "")
			for _, id := range []wire.ID{wire.QueueDeclare, wire.BasicGet, wire.BasicConsume, wire.QueuePurge, wire.QueueDelete} {
				ch.refused(method{ID: id, Queue: queue}, wire.AccessRefused, "")
			}
			ch.publish(exchange, "k", "forged")
			ch.closedWith(wire.AccessRefused, "")
		}
		cook, everywhere := g.channel(g.as("cook")), g.channel(g.as("everywhere"))
		refused(cook, "orders", "kitchen")
		g.audited("basic.publish", "perdure:orders", "refused")
		g.audited("exchange.declare", "perdure:orders", "refused")
		refused(cook, "missing", "kitchen") // the user learns no names
		refused(everywhere, "amqp-topology", "topology")
		refused(everywhere, "amqp-letters", "letters")

		// The gateway's own identity carries nothing out of the virtual host.
		cook.refused(method{ID: wire.QueueDeclare, Queue: "q", Args: args("x-dead-letter-exchange", "perdure:orders")}, wire.PreconditionFailed, "")
		cook.refused(method{ID: wire.ExchangeDeclare, Exchange: "x", Type: "direct", Args: args("alternate-exchange", "perdure:orders")},
			wire.PreconditionFailed, "")
		cook.refused(method{ID: wire.ExchangeBind, Exchange: "amq.fanout", Destination: "perdure:orders"}, wire.AccessRefused, "")

		waiter := g.channel(g.as("subscribe", "waiters"))
		waiter.publish("perdure:orders", "", "soup")
		waiter.has("perdure:orders/kitchen", "soup")
	})
}

func TestDirectRepliesReachOnlyTheirChannel(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		asker, other := g.channel(g.as("cook")), g.channel(g.as("everywhere"))
		other.queue("questions")
		asker.call(method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true})
		asker.publishWith(method{Key: "questions"}, wire.Properties{Present: wire.HasReplyTo, ReplyTo: replyTo}, "why")
		asker.count("questions")
		address := other.get("questions").props.ReplyTo
		for _, id := range []wire.ID{wire.BasicConsume, wire.BasicGet, wire.QueuePurge, wire.QueueDelete} {
			other.refused(method{ID: id, Queue: address}, wire.ResourceLocked, "")
		}
		reader := g.channel(g.as("subscribe"))
		reader.publish("", address, "forged")
		reader.closedWith(wire.AccessRefused, "publish")
		other.publish("", address, "because")
		asker.receive("because")
	})
}

func TestConnectionEndsWithItsRights(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		expiring, byPassword := g.connect(plainLogin("", g.token("cook", time.Minute))), g.connect(plainLogin("cook", cookPassword))
		expiring.on(0).quiet()
		time.Sleep(time.Minute + 30*time.Second)
		expiring.closedWith(wire.ConnectionForced, "expired")
		g.audited("connection.close", "cook", "UNAUTHENTICATED")
		if err := admin.New(g.Connect(g.options...)).ChangePassword(t.Context(), "cook", cookPassword+" staple"); err != nil {
			t.Fatal(err)
		}
		byPassword.closedWith(wire.ConnectionForced, "password")

		consumer, idle, native := g.channel(g.as("cook")), g.channel(g.as("cook")), g.channel(g.as("publish", "waiters"))
		consumer.queue("work")
		consumer.consume("work")
		native.consume("perdure:orders/kitchen")
		g.Apply(strings.NewReplacer(cookGrant, "{may: [publish], endpoints: [amqp]}", orderGrant, "{may: [read-realm]}").Replace(g.definition), g.options...)
		consumer.testConn.closedWith(wire.ConnectionForced, "subscribe")
		native.testConn.closedWith(wire.ConnectionForced, "subscribe")
		idle.refused(method{ID: wire.QueueDelete, Queue: "work"}, wire.AccessRefused, "create-durables")
		g.Apply(strings.Replace(g.definition, cookGrant, orderGrant, 1), g.options...)
		idle.testConn.closedWith(wire.ConnectionForced, "permission")
	})
}

func TestSecurityEndsAnonymousConnections(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		ch := n.channel()
		ch.signs("guest")
		secure(n)
		ch.testConn.closedWith(wire.ConnectionForced, "")
	})
}

func TestUpdateSecret(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		update := func(secret string) method { return method{ID: wire.ConnectionUpdateSecret, Secret: secret} }
		ch := g.channel(plainLogin("", g.token("cook", time.Minute)))
		ch.queue("work")
		ch.consume("work")
		ch.publish("", "work", "held")
		held := ch.receive("held")
		ch.on(0).call(update(g.token("cook", time.Hour)))
		time.Sleep(3 * time.Minute)
		ch.ack(held.Tag)
		ch.publish("", "work", "later")
		ch.ack(ch.receive("later").Tag)

		// The consumers follow the roles of the new token.
		ch.on(0).call(update(g.token("cook", time.Hour, "waiters")))
		ch.consume("perdure:orders/kitchen")
		ch.publish("perdure:orders", "", "soup")
		ch.receive("soup")
		ch.publish("", "work", "still")
		ch.receive("still")
		ch.on(0).call(update(g.token("cook", time.Hour)))
		ch.testConn.closedWith(wire.ConnectionForced, "subscribe")

		for _, secret := range []string{g.token("everywhere", time.Hour), g.token("cook", -time.Hour), "wrong", ""} {
			g.connect(g.as("cook")).on(0).refused(update(secret), wire.NotAllowed, "the new secret was refused")
		}
		g.audited("connection.update-secret", "everywhere")
	})
}

func TestLimitsOfALogin(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		startOK := wire.AppendMethod(nil, 0, &method{ID: wire.ConnectionStartOK, Mechanism: "PLAIN", Secret: "\x00a\x00b"})
		for _, sent := range []string{"", "AMQP", wire.Protocol + string(startOK[:20]), wire.Protocol + string(startOK)} {
			c := n.dial()
			c.write([]byte(sent))
			if c.listen(apitest.Patience); c.err == nil {
				t.Errorf("after %q, the socket stays open", sent)
			}
		}
		for sent, code := range map[string]wire.Code{
			"\x01\x00\x00\x00\x00\x40\x01":                                          wire.FrameError, // only the head of a large frame
			strings.Repeat(string(wire.AppendHeartbeat(nil)), loginHeartbeats):      wire.UnexpectedFrame,
			string(wire.AppendMethod(nil, 1, &method{ID: wire.ChannelOpen})):        wire.UnexpectedFrame,
			string(wire.AppendMethod(nil, 0, &method{ID: wire.ConnectionOpen})):     wire.CommandInvalid,
			string(wire.AppendMethod(startOK, 0, &method{ID: wire.ConnectionOpen})): wire.CommandInvalid,
		} {
			c := n.dial()
			c.write([]byte(wire.Protocol + sent))
			c.closedWith(code, "")
		}
		for _, h := range []hello{{channelMax: maxChannels + 1}, {frameMax: maxFrame + 1}, {frameMax: wire.MinFrame - 1}} {
			n.dial().refusedLogin(h, wire.NotAllowed, "negotiated")
		}
		eventually(t, "strangers hold nothing", func() bool { return n.gateway.server.Meter().Held() == 0 })
	})
}

func TestRefusedLoginOfAClientWithoutCapabilities(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		h := plainLogin("nobody", "a wrong password")
		h.properties = args("product", "old")
		if r := g.dial().login(h); r.ID != 0 {
			t.Fatalf("got %v, want a closed socket", r)
		}
	})
}

// The connection's own client opens a second pipe when it has thousands of calls. The first one must not keep the old roles.
func TestUpdateSecretReachesEveryPipe(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		ch := g.channel(plainLogin("", g.token("cook", time.Hour, "waiters")))
		ch.consume("perdure:orders/kitchen")
		second := g.gateway.connections()[0].dial()
		defer second.Close()
		ch.on(0).call(method{ID: wire.ConnectionUpdateSecret, Secret: g.token("cook", time.Hour)})
		ch.testConn.closedWith(wire.ConnectionForced, "subscribe")
	})
}
