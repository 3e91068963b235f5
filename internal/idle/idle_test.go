package idle

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAlarmLosesNoWake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wakers, rounds = 4, 500
		var posted atomic.Int64
		var handled int64 // of the loop
		a := NewAlarm()
		a.Start = func() {
			go func() {
				for sleeps := false; !sleeps; sleeps = a.Sleep() {
					<-a.C
					handled += posted.Swap(0)
				}
			}()
		}
		a.Start()
		for round := range int64(rounds) {
			for range wakers {
				go func() {
					posted.Add(1)
					a.Wake()
				}()
			}
			synctest.Wait()
			if handled != (round+1)*wakers {
				t.Fatalf("round %d: %d are handled", round, handled)
			}
		}
		a.Interrupt()
	})
}

// calls counts what a pulse asks of its streams.
type calls struct{ carried, overdue, lost atomic.Int64 }

func (c *calls) Carry()     { c.carried.Add(1) }
func (c *calls) Overdue()   { c.overdue.Add(1) }
func (c *calls) Lost(error) { c.lost.Add(1) }

func (c *calls) after(t *testing.T, d time.Duration, overdue, lost int64) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if c.overdue.Load() != overdue || c.lost.Load() != lost {
		t.Errorf("%d are overdue and %d lost, want %d and %d", c.overdue.Load(), c.lost.Load(), overdue, lost)
	}
}

// withResting runs a test with 100 streams that rest in both directions.
func withResting(t *testing.T, test func(*testing.T, *calls, []*Share)) {
	synctest.Test(t, func(t *testing.T) {
		var table Pulses
		c, shares := new(calls), make([]*Share, 100)
		for i := range shares {
			shares[i] = table.Join("peer", Times{Interval: time.Second, Overdue: 2150 * time.Millisecond, Timeout: 5 * time.Second}, c)
			shares[i].SetQuiet(true)
			shares[i].Heard(true)
		}
		test(t, c, shares)
		for _, s := range shares {
			s.Leave()
			s.Heard(true) // a receiver may run a little longer
		}
		if len(table.all) > 0 || !shares[0].pulse.mu.due.IsZero() {
			t.Error("the pulse outlives its streams")
		}
	})
}

func TestPulseKeepsTheTimesOfAStream(t *testing.T) {
	withResting(t, func(t *testing.T, c *calls, shares []*Share) {
		for i := range 11 {
			c.after(t, 950*time.Millisecond, 0, 0)
			shares[i].Heard(true)
		}
		if got := c.carried.Load(); got != 10*carriers {
			t.Errorf("%d heartbeats in ten seconds", got)
		}
		shares[0].Heard(false)
		c.after(t, 2150*time.Millisecond-1, 0, 0)
		shares[0].Heard(false) // a busy stream stands for no other
		shares[0].LoseAll(errors.New("its own trouble"))
		c.after(t, 1, 1, 0)
		c.after(t, 2850*time.Millisecond-1, 1, 0)
		c.after(t, 1, 1, 99)
	})
}

func TestOwnPauseIsNoSilence(t *testing.T) {
	withResting(t, func(t *testing.T, c *calls, shares []*Share) {
		p := shares[0].pulse
		p.mu.timer.Stop()
		time.Sleep(time.Minute)
		p.tick()
		c.after(t, time.Second, 0, 0)
		c.after(t, 3*time.Second, 1, 100)
	})
}

func TestRampLetsOthersPassThoseThatFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Ramp
		var all sync.WaitGroup
		var searching atomic.Int64
		ctx, cancel := context.WithCancel(t.Context())
		for range 3 * RampWidth {
			all.Go(func() {
				_ = r.Pass(ctx, "a", func(failed func(error)) error { // it returns nil
					for ctx.Err() == nil {
						if n := searching.Add(1); n > RampWidth {
							t.Errorf("%d search at once", n)
						}
						time.Sleep(time.Second)
						searching.Add(-1)
						failed(nil)
					}
					return nil
				})
			})
		}
		synctest.Wait()
		for _, next := range []struct {
			endpoint string
			waits    time.Duration
		}{{"b", 0}, {"a", 3 * rampPatience}} {
			began := time.Now()
			err := r.Pass(ctx, next.endpoint, func(func(error)) error { return nil })
			if err != nil || time.Since(began) != next.waits {
				t.Errorf("endpoint %s: %v after %v", next.endpoint, err, time.Since(began))
			}
		}
		cancel()
		all.Wait()
		if len(r.endpoints) > 0 {
			t.Error("the ramp keeps an endpoint")
		}
	})
}

func TestManyStreamsEndOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const streams = 5000
		var table Pulses
		var ended atomic.Int64
		for range streams {
			defer table.Join("peer", Times{}, nil).Leave()
		}
		for range streams {
			Spread(5*time.Second, func() { ended.Add(1) })
		}
		time.Sleep(100 * time.Millisecond)
		early := ended.Load()
		time.Sleep(900 * time.Millisecond)
		if early > streams/5 || ended.Load() != streams {
			t.Errorf("%d have ended after a tenth of a second, and %d after a second", early, ended.Load())
		}
	})
}
