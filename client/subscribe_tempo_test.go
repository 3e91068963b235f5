package client_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
)

func TestASubscriberAnnouncesItsTempo(t *testing.T) {
	for name, c := range map[string]struct {
		handle func(d client.Delivery, last bool)
		want   uint32
	}{
		"quick":                    {func(client.Delivery, bool) {}, 64},
		"a quarter millisecond":    {func(client.Delivery, bool) { time.Sleep(250 * time.Microsecond) }, 4},
		"slow":                     {func(client.Delivery, bool) { time.Sleep(5 * time.Millisecond) }, 1},
		"acknowledges, then works": {func(d client.Delivery, _ bool) { _ = d.Ack(); time.Sleep(5 * time.Millisecond) }, 1},
		"turns slow": {func(_ client.Delivery, last bool) {
			if last {
				time.Sleep(5 * time.Millisecond)
			}
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				const messages = 50
				conn := w.connect()
				defer closeAll(t, conn)
				s := subscribe(t, conn)
				go func() {
					_ = s.Consume(t.Context(), func(_ context.Context, d client.Delivery) error { // ends with the client
						c.handle(d, d.ID() == messages)
						return nil
					})
				}()
				for i := range messages {
					w.durable.add(fmt.Sprint(i))
					time.Sleep(10 * time.Millisecond)
				}
				w.with(func() {
					if first, last := w.credits[0].Burst, w.credits[len(w.credits)-1].Burst; first != 1 || last != c.want {
						t.Errorf("announced %d at first and %d at last, want 1 and %d", first, last, c.want)
					}
				})
			})
		})
	}
}

// The fake server holds an answer that may wait, as a server of 0.3.0 does. So the client must never let one wait.
func TestAWaitingProgramGetsItsAnswersAtOnce(t *testing.T) {
	for name, wait := range map[string]func(*testing.T, *client.Subscription) error{
		"Drain":   func(t *testing.T, s *client.Subscription) error { return s.Drain(t.Context()) },
		"Close":   func(t *testing.T, s *client.Subscription) error { return s.Close(t.Context()) },
		"AckSync": func(t *testing.T, s *client.Subscription) error { return receive(t, s).AckSync(t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				conn := w.connect()
				defer closeAll(t, conn)
				w.durable.add(numbered(2)...)
				s := subscribe(t, conn)
				if err := receive(t, s).Ack(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Millisecond)
				synctest.Wait()
				w.with(func() {
					if len(w.settles) != 1 || w.settles[0].Later {
						t.Errorf("settlements %v, want one whose answer must not wait", w.settles)
					}
				})
				began := time.Now() // of the fake clock
				if err := wait(t, s); err != nil || time.Since(began) > 0 {
					t.Errorf("%v after %v", err, time.Since(began))
				}
			})
		})
	}
}

// With an order by key, the next messages come only after the acknowledgements. A program without work must not hold these back.
func TestAwaitedAcknowledgementsLeaveWhenTheWorkIsDone(t *testing.T) {
	for _, awaited := range []bool{false, true} {
		for _, workers := range []int{1, 4} {
			inWorld(t, func(t *testing.T, w *world) {
				w.durable.awaited = awaited
				w.durable.add(numbered(3)...)
				conn := w.connect()
				defer closeAll(t, conn)
				s := subscribe(t, conn, client.Prefetch(100)) // or the workers would set it
				synctest.Wait()                               // the messages have arrived, and the first credit has left
				last := make(chan struct{})
				go func() {
					_ = s.Consume(t.Context(), func(_ context.Context, d client.Delivery) error { // ends with the client
						if d.ID() == 3 {
							<-last
						}
						return nil
					}, client.Workers(workers))
				}()
				sent := func() (some bool) {
					synctest.Wait() // the fake clock stands still
					w.with(func() { some = len(w.settles) > 0 })
					return some
				}
				if sent() {
					t.Errorf("awaited %v, %d workers: a settlement left while a handler was busy", awaited, workers)
				}
				if close(last); sent() != awaited {
					t.Errorf("awaited %v, %d workers: a settlement left at once: %v", awaited, workers, !awaited)
				}
			})
		}
	}
}
