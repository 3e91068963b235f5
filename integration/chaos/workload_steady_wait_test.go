package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// oversleep lets messages expire in the queue of its subscription. The client must not hand them out.
func oversleep(l *life) error {
	const late = 4 * time.Second // more than longPause: a time to live stands still while no leader runs
	p, err := l.c.Publisher(l.ctx, "perishable")
	if err != nil {
		return err
	}
	s, err := l.c.Subscribe(l.ctx, "perishable", client.Durable("work"))
	for err == nil {
		began, perishable := time.Now(), &message.Message{TTL: shortLife}
		if l.breaks(notExpired) {
			perishable.TTL = 0
		}
		var first, last client.Receipt
		first, err = p.Publish(l.ctx, perishable)
		for until := time.Now().Add(shortLife + late); err == nil && (last.ID == 0 || time.Now().Before(until)); {
			if !l.every(250*time.Millisecond) && (l.ctx.Err() != nil || perishable.TTL > 0) {
				return nil
			}
			if last, err = p.Publish(l.ctx, &message.Message{}); err == nil {
				l.step()
			}
			sleep(l.ctx, 50*time.Millisecond)
		}
		got := false
		for d := (client.Delivery{}); err == nil && d.ID() != last.ID; {
			if d, err = s.Receive(l.ctx); err == nil {
				got = got || d.ID() == first.ID
				err = except(d.Ack(), unsettled...)
			}
		}
		if err == nil {
			l.expect(!got, notExpired, unhealthy|timeStood, began, "gets %v more than %v after its end", first.ID, late)
		}
	}
	return err
}

// passStuckKey returns an actor that never settles the messages of one key. Those of another key must
// still arrive. From time to time the stuck key has more messages than a leader keeps in memory.
func passStuckKey() func(*life) error {
	const (
		flood, floodEvery = 110_000, time.Minute
		patience          = 30 * time.Second
	)
	var flooded time.Time // the lives of an actor follow each other
	return func(l *life) error {
		p, err := l.c.Publisher(l.ctx, "stuck")
		if err != nil {
			return err
		}
		s, err := l.c.Subscribe(l.ctx, "stuck", client.Durable("work"))
		for err == nil && l.every(100*time.Millisecond) {
			waiting, interval := 3, floodEvery*time.Duration(max(l.pace, 1))
			if time.Since(flooded) > interval && !slices.Contains(l.off, otherKeysFlow) {
				waiting, flooded = flood, time.Now()
			}
			for range waiting {
				p.PublishAsync(l.ctx, &message.Message{Key: "stuck"}) // the next Publish waits for it
			}
			for i, passed := 0, true; i < 10 && passed && err == nil && l.every(200*time.Millisecond); i++ {
				began := time.Now()
				var other client.Receipt
				if other, err = p.Publish(l.ctx, &message.Message{Key: "other"}); err != nil {
					break
				}
				l.step()
				if passed, err = receiveOther(l, s, other.ID, patience); err == nil {
					l.expect(passed, otherKeysFlow, unhealthy|timeStood, began, "waits for %v in vain, behind %d messages of another key", other.ID, waiting)
				}
			}
			if err == nil {
				_, err = admin.New(l.c).PurgeStore(l.ctx, "stuck", 0)
			}
		}
		return err
	}
}

// receiveOther acknowledges the messages of the key other up to an id. It reports whether they came in time.
func receiveOther(l *life, s *client.Subscription, id message.ID, patience time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(l.ctx, patience)
	defer cancel()
	for !l.breaks(otherKeysFlow) {
		d, err := s.Receive(ctx)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			break
		}
		var m message.Message
		if err == nil {
			m, err = d.Message()
		}
		if err == nil && m.Key == "other" {
			err = except(d.Ack(), unsettled...)
		} else if err == nil { // so that purged messages use no credit
			err = except(d.NackAfter(time.Hour), unsettled...)
		}
		if err != nil {
			return false, fmt.Errorf("wait for %v: %w", id, err)
		}
		if d.ID() == id {
			return true, nil
		}
	}
	return false, nil
}
