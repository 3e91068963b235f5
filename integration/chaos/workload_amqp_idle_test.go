package chaos

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/internal/testtier"
)

// crowdQueues is small in usual runs, because a busy machine needs seconds for each queue. With the tag soak, the
// consumers are more than may look for a leader at once.
var crowdQueues = testtier.Size(2, 24)

const (
	// crowdOfQueue consumers wait at each queue.
	crowdOfQueue = 3
	// crowdRest lets both ends of their streams rest.
	crowdRest = 3 * time.Second
)

// wakeCrowd has many consumers that are idle most of the time. Now and then, a topic exchange gives each of their temporary queues
// a message for each consumer. All have a prefetch of 1, so the actor makes a step only if every consumer wakes.
func wakeCrowd(l *life, v *visit) error {
	name := temporaryName + "-" + l.name + "-"
	if err := errors.Join(v.Confirm(false), v.Qos(1, 0, false)); err != nil {
		return err
	}
	var crowd []<-chan amqp.Delivery
	for i := range crowdQueues {
		queue := name + strconv.Itoa(i)
		err := errors.Join(failure(v.QueueDeclare(queue, false, false, true, false, nil)),
			v.QueueBind(queue, name+[]string{".#", ".*.all", ".#.all.#"}[i%3], "amq.topic", false, nil))
		if err != nil {
			return err
		}
		for range crowdOfQueue {
			deliveries, err := v.Consume(queue, "", false, false, false, false, nil)
			if err != nil {
				return err
			}
			crowd = append(crowd, deliveries)
		}
		v.renew()
	}
	for round := range visitSteps {
		posts := make([]post, crowdOfQueue)
		for i := range posts {
			posts[i] = post{"amq.topic", name + ".to.all", fmt.Sprint(round, " ", i)}
		}
		if err := v.confirm(func(post) {}, posts...); err != nil {
			return err
		}
		if err := hearCrowd(v, crowd, round); err != nil {
			return err
		}
		l.step()
		l.count("amqp wide fan-outs")
		for began := time.Now(); time.Since(began) < crowdRest; v.renew() {
			if !l.every(time.Second) {
				return nil
			}
		}
	}
	return nil
}

// hearCrowd waits until each consumer has a message of a round, and acknowledges all. Only a fault makes a message come twice.
func hearCrowd(v *visit, crowd []<-chan amqp.Delivery, round int) error {
	seen := map[string]bool{}
	var last uint64
	for i, deliveries := range crowd {
		d, ok := <-deliveries
		if !ok {
			return fmt.Errorf("consumer %d has ended in round %d", i, round)
		}
		which := fmt.Sprintf("%q of queue %d", d.Body, i/crowdOfQueue)
		if seen[which] || firstWord(string(d.Body)) != strconv.Itoa(round) {
			return fmt.Errorf("%s comes again in round %d", which, round)
		}
		seen[which], last = true, max(last, d.DeliveryTag)
		v.renew()
	}
	return v.Ack(last, true)
}
