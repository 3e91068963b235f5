//go:build integration

package amqp

import (
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

func TestExportNamesWhatItLeavesOut(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("kept", "x-queue-type", "quorum")
		ch.queue("dated", "since", wire.Time(time.Now()))
		ch.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		for _, q := range []string{"kept", "dated", "own", ch.queue("").Queue} {
			ch.bind(q, "amq.fanout", "")
		}
		ch.bind("kept", "amq.match", "", "any", wire.Value{Kind: wire.KindVoid})
		d := must(amqptool.Export(t.Context(), n.Connect(), &realm.Realm{VirtualHosts: []realm.VirtualHost{slashHost}}, ""))
		equal(t, "queues, bindings, omissions and warnings", fmt.Sprint(len(d.Queues), len(d.Bindings), len(d.LeftOut), len(d.Warnings)), "1 1 2 1")
		equal(t, "arguments", string(d.Queues[0].Arguments), `{"x-queue-type":"quorum"}`)
	})
}
