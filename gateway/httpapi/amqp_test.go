package httpapi

import (
	"net/http"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
)

// testAMQP asks servers without a door. The test of the console asks those with one.
func testAMQP(t *testing.T, v visitor, _ *client.Client) {
	kinds := []string{"queues", "exchanges", "bindings", "consumers", "connections", "channels"}
	for _, kind := range kinds {
		v.Do("GET /amqp/"+kind, nil).Has(kind, "[]", "vhosts", "[]", "total", "0", "warnings", "[]")
	}
	v.Do("POST /realm/upgrade", nil)
	v.Do("POST /realm/apply", object{"document": shop(3) + "amqp: {vhosts: [{name: /, cluster: main}]}\n", "expected_revision": 1})
	for _, kind := range kinds { // the virtual host may have queues, so an empty list would be wrong
		v.Ask("GET /amqp/"+kind, nil).Refused(http.StatusNotImplemented, "UNSUPPORTED", "--listen-amqp")
	}
}

func TestAMQPWithoutDoors(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		_, v := behindFollower(t)
		testAMQP(t, v, nil)
	})
}
