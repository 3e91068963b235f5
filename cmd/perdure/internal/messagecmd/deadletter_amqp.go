package messagecmd

import (
	"context"
	"fmt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
)

// listedLetter is a line of deadletter ls -o json.
type listedLetter struct {
	client.DeadLetter
	AMQP *amqpview.Envelope `json:"amqp,omitempty"`
}

// virtualHostOf returns the virtual host to which a store belongs. It returns nil for another store, and if it cannot tell.
func virtualHostOf(ctx context.Context, c *client.Client, store string) *realm.VirtualHost {
	if !storename.MayBeVirtual(store) {
		return nil
	}
	r, err := cli.Definition(ctx, c, 0, "the realm definition")
	if err != nil {
		return nil
	}
	return r.VirtualStores()[store]
}

// pointToQueues says where the dead letters of a virtual host are. Its store of letters is usually empty, however many there are.
func pointToQueues(p *cli.Program, v *realm.VirtualHost) {
	fmt.Fprintf(p.Stderr, "perdure: the dead letters of virtual host %s only pass through this store, on their way to queues\n"+
		"  count them:  perdure amqp queues --vhost %[2]s\n"+
		"  read them:   perdure amqp browse QUEUE --vhost %[2]s\n"+
		"  retry them:  perdure amqp move QUEUE --vhost %[2]s\n", cli.Cell(v.Name), cli.ShellQuote(v.Name))
}

// aboutEnvelope names a message of a queue in a few words.
func aboutEnvelope(e *amqpview.Envelope) string {
	text := "routing key " + e.RoutingKey
	for _, name := range []string{"message_id", "correlation_id"} {
		if id, ok := e.Properties[name]; ok {
			return fmt.Sprintf("%s %v, %s", name, id, text)
		}
	}
	return text
}
