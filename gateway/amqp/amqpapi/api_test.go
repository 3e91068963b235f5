//go:build integration

package amqpapi

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/apitest"
)

func TestTopologyReadsBack(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		const q, settings = "/queues/a%2Fb/in%2Fout", `{"durable":"true","arguments":{"x-max-length":5,"x-queue-type":"quorum"}}`
		n.expect("PUT "+q, settings, 201)
		n.expect("PUT "+q, settings, 204)
		n.expect("PUT "+q, `{"durable":false}`, 400, "inequivalent")
		n.shows(q+"?columns=name,vhost,type,arguments", `{"name":"in/out","vhost":"a/b","type":"quorum","arguments":{"x-max-length":5,"x-queue-type":"quorum"}}`)
		n.shows("/queues/%2F/", "[]")
		n.expect("PUT /exchanges/a%2Fb/..", `{"type":"topic","arguments":[]}`, 201)
		for _, between := range []string{"/bindings/a%2Fb/e/../q/in%2Fout", "/bindings/a%2Fb/e/../e/amq.fanout"} {
			for _, given := range []string{`{}`, `{"routing_key":"a b/~.#"}`, `{"routing_key":"#","arguments":{"b":1,"a":"x"}}`} {
				n.expect("POST "+between, given, 201)
				one := between + "/" + url.PathEscape(n.first(between, "properties_key"))
				n.expect("GET "+one, "", 200, `"source":".."`)
				n.expect("DELETE "+one, "", 204)
				n.shows(between, "[]")
			}
		}
		n.shows(q+"/bindings?columns=source,routing_key", `[{"source":"","routing_key":"in/out"}]`)
		for _, path := range []string{q, "/exchanges/a%2Fb/.."} {
			n.expect("DELETE "+path, "", 204)
			n.expect("DELETE "+path, "", 404)
			n.expect("GET "+path, "", 404, `{"error":"Object Not Found","reason":"Not Found"}`)
		}
	})
}

func TestMessages(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		const send, get = "POST /exchanges/%2F//publish", "POST /queues/%2F/q/get"
		n.fill("dead")
		n.expect("PUT /queues/%2F/q", `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"}}`, 201)
		n.expect(send, `{"routing_key":"nowhere","payload":"x"}`, 200, `"routed":false`)
		n.expect(send, `{"routing_key":"q","payload":"/wA=","payload_encoding":"base64","properties":{"delivery_mode":2,"headers":{"n":7}}}`, 200)
		large := strings.Repeat("a", 3*amqp.PipeFrame)
		n.fill("q", large, "last")
		n.expect(get, `{"count":"9","ackmode":"ack_requeue_true","truncate":4}`, 200,
			`"properties":{"delivery_mode":2,"headers":{"n":7}}`, `"payload":"/wA=","payload_encoding":"base64"`, `"payload":"aaaa"`, `"payload":"last"`)
		n.expect(get, `{"count":2,"ackmode":"ack_requeue_false"}`, 200, `"redelivered":true`, large)
		n.shows("/queues/%2F/q?columns=messages", `{"messages":1}`)
		n.expect(get, `{"count":1,"ackmode":"reject_requeue_false"}`, 200, "last")
		apitest.Eventually(n.T, "the letter arrives", func() bool { return strings.Contains(n.expect("GET /queues/%2F/dead", "", 200), `"messages":1`) })
		n.expect("DELETE /queues/%2F/dead?if-empty=true", "", 400, "not empty")
		n.expect("DELETE /queues/%2F/dead/contents", "", 204)
		n.shows("/queues?columns=messages", `[{"messages":0},{"messages":0}]`)
		n.expect(get, `{"count":1,"ackmode":"ack_requeue_false"}`, 200, "[]")
		n.shows("/connections", "[]")
	})
}

func TestLists(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		n.fill("job.a", "1")
		n.fill("job.b", "1", "2")
		n.fill("other")
		n.shows("/queues?columns=name&sort=messages&sort_reverse=true", `[{"name":"job.b"},{"name":"job.a"},{"name":"other"}]`)
		n.shows("/queues/%2F?page=2&page_size=1&use_regex=true&pagination=false&name=%5EJOB&sort=&columns=name,message_stats.publish",
			`{"total_count":3,"filtered_count":2,"item_count":1,"page":2,"page_size":1,"page_count":2,"items":[{"name":"job.b","message_stats":{"publish":2}}]}`)
		n.expect("GET /queues?page=1&name=none", "", 200, `"items":[]`)
		n.expect("GET /overview", "", 200, `"queue_totals":{"messages":3,`, `"cluster_name":"shop"`)
		n.shows("/vhosts?columns=name,messages", `[{"name":"/","messages":3},{"name":"a/b","messages":0}]`)
		for i := range 100 { // so the answer has several parts
			n.fill(fmt.Sprint("many-", i))
		}
		n.expect("GET /queues", "", 200, "many-0", "many-99")
		for _, pattern := range Patterns() {
			if request := strings.ReplaceAll(pattern, "{vhost}", "%2F"); strings.HasPrefix(request, "GET") && !strings.Contains(request, "{") {
				n.expect(request, "", 200)
			}
		}
		n.expect("GET /nodes/perdure@s1/memory", "", 200, "rss")
		n.expect("GET /health/checks/protocol-listener/amqp091", "", 200)
		n.expect("GET /health/checks/protocol-listener/mqtt", "", 503, `"status":"failed"`)
	})
}

func TestBadInputChangesNothing(t *testing.T) {
	onOne(t, func(t *testing.T, n tool) {
		n.fill("q", "kept")
		state := func() string {
			return n.expect("GET /definitions", "", 200) + n.expect("GET /queues?disable_stats=true", "", 200)
		}
		before, long := state(), strings.Repeat("a", 256)
		const send = "POST /exchanges/%2F/amq.default/publish"
		for _, c := range []struct {
			request, body string
			status        int
			says          string
		}{
			{"PUT /queues/%2F/new", `{"durable":`, 400, "at byte"},
			{"PUT /queues/%2F/new", `{"durable":"maybe"}`, 400, "durable in the body"},
			{"PUT /queues/%2F/new", `{"arguments":{"x-max-length":"many"}}`, 400, "x-max-length"},
			{"PUT /queues/%2F/" + long, `{}`, 400, "queue in the path"},
			{"PUT /queues/missing/new", `{}`, 404, "Not Found"},
			{"PUT /exchanges/%2F/new", `{"type":"round"}`, 400, "round"},
			{"DELETE /queues/%2F/q%0A", "", 400, "line ends"},
			{"DELETE /queues/%2F/q/", "", 404, "no route"},
			{"DELETE /queues/%2F/q?if-empty=yes", "", 400, "if-empty"},
			{"DELETE /queues/%2F/q?if-empty=true;", "", 400, "malformed"},
			{"POST /bindings/%2F/e/amq.topic/q/q", `{"routing_key":"` + long + `"}`, 400, "routing_key"},
			{"POST /queues/%2F/q/get", `{"count":1,"ackmode":"ack"}`, 400, "ackmode"},
			{send, `{"routing_key":"q"}`, 400, "payload"},
			{send, `{"routing_key":"q","payload":"!","payload_encoding":"base64"}`, 400, "payload"},
			{send, `{"routing_key":"q","payload":"","properties":{"user_id":"boss"}}`, 400, "user_id"},
			{"PUT /policies/%2F/p", `{"pattern":"(","definition":{"max-length":0}}`, 400, "pattern"},
			{"POST /definitions/%2F", `{"queues":[{"name":"new"},{"name":"q","durable":false}]}`, 400, "nothing was imported"},
			{"GET /queues?page=2", "", 400, "page_out_of_range"},
			{"GET /queues?use_regex=true&name=" + url.QueryEscape("(abc){1000}"), "", 400, "too complex"},
			{"GET /queues?use_regex=true&name=" + url.QueryEscape("((abc){1000}){0,}"), "", 400, "too complex"},
			{"DELETE /users/guest", "", 405, "perdure realm edit"},
			{"PUT /vhost-limits/%2F/max-queues", "", 405, "perdure realm apply"},
		} {
			n.expect(c.request, c.body, c.status, c.says)
		}
		n.with("Content-Type", "multipart/form-data; boundary=x").expect("POST /definitions", "--x--", 400, "--data-binary")
		n.with("Origin", "https://page.example").expect("DELETE /queues/%2F/q", "", 403)
		if after := state(); after != before {
			t.Errorf("the state was %s, and is %s", before, after)
		}
	})
}

func TestPoliciesAndDefinitions(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		const given = `{"pattern":"^q","definition":{"max-length":1}}`
		apitest.Eventually(n.T, "the realm has the level for policies", func() bool {
			status, _ := n.ask("PUT /policies/%2F/short", given)
			return status == 201
		})
		n.expect("PUT /policies/%2F/short", given, 204)
		n.fill("q", "dropped", "kept")
		n.shows("/queues/%2F/q?columns=policy,effective_policy_definition,messages", `{"policy":"short","effective_policy_definition":{"max-length":1},"messages":1}`)
		n.shows("/operator-policies", "[]")
		n.expect("POST /definitions", `{"users":[{"name":"u"}],"topic_permissions":[{"user":"u","vhost":"/","exchange":"amq.topic"}]}`, 204)
		n.expect("POST /definitions/a%2Fb", n.expect("GET /definitions/%2F", "", 200, `"parameters":[]`), 204)
		n.shows("/queues/a%2Fb?columns=name,policy", `[{"name":"q","policy":"short"}]`)
		n.expect("DELETE /policies/%2F/short", "", 204)
		n.expect("DELETE /policies/%2F/short", "", 404)
		n.shows("/policies?columns=vhost,apply-to", `[{"vhost":"a/b","apply-to":"all"}]`)
	})
}

func TestWaitingPolicyStopsNoImport(t *testing.T) {
	onOne(t, func(t *testing.T, n tool) {
		const q = "/queues/%2F/q?columns=effective_policy_definition,perdure_policy_waits"
		n.fill("q", "backlog")
		//lint:ignore house onOne runs in a bubble
		time.Sleep(10 * time.Second) // the realm gets the level for policies
		n.expect("POST /definitions", `{"vhosts":[{"name":"/"},{"name":"a/b"}],"queues":[{"vhost":"/","name":"q"},{"vhost":"a/b","name":"later"}],
			"policies":[{"vhost":"/","name":"p","pattern":"^q","definition":{"max-length":5,"max-length-bytes":1000}}]}`, 204)
		n.expect("GET /queues/a%2Fb/later", "", 200)
		n.expect("GET "+q, "", 200, `{"max-length":5}`, "only an empty queue")
		n.expect("DELETE /queues/%2F/q/contents", "", 204)
		apitest.Eventually(t, "the limit is in force", func() bool {
			return n.expect("GET "+q, "", 200) == `{"effective_policy_definition":{"max-length":5,"max-length-bytes":1000}}`
		})
	})
}

func TestUnknownCountIsNoZero(t *testing.T) {
	onServers(t, 3, func(_ *testing.T, tools []tool) {
		n := tools[0]
		n.fill("q", "1")
		n.await("GET /health/checks/node-is-quorum-critical", 200)
		tools[2].Kill()
		n.await("GET /overview", 200)
		n.expect("DELETE /connections/username/guest", "", 504, "server s3")
		n.shows("/queues?columns=messages", `[{"messages":1}]`)
		n.shows("/nodes?columns=running", `[{"running":true},{"running":true},{"running":false}]`)
		n.await("GET /health/checks/node-is-quorum-critical", 503)
		tools[1].Kill()
		n.await("GET /aliveness-test/%2F", 503)
		for _, request := range []string{"GET /queues", "GET /queues/%2F/q", "GET /queues/%2F/missing", "GET /overview", "GET /vhosts", "DELETE /queues/%2F/q"} {
			n.expect(request, "", 503)
		}
	})
}

func TestClosesOneConnectionOfAnotherServer(t *testing.T) {
	onServers(t, 3, func(t *testing.T, tools []tool) {
		n, first, second := tools[0], tools[1].program(), tools[1].program()
		n.fill("q")
		must(must(first.Channel()).Consume("q", "worker", false, false, false, false, nil))
		n.expect("GET /consumers/%2F", "", 200, `"consumer_tag":"worker"`, `"node":"perdure@s2"`)
		n.expect("GET /channels/"+url.PathEscape(n.first("/channels", "name")), "", 200, `"user":"guest"`)
		closed := first.NotifyClose(make(chan *amqp091.Error, 1))
		n.expect("DELETE /connections/"+url.PathEscape(n.first("/connections", "name")), "", 204)
		select {
		case why := <-closed:
			if why == nil || why.Code != amqp091.ConnectionForced {
				t.Errorf("the connection has ended with %v", why)
			}
		case <-time.After(apitest.Patience):
			t.Error("the connection stays open")
		}
		must(second.Channel())
	})
}

func TestPermissions(t *testing.T) {
	onOne(t, func(t *testing.T, n tool) {
		n.fill("q", "kept")
		issuers, sign := apitest.NewIssuer(t)
		n.Apply(shop(1) + `security:
  users:
    - {name: root, allow: [{may: [write-realm]}]}
    - {name: nobody}
    - {name: monitor, allow: [{may: [read-realm]}]}
    - {name: worker, allow: [{may: [subscribe, create-durables], endpoints: [amqp]}]}
` + issuers)
		n.await("GET /whoami", 401)
		as := func(user string) tool { return n.with("Authorization", "Bearer "+sign(user, time.Hour)) }
		anyName := regexp.MustCompile(`\{\w+\}`)
		for _, pattern := range Patterns() {
			request := anyName.ReplaceAllString(strings.Replace(pattern, "{vhost}", "%2F", 1), "q")
			if (&route{pattern: pattern}).public() {
				n.expect(request, "", 200)
				continue
			}
			n.expect(request, "", 401)
			if strings.Contains(pattern, "{vhost}") {
				as("nobody").expect(request, "", 401)
				as("worker").expect(strings.Replace(request, "%2F", "a%2Fb", 1), "", 401)
			}
			if !strings.HasPrefix(pattern, "GET") {
				as("monitor").expect(request, "", 401)
			}
		}
		as("nobody").shows("/queues", "[]")
		as("monitor").shows("/queues?columns=messages", `[{"messages":1}]`)
		worker := as("worker")
		worker.shows("/vhosts?columns=name", `[{"name":"/"}]`)
		worker.expect("GET /overview", "", 200)
		worker.expect("GET /nodes", "", 401)
		worker.expect("PUT /queues/%2F/new", `{"arguments":{"x-dead-letter-exchange":""}}`, 401, "publish")
		worker.expect("DELETE /queues/%2F/q/contents", "", 204)
		apitest.Eventually(t, "the audit log has the purge", func() bool { return n.Audited("worker", "queue.purge", "amqp/q") })
	})
}
