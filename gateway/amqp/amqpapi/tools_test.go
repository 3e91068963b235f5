//go:build integration

package amqpapi

import (
	"fmt"
	"net/url"
	"testing"
	"time"
)

func TestBindingsAreFoundByTheirRoutingKeys(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		const path = "/bindings/%2F/e/amq.topic/q/mail"
		n.shows(path, "[]") // the queue is missing
		n.fill("mail")
		n.expect("POST "+path, `{"routing_key":"~"}`, 201)
		for _, key := range []string{"order.*", "#", "a b", "100%"} {
			n.expect("POST "+path, fmt.Sprintf(`{"routing_key":%q}`, key), 201)
			n.expect("GET "+path+"/"+url.PathEscape(key), "", 200)
			n.expect("DELETE "+path+"/"+url.PathEscape(key), "", 204)
		}
		n.expect("DELETE "+path+"/~", "", 404) // that is the empty key
		n.shows(path+"?columns=routing_key", `[{"routing_key":"~"}]`)
	})
}

func TestRequestsOfTools(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		n.fill("jobs")
		n.fill("jobs.DEAD")
		n.shows("/queues?columns=name&use_regex=true&name="+url.QueryEscape("^(?!.*dead).*$"), `[{"name":"jobs"}]`)
		n.shows("/vhost-limits/%2F", "[]")
		n.shows("/user-limits/shop", "[]")
		n.expect("GET /healthchecks/node", "", 200)
		n.expect("PUT /vhosts/%2F", "", 204)
		n.expect("POST /exchanges/%2F/amq.default/publish", `{"routing_key":"jobs","payload":"","properties":{"headers":[]}}`, 200)
	})
}

func TestImportedQueuesKeepTheirArguments(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		n.expect("PUT /queues/%2F/earlier", `{"arguments":{"x-queue-type":"classic"}}`, 201) // as release 0.5.0 has imported it
		n.expect("POST /definitions/%2F", `{"queues":[{"name":"earlier","arguments":{}},{"name":"new","arguments":{}}]}`, 204)
		n.shows("/queues/%2F/new?columns=arguments", `{"arguments":{}}`)
		n.expect("POST /definitions/%2F", `{"metadata":{"default_queue_type":"quorum"},"queues":[]}`, 204)
		n.expect("POST /definitions/%2F", `{"queues":[{"name":"new"},{"name":"later"}]}`, 204)
		n.shows("/queues/%2F/later?columns=type", `{"type":"classic"}`)
	})
}

func TestNoRouteLetsATimeToLiveRemoveABacklog(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		policy := func(ttl, priority int) string {
			return fmt.Sprintf(`{"name":"p","pattern":"^parked$","definition":{"message-ttl":%d},"priority":%d}`, ttl, priority)
		}
		n.fill("parked", "old")
		pass(time.Minute)
		n.expect("PUT /policies/%2F/short", policy(30_000, 0), 409, "parked", "perdure amqp policy")
		n.expect("PUT /operator-policies/%2F/short", policy(30_000, 0), 409)
		n.expect("POST /definitions/%2F", `{"policies":[`+policy(30_000, 0)+`]}`, 409)
		n.expect("PUT /policies/%2F/long", policy(3_600_000, 1), 201)
		n.expect("PUT /policies/%2F/short", policy(30_000, 0), 201) // the other one hides it
		n.expect("DELETE /policies/%2F/long", "", 409)
		n.shows("/queues?columns=messages", `[{"messages":1}]`)
	})
}

func TestAQueueKeepsItsLengthLimitWhileItsByteLimitWaits(t *testing.T) {
	onOne(t, func(_ *testing.T, n tool) {
		n.expect("PUT /policies/%2F/cap", `{"pattern":"","definition":{"max-length":2}}`, 201)
		n.fill("jobs", "1", "2")
		n.expect("PUT /policies/%2F/cap", `{"pattern":"","definition":{"max-length-bytes":100000}}`, 204)
		n.fill("jobs", "3", "4")
		n.shows("/queues?columns=messages", `[{"messages":2}]`)
		n.expect("DELETE /queues/%2F/jobs/contents", "", 204)
		pass(time.Minute)
		n.fill("jobs", "5", "6", "7")
		n.shows("/queues?columns=messages", `[{"messages":3}]`)
	})
}
