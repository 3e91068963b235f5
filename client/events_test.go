package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
)

// heard has the events of a client in order.
type heard chan client.Event

func listen() (heard, client.Option) {
	h := make(heard, 1000)
	return h, client.OnEvent(func(e client.Event) { h <- e })
}

// elections are the events of a change of leader. Their number depends on how the election goes.
var elections = []string{client.EventLeaderChanged, client.EventUnavailable, client.EventAvailable}

// want waits for an event, and fails if another one comes before it.
func (h heard) want(t *testing.T, name, reason string) client.Event {
	t.Helper()
	limit := time.After(time.Minute)
	for {
		select {
		case e := <-h:
			t.Logf("%+v", e)
			if e.Time.IsZero() || e.Message == "" || e.Missed != 0 {
				t.Errorf("incomplete: %+v", e)
			}
			if e.Name == name && e.Reason == reason {
				return e
			}
			if !slices.Contains(elections, e.Name) {
				t.Fatalf("heard %+v, want %s %s", e, name, reason)
			}
		case <-limit:
			t.Fatalf("heard no %s %s", name, reason)
		}
	}
}

// wantSilence checks that nothing is repeated while nothing changes.
func (h heard) wantSilence(t *testing.T) {
	t.Helper()
	limit := time.After(1200 * time.Millisecond)
	for {
		select {
		case e := <-h:
			if !slices.Contains(elections, e.Name) {
				t.Errorf("heard %+v, want nothing", e)
			}
		case <-limit:
			return
		}
	}
}

// TestReconnectLoss breaks the connection of a publisher before the server has reported its
// messages as stored.
func TestReconnectLoss(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.noconfirm = true
		events, option := listen()
		c := w.connect(option)
		defer closeAll(t, c)
		p := publisher(t, c)
		for i := range 5 {
			if _, err := p.Publish(t.Context(), text(fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
		}
		w.kill("s1")
		w.lead("s2")
		if e := events.want(t, client.EventDataLoss, client.ReasonReconnect); e.Lost != 5 || e.Endpoint != "flights" {
			t.Errorf("%+v", e)
		}
		pass(time.Minute)
		for len(events) > 0 {
			if e := <-events; e.Name == client.EventDataLoss {
				t.Errorf("reported again: %+v", e)
			}
		}
		if err := p.Close(t.Context()); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("closed with %v, although the last messages may be lost", err)
		}
	})
}

// TestSlowEventFunction blocks the program's function. The client must work and close, and tell
// how many events were dropped.
func TestSlowEventFunction(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		free, missed, seen := make(chan struct{}), 0, 0
		c := w.connect(client.OnEvent(func(e client.Event) {
			<-free
			missed += e.Missed
			seen++
		}))
		p := publisher(t, c)
		const changes = 270   // the client keeps 256 events
		pass(2 * time.Second) // the client knows the first leader
		for i := range changes {
			w.lead([]string{"s2", "s1"}[i%2])
			pass(2 * time.Second)
		}
		if _, err := p.Publish(t.Context(), text("0")); err != nil {
			t.Error(err)
		}
		began := time.Now()
		closeAll(t, c)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("Close took %v", took)
		}
		close(free)
		synctest.Wait()
		if missed == 0 || seen+missed != changes {
			t.Errorf("%d events came and %d were missed, want %d in all", seen, missed, changes)
		}
	})
}

// TestEventFunctionCloses closes the client from within the program's function.
func TestEventFunctionCloses(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var c *client.Client
		closed := make(chan error, 1)
		c = w.connect(client.OnEvent(func(client.Event) {
			if c != nil {
				closed <- c.Close(context.Background())
			}
		}))
		subscribe(t, c)
		pass(2 * time.Second)
		w.lead("s2")
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
