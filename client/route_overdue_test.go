package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// soon is how long a client may need to move to a leader that was elected while its old
// one hangs. The timeout of the old one is much longer.
const soon = time.Second

// The leader hangs while its connections stay open. The client finds the next leader soon
// after the election, and not only when the timeout is over.
func TestHungLeaderIsLeft(t *testing.T) {
	const election = 1200 * time.Millisecond
	for name, use := range map[string]func(*testing.T, *client.Client, *client.Publisher, *client.Subscription, client.Delivery) error{
		"publish": func(t *testing.T, _ *client.Client, p *client.Publisher, _ *client.Subscription, _ client.Delivery) error {
			_, err := p.Publish(t.Context(), text("1"))
			return err
		},
		"acknowledge": func(t *testing.T, _ *client.Client, _ *client.Publisher, _ *client.Subscription, d client.Delivery) error {
			return d.AckSync(t.Context())
		},
		"open": func(t *testing.T, c *client.Client, _ *client.Publisher, _ *client.Subscription, _ client.Delivery) error {
			_, err := c.Publisher(t.Context(), "flights")
			return err
		},
	} {
		for _, addresses := range []string{"s1,s2,s3", "s1"} {
			t.Run(name+"/"+addresses, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					c, err := client.Connect(t.Context(), addresses, client.WithDialer(w.dial))
					if err != nil {
						t.Fatal(err)
					}
					defer closeAll(t, c)
					p := publisher(t, c)
					w.durable.add("0")
					s := subscribe(t, c)
					d := receive(t, s)
					w.freeze("s1")
					time.AfterFunc(election, func() { w.lead("s2") })
					began := time.Now()
					if err := use(t, c, p, s, d); err != nil {
						t.Fatal(err)
					}
					if took := time.Since(began); took < election || took > election+soon {
						t.Errorf("it took %v after an election of %v", took, election)
					}
				})
			})
		}
	}
}

// A subscriber that only waits for messages notices that heartbeats are missing.
func TestHungLeaderOfAnIdleSubscriber(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		s := subscribe(t, c)
		pass(10 * time.Second)
		w.freeze("s1")
		began := time.Now()
		w.lead("s2")
		w.durable.add("0")
		receive(t, s)
		if took := time.Since(began); took > 3*heartbeatMillis*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}

// While the leader answers in time, clients ask no other server.
func TestNoQuestionsWithoutDoubt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		p, s := publisher(t, c), subscribe(t, c)
		resolves := func() (n int) {
			w.with(func() { n = w.resolves })
			return n
		}
		before := resolves()
		w.with(func() {
			w.onBatch = func(*perdurepb.PublishRequest) verdict { return verdict{pause: 300 * time.Millisecond} }
		})
		for i := range 60 {
			if _, err := p.Publish(t.Context(), text(fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
			w.durable.add("0")
			if err := receive(t, s).AckSync(t.Context()); err != nil {
				t.Fatal(err)
			}
			pass(time.Duration(i) * 77 * time.Millisecond)
		}
		if n := resolves() - before; n != 0 {
			t.Errorf("the client asked %d times who leads", n)
		}
	})
}

// A leader that is only slow keeps its clients, and even those that retry nothing get their
// answers.
func TestSlowLeaderIsKept(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect(client.WithRetry(client.RetryNever))
		defer closeAll(t, c)
		p := publisher(t, c)
		w.freeze("s1")
		time.AfterFunc(3*time.Second, func() { w.thaw("s1") })
		if _, err := p.Publish(t.Context(), text("0")); err != nil {
			t.Error(err)
		}
		w.with(func() {
			if len(w.opened) != 1 {
				t.Errorf("streams were opened at %v", w.opened)
			}
		})
	})
}

// If no other server knows a leader, the client waits until the timeout of its server is
// over, and then for an election.
func TestSilentLeaderWithoutSuccessor(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect(client.WithRetry(client.RetryNever))
		defer closeAll(t, c)
		p := publisher(t, c)
		w.freeze("s1")
		began := time.Now()
		_, err := p.Publish(context.Background(), text("0"))
		if !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("%v", err)
		}
		if took := time.Since(began); took < (timeoutMillis-heartbeatMillis)*time.Millisecond || took > (timeoutMillis+heartbeatMillis)*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}

func (w *world) commitTime() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.commit
}

// With slow disks, a new session takes longer than the client waits for a silent server.
func TestASlowLeaderGetsTimeToOpenAStream(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.with(func() { w.commit = 5 * time.Second })
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		_, err := c.Publish(ctx, "flights", text("1"))
		if err != nil {
			t.Error(err)
		}
	})
}
