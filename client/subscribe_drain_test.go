package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
)

// A new leader does not answer settlements that need not be sent again: messages that
// were given back are free anyway, and deliveries of a lost state cannot be
// acknowledged. So Drain must not wait for an answer.
func TestDrainEndsWhenTheLeaderChanges(t *testing.T) {
	for name, settle := range map[string]func(*world, client.Delivery) error{
		"given back": func(_ *world, d client.Delivery) error { return d.Nack() },
		"state lost": func(w *world, d client.Delivery) error {
			w.with(func() { w.lineage++ })
			return d.Ack()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c := w.connect()
				defer closeAll(t, c)
				w.durable.add("0")
				s := subscribe(t, c)
				d := receive(t, s)
				w.durable.change(func() { w.durable.deaf = true })
				if err := settle(w, d); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				drained := make(chan error, 1)
				go func() { drained <- s.Drain(ctx) }()
				synctest.Wait()
				w.kill("s1")
				w.durable.change(func() { w.durable.deaf = false })
				w.lead("s2")
				if err := <-drained; err != nil {
					t.Error(err)
				}
			})
		})
	}
}
