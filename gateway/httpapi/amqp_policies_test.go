//go:build integration

package httpapi

import (
	"net/http"
	"testing"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

func TestAMQPPolicies(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := withQueues(t)
		if size := must(topologyBytes(t.Context(), admin.New(n.Connect()), "amqp-topology")); size < 5*topologyEntryBytes {
			t.Errorf("three queues and two bindings count as %d bytes", size)
		}
		policy := object{"policy": "short", "pattern": "^parked$", "definition": object{"max-length": 5}, "priority": int64(-1 << 40)}
		v.Do("POST /amqp/policies", policy).Has("action", `"create"`, "queues", "1", "waiting", "[]")
		v.Do("GET /amqp/queues?queue=parked", nil).Has("queues.0.policy_name", `"short"`)
		v.Do("POST /amqp/queue-type", object{"queue_type": "quorum"})
		v.Do("DELETE /amqp/policies?policy=short&dry_run=true", nil)
		policy["apply_to"] = "queue"
		v.Ask("POST /amqp/policies", policy).Refused(http.StatusBadRequest, "INVALID_ARGUMENT", "apply-to")
		v.Do("GET /amqp/policies", nil).Has("policies.0.queues", "1", "policies.0.definition.max-length", "5", "default_queue_type", `"quorum"`)
		v.Do("DELETE /amqp/policies?policy=short", nil)
		v.Ask("DELETE /amqp/policies?policy=short", nil).Refused(http.StatusNotFound, "NOT_FOUND", "has no policy")
	})
}
