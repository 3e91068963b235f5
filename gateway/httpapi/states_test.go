//go:build integration

package httpapi

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/internal/testnet"
)

// All routes give a durable the same state.
func TestRoutesJudgeADurableAlike(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		nodes, v := behindFollower(t)
		const kitchen = "/stores/orders/durables/kitchen"
		want := func(state string) {
			t.Helper()
			v.Do("GET "+kitchen, nil).Has("state", state)
			v.Do("GET /stores/orders/durables", nil).Has("durables.0.state", state)
			v.Do("GET /durables?search=kitchen", nil).Has("durables.0.state", state)
		}
		v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "funghi"}]}`)
		want(`"no-subscriber"`)

		hung := must(nodes[0].Connect().Subscribe(t.Context(), "orders", client.Durable("kitchen")))
		must(hung.Receive(t.Context()))
		want(`"active"`)
		<-time.After(health.StuckAfter + time.Second)
		want(`"stuck"`)
		v.Do("GET /health", nil).Has("healthy", "true", "notices.0.kind", `"stuck"`, "notices.0.durable", `"kitchen"`)

		v.Do("POST "+kitchen+"/pause", nil)
		want(`"paused"`)
		v.Do("GET /health", nil).Has("notices.0.kind", `"paused"`)

		v.Do("POST /clusters/main/suspend", nil)
		want(`"suspended"`)
		v.Do("GET /health", nil).Has("notices", "[]")
	})
}

func TestBrowsingTellsFailedDeliveries(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		nodes, v := behindFollower(t)
		v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "funghi"}]}`)
		sub := must(nodes[0].Connect().Subscribe(t.Context(), "orders", client.Durable("kitchen")))
		if err := must(sub.Receive(t.Context())).Nack(); err != nil {
			t.Fatal(err)
		}
		must(sub.Receive(t.Context()))
		<-time.After(time.Second)
		v.Do("GET /endpoints/orders/messages?durable=kitchen", nil).Has("messages.0.failed_deliveries", "1")
	})
}
