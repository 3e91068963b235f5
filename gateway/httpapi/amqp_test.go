//go:build integration

package httpapi

import (
	"net/http"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
)

// testAMQP asks servers without a door. The test of the console asks those with one.
func testAMQP(t *testing.T, v visitor, _ *client.Client) {
	kinds := []string{"queues", "exchanges", "bindings", "consumers", "connections", "channels", "notices"}
	for _, kind := range kinds {
		v.Do("GET /amqp/"+kind, nil).Has(kind, "[]", "vhosts", "[]", "total", "0", "warnings", "[]")
	}
	v.Do("POST /realm/upgrade", nil)
	v.Do("POST /realm/apply", object{"document": shop(3) + "amqp: {vhosts: [{name: /, cluster: main}]}\n", "expected_revision": 1})
	for _, kind := range kinds { // the virtual host may have queues, so an empty list would be wrong
		v.Ask("GET /amqp/"+kind, nil).Refused(http.StatusNotImplemented, "UNSUPPORTED", "--listen-amqp")
	}
	v.Do("GET /session", nil).Has("vhosts.0.store", `"amqp"`, "vhosts.0.inner_stores.1", `"amqp-letters"`)
	for _, list := range []string{"GET /stores", "GET /durables", "GET /endpoints"} {
		eventually(t, list+" has the inner stores", func() bool { return v.Ask(list+"?search=amqp-", nil).At("total") == "2" })
		v.Do(list+"?search=amqp-&inner=false", nil).Has("total", "0")
	}
	v.Do("GET /stores?search=amqp&inner=false", nil).Has("total", "1")
}

func TestAMQPWithoutDoors(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		_, v := behindFollower(t)
		testAMQP(t, v, nil)
	})
}
