//go:build integration

package integration

import (
	"errors"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// A leader that cannot write hands out no message. Programs take get-empty for the end of their work, so basic.get must wait.
func TestHungDiskMakesNoQueueLookEmpty(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f, _ := harness.NewDisturbed(t, 1)
	f.ServeAMQP()
	f.StartAll()
	f.Apply("realm: tests\nclusters: [{name: main}]\namqp: {vhosts: [{name: /, cluster: main}]}\n")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := f.Nodes[0]
	conn, err := rabbit.Dial(server.AMQPURL())
	check(err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(err)
	_, err = ch.QueueDeclare("jobs", true, false, false, false, nil)
	check(errors.Join(err, ch.Tx(), ch.Publish("", "jobs", false, false, rabbit.Publishing{}), ch.TxCommit()))

	server.HangDisk(faulty.HangWrites)
	heal := time.AfterFunc(18*time.Second, func() { server.HangDisk(faulty.HangNothing) }) // a basic.get waits 15 s for other reasons
	_, found, err := ch.Get("jobs", false)
	if heal.Stop() {
		server.HangDisk(faulty.HangNothing)
	}
	check(err)
	if !found {
		t.Error("the queue looks empty")
	}
}
