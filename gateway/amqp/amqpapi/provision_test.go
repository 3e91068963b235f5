//go:build integration

package amqpapi

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
)

const rootPassword = "correct horse"

// onProvisioned is onServers with the section security. The tools log in as root.
func onProvisioned(t *testing.T, count int, test func(*testing.T, []tool)) {
	onServers(t, count, func(t *testing.T, tools []tool) {
		must(admin.New(tools[0].Connect()).AddUser(t.Context(), "root", rootPassword))
		tools[0].Apply(shop(count) + `security:
  roles: [{name: everywhere, allow: [{may: [subscribe], endpoints: ['*']}]}]
  users:
    # the operator
    - {name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, {may: [publish, subscribe, create-durables], endpoints: ['*']}]}
    - {name: imported, allow: [{may: [publish, subscribe], endpoints: [amqp, amqp.a/b]}, {may: [read-realm]}]}
    - {name: labelled, tags: monitoring}
    - {name: wide, roles: [everywhere]}
    - {name: binder, allow: [{may: [create-durables], endpoints: ['*']}]}
`)
		for i := range tools {
			tools[i].await("GET /whoami", 401)
			tools[i] = tools[i].loggedIn("root", rootPassword)
		}
		test(t, tools)
	})
}

func (n tool) realm() *admin.Realm {
	return must(admin.New(n.Connect(client.WithCredentials(client.Password("root", rootPassword)))).GetRealm(n.T.Context(), 0))
}

// changesNothing checks that a request leaves the definition alone.
func (n tool) changesNothing(request, body string, want int, texts ...string) {
	n.T.Helper()
	before := n.realm().Revision
	n.expect(request, body, want, texts...)
	if n.realm().Revision != before {
		n.T.Errorf("%s has made a revision", request)
	}
}

func (n tool) programOf(user, password, host string) *amqp091.Connection {
	dial := func(_, address string) (net.Conn, error) { return n.Dial(n.T.Context(), address) }
	login := []amqp091.Authentication{&amqp091.PlainAuth{Username: user, Password: password}}
	c := must(amqp091.DialConfig("amqp://"+n.AMQPAddr(), amqp091.Config{Dial: dial, SASL: login, Vhost: host}))
	n.T.Cleanup(func() { _ = c.Close() }) // the server may have closed it
	return c
}

const ownQueues = `{"configure":"^shop","write":"^shop","read":"^shop"}`

func TestEntriesReadBackAndRepeatsChangeNothing(t *testing.T) {
	onProvisioned(t, 1, func(t *testing.T, tools []tool) {
		n := tools[0]
		requests := [][2]string{
			{"PUT /vhosts/new", `{"description":"<b>","tags":"x, y","default_queue_type":"quorum"}`},
			{"PUT /users/shop", `{"password":"short","tags":"monitoring,own"}`}, {"PUT /permissions/new/shop", ownQueues},
		}
		for _, r := range requests {
			n.expect(r[0], r[1], 201)
		}
		program := n.programOf("shop", "short", "new")
		for _, r := range requests {
			n.changesNothing(r[0], r[1], 204)
		}
		pass(5 * time.Second)
		if program.IsClosed() {
			t.Error("the same password has ended a connection")
		}
		n.expect("GET /vhosts/new?columns=description,tags,default_queue_type", "", 200, `b`, `"tags":["x","y"],"default_queue_type":"quorum"`)
		n.shows("/users/shop", `{"name":"shop","tags":["monitoring","own"],"has_password":true,"limits":{}}`)
		n.shows("/users/shop/permissions", `[{"user":"shop","vhost":"new","configure":"^shop","write":"^shop","read":"^shop"}]`)
		n.shows("/permissions/%2F/imported", `{"user":"imported","vhost":"/","configure":"","write":".*","read":".*"}`)
		n.changesNothing("PUT /permissions/%2F/imported", `{"configure":"","write":".*","read":".*"}`, 204)

		n.expect("PUT /users/labelled", `{"password":"short","tags":"monitoring"}`, 204) // the definition has the tag without the grant
		n.loggedIn("labelled", "short").expect("GET /nodes", "", 200)
		shop := n.loggedIn("shop", "short")
		shop.expect("GET /nodes", "", 200)
		shop.expect("PUT /queues/new/shop.orders", "{}", 201)
		shop.expect("PUT /queues/new/other", "{}", 401, "configure pattern")
		shop.expect("PUT /users/shop", `{"tags":"administrator"}`, 401)
		shop.changesNothing("PUT /vhosts/new", "{}", 204)
		n.expect("PUT /users/shop", `{"password":"short","tags":["management"]}`, 204)
		shop.expect("GET /nodes", "", 401)
		shop.shows("/queues?columns=name", `[{"name":"shop.orders"}]`)

		n.expect("DELETE /permissions/%2F/imported", "", 204)
		n.shows("/users/imported/permissions?columns=vhost", `[{"vhost":"a/b"}]`)
		n.expect("DELETE /vhosts/new", "", 204)
		n.expect("PUT /vhosts/new", "", 201)
		n.shows("/users/shop/permissions", "[]")
		n.expect("DELETE /users/shop", "", 204)
		shop.expect("GET /whoami", "", 401)
		for _, path := range []string{"/users/shop", "/permissions/%2F/imported", "/vhosts/gone"} {
			n.changesNothing("DELETE "+path, "", 404)
		}
		if text := string(n.realm().Document); !strings.Contains(text, "# the operator") {
			t.Errorf("the definition has lost its comment:\n%s", text)
		}
		for _, action := range []string{"user.set", "user.delete", "permission.set", "permission.delete", "vhost.set", "vhost.delete"} {
			apitest.Eventually(t, "the audit log has "+action, func() bool { return n.Audited("root", action, "done") })
		}
	})
}

func TestRefusedEntriesChangeNothing(t *testing.T) {
	onProvisioned(t, 1, func(_ *testing.T, tools []tool) {
		n := tools[0]
		n.changesNothing("DELETE /users/root", "", 409)
		n.changesNothing("PUT /users/root", `{"tags":"administrator"}`, 409, "your own password")
		n.changesNothing("PUT /users/root", `{"tags":"monitoring","password":"other"}`, 409, "write-realm")
		n.changesNothing("PUT /users/guest", `{"tags":"","password":"guest"}`, 400)
		n.changesNothing("PUT /users/a:b", `{"tags":""}`, 400)
		n.changesNothing("PUT /users/x", `{"tags":"","password_hash":"!"}`, 400)
		n.changesNothing("PUT /permissions/%2F/missing", ownQueues, 400, "no user")
		n.changesNothing("PUT /permissions/%2F/wide", ownQueues, 409, "everywhere")
		n.changesNothing("DELETE /permissions/%2F/wide", "", 409, "everywhere")
		for _, pattern := range []string{"(", "(aaaaaaaaaa){1000}", strings.Repeat("a", 9000)} {
			n.changesNothing("PUT /permissions/%2F/imported", `{"configure":"","write":"","read":"`+pattern+`"}`, 400, "read pattern")
		}
		n.changesNothing("PUT /permissions/%2F/binder", `{"configure":".*","write":"","read":""}`, 409, "create-durables")
		n.changesNothing("PUT /vhosts/%2A", "", 400, "pattern")
		n.changesNothing("PUT /vhosts/new", `{"default_queue_type":"stream"}`, 400)
	})
}

func TestNoPasswordIsSetWithoutTLS(t *testing.T) {
	onConfigured(t, 1, withPlainLogins, func(t *testing.T, tools []tool) {
		n := tools[0].loggedIn("root", rootPassword)
		for _, request := range []string{"PUT /users/shop", "PUT /vhosts/new", "DELETE /vhosts/%2F"} { // the realm has no security yet
			n.expect(request, `{"tags":""}`, 405, "no section security")
		}
		must(admin.New(n.Connect()).AddUser(t.Context(), "root", rootPassword))
		n.Apply(shop(1) + "security: {users: [{name: root, allow: [{may: [write-realm]}]}]}\n")
		n.from(listedCaller).expect("PUT /users/shop", `{"tags":"","password":"secret"}`, 400, "TLS")
		n.shows("/users?columns=name", `[{"name":"root"}]`)
	})
}

func TestChangesAtTheSameTimeAllCount(t *testing.T) {
	onProvisioned(t, 3, func(t *testing.T, tools []tool) {
		const users = 12
		var all sync.WaitGroup
		for i := range users {
			all.Go(func() {
				first, _ := tools[i%3].ask(fmt.Sprint("PUT /users/u", i), `{"tags":""}`)
				second, text := tools[(i+1)%3].ask(fmt.Sprint("PUT /permissions/%2F/u", i), ownQueues)
				if first != 201 || second != 201 {
					t.Errorf("user %d gets %d and %d %s", i, first, second, text)
				}
			})
		}
		all.Wait()
		if n := strings.Count(tools[2].expect("GET /permissions", "", 200), `"read":"^shop"`); n != users {
			t.Errorf("%d users have their permission", n)
		}
	})
}

func TestAVirtualHostWithMessagesStays(t *testing.T) {
	onProvisioned(t, 1, func(t *testing.T, tools []tool) {
		n := tools[0]
		stays := func() {
			t.Helper()
			n.changesNothing("DELETE /vhosts/%2F", "", 409, "still has 1 messages")
		}
		n.fill("q", "held")
		ch := must(n.programOf("root", rootPassword, "/").Channel())
		held, _, _ := ch.Get("q", false)
		stays()
		must(0, held.Ack(false))
		must(ch.QueueDeclarePassive("q", true, false, false, false, nil))

		n.expect("PUT /queues/%2F/source", `{"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"none","x-dead-letter-strategy":"at-least-once"}}`, 201)
		n.fill("source", "letter")
		n.expect("POST /queues/%2F/source/get", `{"count":1,"ackmode":"reject_requeue_false"}`, 200)
		pass(5 * time.Second)
		stays()
		n.expect("PUT /exchanges/%2F/none", `{"type":"fanout"}`, 201)
		n.expect("POST /bindings/%2F/e/none/q/q", "{}", 201)
		pass(time.Minute)
		n.expect("DELETE /queues/%2F/q/contents", "", 204)

		n.expect("PUT /exchanges/%2F/later", `{"type":"x-delayed-message","arguments":{"x-delayed-type":"fanout"}}`, 201)
		n.expect("POST /bindings/%2F/e/later/q/q", "{}", 201)
		n.expect("POST /exchanges/%2F/later/publish", `{"routing_key":"","payload":"","properties":{"headers":{"x-delay":30000}}}`, 200)
		stays()
		pass(time.Minute)
		n.expect("DELETE /queues/%2F/q", "", 204)
		n.expect("DELETE /vhosts/%2F", "", 204)
	})
}

// Each round begins its publish a little later in the deletion.
// A server that does not lead the realm hears of a change only after the leader has answered.
func TestEachServerShowsItsOwnDeletionAtOnce(t *testing.T) {
	onProvisioned(t, 3, func(_ *testing.T, all []tool) {
		for range 10 {
			for _, n := range all {
				n.expect("PUT /vhosts/new", "", 201)
				n.expect("DELETE /vhosts/new", "", 204)
				n.expect("GET /vhosts/new", "", 404)
			}
		}
	})
}

func TestADeletionLosesNoMessageThatIsConfirmedMeanwhile(t *testing.T) {
	onProvisioned(t, 1, func(t *testing.T, tools []tool) {
		n, outcomes := tools[0], map[int]int{}
		for round := range 40 {
			host := fmt.Sprint("v", round)
			n.expect("PUT /vhosts/"+host, "", 201)
			n.expect("PUT /queues/"+host+"/q", "{}", 201)
			ch := must(n.programOf("root", rootPassword, host).Channel())
			must(0, ch.Confirm(false))
			confirmed := make(chan bool)
			go func() {
				pass(time.Duration(round*round) * 40 * time.Microsecond)
				answer, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp091.Publishing{})
				confirmed <- err == nil && answer.Wait()
			}()
			status, text := n.ask("DELETE /vhosts/"+host, "")
			outcomes[status]++
			if stored := <-confirmed; stored && status != 409 || status != 409 && status != 204 {
				t.Fatalf("round %d: the deletion gets %d %s; the publish is confirmed: %v", round, status, text, stored)
			}
		}
		_, hosts, found := strings.Cut(string(n.realm().Document), "vhosts:")
		if outcomes[204] == 0 || outcomes[409] == 0 || !found || strings.Contains(hosts, "byte_limit") {
			t.Errorf("the outcomes are %v, and the definition is\n%s", outcomes, n.realm().Document)
		}
	})
}

func TestAClusterWithoutALeaderDelaysNoChangeOfAUser(t *testing.T) {
	onProvisioned(t, 3, func(t *testing.T, tools []tool) {
		n, root := tools[0], client.WithCredentials(client.Password("root", rootPassword))
		n.Apply(strings.Replace(string(n.realm().Document), "clusters: [{name: main", "clusters: [{name: lone, services: [{name: l, server: s3}]}, {name: main", 1), root)
		tools[2].Kill()
		pass(time.Minute)
		began := time.Now() // of the bubble
		n.expect("PUT /users/shop", `{"tags":"","password":"secret"}`, 201)
		if time.Since(began) > requestTime/2 {
			t.Error("the request has waited for the cluster")
		}
	})
}
