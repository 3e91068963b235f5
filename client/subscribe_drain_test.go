package client_test

import (
	"context"
	"errors"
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

// A program calls Drain at a signal, and closes its client when Consume has returned. Drain must not
// report success unless the server has confirmed all acknowledgements.
func TestDrainThatCloseEnds(t *testing.T) {
	for name, c := range map[string]struct{ acked, deaf, fails bool }{
		"confirmed":     {acked: true},
		"not confirmed": {acked: true, deaf: true, fails: true},
		"not settled":   {fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				conn := w.connect()
				w.durable.add("0")
				s := subscribe(t, conn)
				d := receive(t, s)
				w.durable.change(func() { w.durable.deaf = c.deaf })
				if c.acked {
					if err := d.Ack(); err != nil {
						t.Fatal(err)
					}
				}
				drained := make(chan error, 1)
				go func() { drained <- s.Drain(t.Context()) }()
				synctest.Wait()
				closeAll(t, conn)
				for when, err := range map[string]error{"before": <-drained, "after": s.Drain(t.Context())} {
					if (err != nil) != c.fails || errors.Is(err, client.ErrOutcomeUnknown) != c.fails || errors.Is(err, client.ErrClosed) != c.fails {
						t.Errorf("Drain %s Close: %v", when, err)
					}
				}
			})
		})
	}
}
