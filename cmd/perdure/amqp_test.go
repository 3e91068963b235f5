package main

import (
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// amqpShopCommand connects a program for RabbitMQ to the first server of the script's dev, until the script ends.
// The queue orders then has three ready messages, and two that its consumer holds. A second queue has a name that would act on a terminal.
func amqpShopCommand(ts *testscript.TestScript, _ bool, _ []string) {
	state, err := cli.ReadDevState(ts.Getenv("PERDURE_DEV_DATA"))
	ts.Check(err)
	conn, err := rabbit.DialConfig("amqp://guest:guest@"+state.Servers[0].AMQP, rabbit.Config{Properties: rabbit.Table{"connection_name": "kitchen"}})
	ts.Check(err)
	ts.Defer(func() { _ = conn.CloseDeadline(time.Now()) }) // without a leader, the door does not answer a close
	ch, err := conn.Channel()
	ts.Check(err)
	for name, arguments := range map[string]rabbit.Table{"orders": {"x-max-length": 100}, "red\x1b[31m": nil} {
		_, err = ch.QueueDeclare(name, true, false, false, false, arguments)
		ts.Check(err)
	}
	ts.Check(ch.QueueBind("orders", "order.#", "amq.topic", false, nil))
	for body := range strings.FieldsSeq("1 2 3 4 5") {
		ts.Check(ch.Publish("amq.topic", "order.new", false, false, rabbit.Publishing{Body: []byte(body)}))
	}
	ts.Check(ch.Qos(2, 0, false))
	deliveries, err := ch.Consume("orders", "cook", false, false, false, false, nil)
	ts.Check(err)
	<-deliveries
	<-deliveries
}
