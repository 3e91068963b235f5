package vhost

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// A limit of bytes charges a queue for its whole copy. And many copies must not take the memory of many messages.
func TestCopiesForQueuesWithLimitOfBytes(t *testing.T) {
	top := topology.New("/")
	e := top.Edit("door", nil)
	var queues []string
	for i := range 300 {
		queues = append(queues, "door-"+strconv.Itoa(i))
		e.PutQueue(topology.Queue{ID: queues[i], Name: queues[i], Args: wire.NewTable(wire.Field{Name: "x-max-length-bytes", Value: wire.Int(4096)})})
	}
	m := Message{Encoded: "\x00\x00", Body: []byte("x")}
	if err := m.Parse(); err != nil {
		t.Fatal(err)
	}
	copies, _ := m.Copies(top, queues)
	properties, served := map[*byte]bool{}, 0
	for _, c := range copies {
		if served += len(c.Queues); c.Size() > 1000 {
			t.Fatalf("a copy of one byte takes %d", c.Size())
		}
		b, _ := c.Fields[2].Value.AsBytes()
		properties[&b[0]] = true
	}
	if served != len(queues) || len(properties) != 1 {
		t.Errorf("the copies serve %d queues, and have the properties %d times", served, len(properties))
	}
}

func TestRefusingQueueReadsNoText(t *testing.T) {
	const id = "tej7m2ec6e-2"
	durable := queuename.Durable("work", id)
	for want, refusal := range map[string]*client.Error{
		id: {Reason: "STORE_FULL", Cause: "durable-limit", Durable: durable, Message: "x"},
		"": {Reason: "STORE_FULL", Cause: "store-limit", Message: "store full: durable " + strconv.Quote(durable)},
	} {
		if got := RefusingQueue(fmt.Errorf("transaction: %w", refusal)); got != want {
			t.Errorf("%v names the queue %q, want %q", refusal, got, want)
		}
	}
}
