//go:build integration

package greedy

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/amqp/amqpapi"
)

const managementListener = "management"

// inManagement has the bodies of the management API, by the method and the last part of the path.
var inManagement = map[string]string{
	"PUT {queue}": `{"arguments":{}}`, "PUT {exchange}": `{"arguments":{}}`, "POST {queue}": `{"arguments":{}}`, "POST {destination}": `{"arguments":{}}`,
	"POST get":     `{"count":100,"ackmode":"ack_requeue_true"}`,
	"POST publish": `{"routing_key":"nowhere","payload":"text","properties":{}}`,
	"PUT {policy}": `{"pattern":"^none$","definition":{"max-length":1}}`, "POST definitions": `{"queues":[]}`, "POST {vhost}": `{"queues":[]}`,
	"PUT {name}": `{"tags":[]}`, "PUT {user}": `{"tags":[],"configure":"","write":"","read":""}`,
}

// managementRoutes returns the routes of RabbitMQ's management API. Its deletions name nothing that another route needs.
func managementRoutes(t testing.TB) (routes []*route) {
	t.Helper()
	anyName := regexp.MustCompile(`\{\w+\}`)
	for _, pattern := range amqpapi.Patterns() {
		method, path, _ := strings.Cut(pattern, " ")
		r := &route{listener: managementListener, method: method, versions: []int{1, 2}}
		if method == "PUT" || method == "POST" {
			r.request = []byte(inManagement[method+" "+path[strings.LastIndexByte(path, '/')+1:]])
			if len(r.request) == 0 {
				t.Errorf("%s: add its body to inManagement", pattern)
			}
		}
		if bytes.Contains(r.request, []byte("{}")) {
			r.body = &schema{Type: "object", Properties: map[string]*schema{"arguments": {Type: "object"}}}
		}
		if method == "GET" || strings.HasSuffix(path, "/get") || strings.HasSuffix(path, "/publish") {
			path = strings.NewReplacer("{queue}", deep(0), "{exchange}", "amq.default", "{node}", "perdure@s1").Replace(path)
		}
		r.path = "/api" + anyName.ReplaceAllString(strings.Replace(path, "{vhost}", "%2F", 1), "managed")
		routes = append(routes, r)
	}
	return routes
}
