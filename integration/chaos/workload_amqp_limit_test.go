package chaos

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// overfill holds one message of a temporary quorum queue, and publishes beyond its x-max-length, so the leader trims it.
// A fault may end the hold, so only the two newest messages are certain. The actor makes a step when both have come.
func overfill(l *life, v *visit) error {
	name := temporaryName + "-" + l.name + "-"
	args := amqp.Table{"x-queue-type": "quorum", "x-max-length": 2, "x-expires": 2000}
	if err := errors.Join(v.Confirm(false), v.Qos(1, 0, false), failure(v.QueueDeclare(name, true, false, false, false, args))); err != nil {
		return err
	}
	deliveries, err := v.Consume(name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for _, body := range []string{"held", "surplus", "kept", "newest"} {
		answer, err := v.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{Body: []byte(body), Priority: uint8(l.rng.IntN(10))})
		if err != nil {
			return err
		}
		if stored, _ := answer.WaitContext(v.ctx); !stored {
			return fmt.Errorf("%q is not confirmed", body)
		}
		v.renew()
	}
	for missing := map[string]bool{"kept": true, "newest": true}; len(missing) > 0; {
		d, ok := <-deliveries
		if !ok {
			return fmt.Errorf("the consumer of queue %s has ended without %v", name, missing)
		}
		delete(missing, string(d.Body))
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	l.step()
	l.count("amqp overfilled queues")
	l.every(2 * time.Second)
	return nil
}

// requeueForEver always requeues the first message of a temporary quorum queue without a delivery limit. With a prefetch of 1,
// the second one comes only if the first lets it pass. That begins at the 20th failure, but a fault may cost some of the count.
func requeueForEver(l *life, v *visit) error {
	const mostRequeues = 100
	name := temporaryName + "-" + l.name + "-"
	args := amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1, "x-expires": 2000}
	if err := errors.Join(v.Confirm(false), v.Qos(1, 0, false), failure(v.QueueDeclare(name, true, false, false, false, args))); err != nil {
		return err
	}
	deliveries, err := v.Consume(name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	if err := v.confirm(func(post) {}, post{"", name, "returns"}, post{"", name, "passes"}); err != nil {
		return err
	}
	for range mostRequeues {
		d, ok := <-deliveries
		if !ok {
			return fmt.Errorf("the consumer of queue %s has ended", name)
		}
		v.renew()
		l.step()
		if string(d.Body) == "passes" {
			l.count("amqp messages that have passed a requeued one")
			l.every(2 * time.Second)
			return nil
		}
		if err := d.Reject(true); err != nil {
			return err
		}
	}
	l.violate(clientsContinue, "one message still blocks queue %s after %d requeues", name, mostRequeues)
	return nil
}
