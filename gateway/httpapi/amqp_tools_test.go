//go:build integration

package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

func TestAMQPTools(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		_, v := withQueues(t)
		testRetryOfALetter(v)
		testRefusedPublishes(v)
		v.Do("GET /amqp/definitions", nil).Has("queues.#", "3", "queues.0.arguments.id", "7", "bindings.#", "2", "policies.0.pattern", `"^(work)$"`)
		v.Do("DELETE /amqp/queues?stored_as="+url.QueryEscape(v.Do("GET /amqp/queues?queue=work", nil).TextAt("queues.0.stored_as")), nil)
		v.Ask("GET /amqp/messages?queue=work", nil).Refused(http.StatusNotFound, "NOT_FOUND", "has no queue")
	})
}

func TestAMQPToolsNeedTheirPermissions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, anonymous := withQueues(t)
		small := url.QueryEscape(anonymous.Do("GET /amqp/queues?queue=small", nil).TextAt("queues.0.stored_as"))
		policy := "POST /amqp/policies?pattern=none&definition=" + url.QueryEscape(`{"expires":1}`)
		anonymous.Do(policy+"&policy=old", nil)
		issuer, sign := apitest.NewIssuer(t)
		n.Apply(shop(1)+`amqp: {vhosts: [{name: /, cluster: main}]}
security:
  users:
    - {name: editor, allow: [{may: [write-realm]}]}
    - {name: program, allow: [{may: [publish, subscribe, browse, create-durables], endpoints: [amqp]}]}
    - {name: reader, allow: [{may: [read-realm]}, {may: [browse], endpoints: [amqp]}]}
    - {name: tester, allow: [{may: [read-realm]}, {may: [publish], endpoints: [amqp]}]}
    - {name: operator, allow: [{may: [administer], clusters: [main]}, {may: [browse], endpoints: [amqp]}]}
`+issuer, client.WithCredentials(client.Token(sign("editor", time.Hour))))
		eventually(t, "the server knows the users", func() bool { return anonymous.Do("GET /session", nil).At("secured") == "true" })
		reader := anonymous.With("Authorization", "Bearer "+sign("reader", time.Hour))
		reader.Ask("POST /amqp/policies", object{"policy": "p", "pattern": "(", "definition": object{"expires": 1}}).
			Refused(http.StatusForbidden, "PERMISSION_DENIED", "administer")
		for request, users := range map[string]string{
			"GET /amqp/messages?queue=parked": "reader operator", "POST /amqp/move?queue=parked": "operator", "GET /amqp/definitions": "operator",
			"POST /amqp/publish?routing_key=work": "tester", "POST /amqp/publish?dry_run=true": "editor reader tester operator",
			"DELETE /amqp/queues?stored_as=" + small: "operator", "GET /amqp/policies": "operator", policy + "&policy=new": "operator",
			"DELETE /amqp/policies?policy=old": "operator", "POST /amqp/queue-type?queue_type=quorum": "operator",
		} {
			anonymous.Ask(request, nil).Refused(http.StatusUnauthorized, "UNAUTHENTICATED", "who it is")
			for user := range strings.FieldsSeq("editor program reader tester operator") {
				v := anonymous.With("Authorization", "Bearer "+sign(user, time.Hour))
				if strings.Contains(users, user) {
					v.Do(request, nil)
				} else {
					v.Ask(request, nil).Refused(http.StatusForbidden, "PERMISSION_DENIED", user)
				}
			}
		}
	})
}

func withQueues(t *testing.T) (*node, visitor) {
	n := &node{Node: apitest.InMemory(t, 1)[0]}
	n.Config.ListenAMQP = n.Reserve()
	n.Open(server.Network{AMQP: amqp.Open, API: func(g *server.Gateway) http.Handler {
		return New(g, Options{Logger: n.Logger(), Version: server.Version})
	}})
	n.AwaitReady()
	n.Apply(shop(1) + "amqp: {vhosts: [{name: /, cluster: main}]}\n")
	if err := amqp.Import(t.Context(), n.Connect(), realm.VirtualHost{Name: "/"}, []amqp.Definition{
		{Kind: "queue", Name: "parked", Arguments: object{"id": int64(7)}},
		{Kind: "queue", Name: "small", Arguments: object{"x-max-length": int64(1), "x-overflow": "reject-publish"}},
		{Kind: "queue", Name: "work", Policy: object{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"}},
		{Kind: "binding", Source: "amq.topic", Key: "job.*", Type: "queue", Name: "work"},
		{Kind: "binding", Source: "amq.topic", Key: "job.*", Type: "queue", Name: "small"},
	}, func() {}); err != nil {
		t.Fatal(err)
	}
	v := n.visit(nil)
	eventually(t, "the door has the queues", func() bool { return v.Ask("GET /amqp/queues", nil).At("total") == "3" })
	v.Do("POST /amqp/publish", object{
		"exchange": "amq.topic", "routing_key": "job.new", "body_base64": "/w==",
		"properties": object{"message_id": "Msg-4711", "expiration": 200, "timestamp": "2026-03-04T10:00:00Z"}, "headers": `{"id":9007199254740993,"eta":null}`,
	}).Has("queues", `["small","work"]`, "published", "true")
	eventually(t, "the message expires", func() bool { return v.Do("GET /amqp/messages?queue=parked", nil).At("messages.#") == "1" })
	return n, v
}

func testRetryOfALetter(v visitor) {
	for _, text := range []string{"msg-4711", "9007199254740993", "expired"} {
		for _, path := range []string{"/amqp/messages?queue=parked&", "/endpoints/amqp/messages?"} {
			v.Do("GET "+path+"text="+text, nil).Has("messages.#", "1", "messages.0.amqp.deaths.0.queue", `"work"`,
				"messages.0.amqp.properties.timestamp", `"2026-03-04T10:00:00Z"`, "messages.0.body_base64", `"/w=="`)
		}
	}
	v.Ask("POST /amqp/move", object{"queue": "parked", "text": ""}).Refused(http.StatusBadRequest, "INVALID_ARGUMENT", "is empty")
	plan := v.Do("POST /amqp/move", object{"queue": "parked", "dry_run": true}).Has("messages", "1")
	v.Do("POST /amqp/publish", object{"routing_key": "parked"})
	v.Do("POST /amqp/move", object{"queue": "parked", "until_id": plan.TextAt("until_id"), "lineage": plan.TextAt("lineage")}).
		Has("messages", "1", "targets.0.queue", `"work"`, "left", "[]")
	page := v.Do("GET /amqp/messages?queue=work&fields=text", nil).Has("messages.0.amqp.routing_key", `"job.new"`)
	v.Do("POST /endpoints/orders/messages", fmt.Sprintf(`{"messages": %s}`, page.At("messages"))) // the key amqp does not hinder that
}

func testRefusedPublishes(v visitor) {
	job := object{"exchange": "amq.topic", "routing_key": "job.new"}
	v.Do("POST /amqp/publish?dry_run=true", job).Has("queues.#", "2", "published", "false")
	v.Do("POST /amqp/publish", object{"routing_key": "small", "headers": object{"trace": strings.Repeat("x", 60_000)}})
	v.Ask("POST /amqp/publish", job).Has("error.reason", `"STORE_FULL"`)
	v.Do("GET /amqp/messages?queue=work", nil).Has("messages.#", "1")
	v.Do("POST /amqp/publish", object{"routing_key": "none"}).Has("queues", "[]", "published", "false")
	v.Ask("POST /amqp/publish", object{"exchange": "none"}).Refused(http.StatusNotFound, "NOT_FOUND", "no exchange")
	for says, request := range map[string]object{
		"vouches": {"properties": object{"user_id": "root"}}, "no such property": {"properties": object{"colour": "red"}},
		"0 to 255": {"properties": object{"priority": 256}}, "invalid expiration": {"properties": object{"expiration": "soon"}},
		"JSON object": {"headers": "[]"}, "64 bits": {"headers": `{"a":99999999999999999999}`}, "must be an array": {"headers": object{"CC": 1}},
		"255 bytes": {"routing_key": strings.Repeat("k", 256)}, "perdure pub": {"exchange": "perdure:orders"}, "Base64": {"body_base64": "?"},
		"levels": {"headers": `{"a":` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + "}"}, "no virtual host": {"vhost": "none"},
	} {
		v.Ask("POST /amqp/publish", request).Refused(http.StatusBadRequest, "INVALID_ARGUMENT", says)
	}
}
