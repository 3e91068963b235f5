package streaming

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// The server checks for silence just when it begins to send a heartbeat. That the
// heartbeat is not sent yet does not show that the client does not read.
func TestASendThatHasJustBegunIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewLiveness(time.Second, 5*time.Second)
		p.full.Store(true)
		time.Sleep(time.Minute)
		err := p.send(func() error {
			if got := p.silence(); got != 0 {
				t.Errorf("silent for %v when the send began", got)
			}
			time.Sleep(2 * time.Second)
			if got := p.silence(); got != 2*time.Second {
				t.Errorf("silent for %v after 2 s of waiting for the client", got)
			}
			return nil
		})
		if got := p.silence(); err != nil || got != 0 {
			t.Errorf("silent for %v, %v", got, err)
		}
	})
}

func TestDeferredItemsWaitForCompany(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*Outbox[int])
		want int
	}{
		"nothing":      {func(*Outbox[int]) {}, 0},
		"another item": {func(o *Outbox[int]) { o.Put(2) }, 2},
		"a flush":      {(*Outbox[int]).Flush, 1},
		"a heartbeat":  {func(*Outbox[int]) { time.Sleep(time.Second) }, 1},
		"the end":      {func(o *Outbox[int]) { o.End(io.EOF) }, 1},
		"many others": {func(o *Outbox[int]) {
			for i := range mostDeferred - 1 {
				o.Defer(i)
			}
		}, mostDeferred},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, sent := NewOutbox[int](), make(chan int, 1)
			go func() {
				send := func(items []int) error { sent <- len(items); return nil }
				if err := transmit(t.Context(), o, NewLiveness(time.Second, time.Hour), send, func() error { return nil }); !errors.Is(err, io.EOF) && !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			}()
			o.Defer(1)
			synctest.Wait()
			c.then(o)
			synctest.Wait()
			got := 0
			if len(sent) > 0 {
				got = <-sent
			}
			if got != c.want {
				t.Errorf("after %s, %d items were sent together, want %d", name, got, c.want)
			}
		})
	}
}
