package perduretest_test

import (
	"context"
	"fmt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// A test calls its handler twice with one delivery. The second call finds that the job is done.
func ExampleCluster_Delivery() {
	t := &perduretest.Example{} // a test has its own t
	defer t.End()
	cluster := perduretest.Start(t)
	c := cluster.Connect(t)
	bill := func(ctx context.Context, order client.Delivery) error {
		_, err := c.Tx().Publish("default", &message.Message{Body: fmt.Appendf(nil, "a bill for %s", order.Body())}).Ack(order).Commit(ctx)
		return err
	}
	for _, pizza := range []string{"funghi", "tonno"} {
		order := cluster.Delivery("default", &message.Message{Body: []byte(pizza)})
		fmt.Printf("%s: %v\n", order.Body(), bill(context.Background(), order))
		fmt.Println("again:", bill(context.Background(), order) != nil)
	}
	// Output:
	// funghi: <nil>
	// again: true
	// tonno: <nil>
	// again: true
}
