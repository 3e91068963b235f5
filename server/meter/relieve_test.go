package meter

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// transact asks for a total in steps of 1 MiB, as a connection does that fills a transaction. It then frees all.
func (c *caller) transact(total int64) (err error) {
	defer c.closed.Do(c.Close)
	for held := int64(0); held < total && !errors.Is(err, ErrGaveWay); {
		err = c.Extend(c.ctx, held+1<<20)
		if err == nil {
			held += 1 << 20
			time.Sleep(time.Millisecond)
		}
	}
	return err
}

func TestRequestsThatWaitForEachOtherEnd(t *testing.T) {
	for _, tt := range []struct {
		callers int
		each    int64
		giveWay bool
	}{{4, 60 << 20, true}, {20, 50 << 20, true}, {20, 10 << 20, false}} {
		withGateway(t, func(t *testing.T, g *gateway) {
			results := make(chan error)
			for range tt.callers {
				c := g.enter(Works, "", "a")
				go func() { results <- c.transact(tt.each) }()
			}
			committed := 0
			for range tt.callers {
				select {
				case err := <-results:
					if err == nil {
						committed++
					}
				case <-time.After(time.Minute):
					t.Fatalf("%+v: the requests wait for ever", tt)
				}
			}
			if committed == 0 || (committed < tt.callers) != tt.giveWay {
				t.Errorf("%+v: %d have committed", tt, committed)
			}
		})
	}
}

func TestNobodyGivesWayWhileARequestMayFinish(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		blocked := g.enter(Works, "", "a") // by a full store, for example
		blocked.Count(MostBytes / 8 * 7)
		time.AfterFunc(time.Hour, func() { blocked.Count(0) })
		results := make(chan error)
		for range 2 {
			c := g.enter(Works, "", "a")
			c.Count(1 << 20)
			go func() { results <- c.transact(20 << 20) }()
		}
		if err := errors.Join(<-results, <-results); err != nil {
			t.Error(err)
		}
	})
}

func TestStalledWorkersDelayOnlyLargeDeliveries(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		for range 4 {
			worker := g.enter(Delivers, "ada", "a")
			worker.Count(DeliveryBytes / 8)
			worker.Expect(false)
		}
		job := g.deaf(ctx, "ada")
		began := time.Now() // the time of the bubble passes only while all wait
		c := &Consumer{Every: time.Second, Heartbeat: func() error { return nil }}
		err := g.Feed(Delivers, Party{"ada", "a"}).Deliver(ctx, c, 300<<10, func(Grant) error { return nil })
		if waited := time.Since(began); err != nil || waited > 2*patience {
			t.Errorf("the other consumer has waited %v: %v", waited, err)
		}
		if waits := g.LongWaits(); len(waits) != 0 {
			t.Errorf("short waits show: %v", waits)
		}
		time.Sleep(LongWait)
		waits := g.LongWaits()
		if len(job) != 0 || len(waits) != 1 || waits[0].Party != (Party{"ada", "a"}) || waits[0].Calls != 1 {
			t.Errorf("the large job does not show as waiting: %v", waits)
		}
		cancel()
		<-job
		if waits := g.LongWaits(); len(waits) != 0 {
			t.Errorf("a wait shows after its end: %v", waits)
		}
	})
}

func TestAFeedReservesWhatALoadNeeds(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		var reserved []int64
		err := g.Feed(Delivers, Party{"ada", "a"}).Load(t.Context(), func(room Grant) error {
			used, _ := g.Bytes(Delivers)
			reserved = append(reserved, used>>20)
			return errors.Join(room.Check(stride), room.Check(1<<20), room.Check(8<<20))
		})
		if err != nil || !slices.Equal(reserved, []int64{0, 2, 16}) {
			t.Errorf("the loads had %v MiB: %v", reserved, err)
		}
	})
}

func TestAStreamWithoutHeartbeatsIsRefused(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		g.deaf(ctx, "ada")
		g.deaf(ctx, "ada")
		err := g.Feed(Delivers, Party{"ada", "a"}).Deliver(ctx, &Consumer{}, 0, func(room Grant) error { return room.Check(15 << 20) })
		if !errors.Is(err, errNoMemory) {
			t.Errorf("the delivery ends with %v", err)
		}
	})
}

func TestAnAnswerKeepsItsRoomUntilItHasLeft(t *testing.T) {
	for name, end := range map[string]func(*Conn){"sent": func(c *Conn) { c.end(1) }, "disconnected": (*Conn).disconnect} {
		withGateway(t, func(t *testing.T, g *gateway) {
			conn := &Conn{Conn: g.client, meter: g.Meter, closed: make(chan struct{}), proof: newProof()}
			conn.proof.hear(conn.proof.asked)
			call := &Call{conn: conn, opened: true}
			conn.open = map[uint32]*Call{1: call}
			err := g.Feed(Delivers, Party{"ada", "a"}).Answer(context.WithValue(t.Context(), callKey{}, call), 8<<20, func(Grant) error { return nil })
			before, _ := g.Bytes(Delivers)
			end(conn)
			synctest.Wait()
			if after, _ := g.Bytes(Delivers); err != nil || before < 16<<20 || after != 0 {
				t.Errorf("%s: the answer had %d bytes, and then %d: %v", name, before, after, err)
			}
		})
	}
}

func TestAnAnswerToAGatewayKeepsItsRoomUntilTheCallEnds(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ctx, end := context.WithCancel(t.Context())
		err := g.Feed(Delivers, Party{"ada", "a"}).Answer(ctx, 8<<20, func(Grant) error { return nil })
		before, _ := g.Bytes(Delivers)
		end()
		synctest.Wait()
		if after, _ := g.Bytes(Delivers); err != nil || before < 16<<20 || after != 0 {
			t.Errorf("the answer had %d bytes, and then %d: %v", before, after, err)
		}
	})
}

func TestOnlyFewRelayedRequestsWait(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		defer calls.Wait()
		defer cancel()
		var admitted, refused atomic.Int32
		for range 100 {
			calls.Go(func() {
				_, err := g.Feed(Arrives, Party{User: "ada"}).Hold(ctx, 4<<20)
				if err == nil {
					admitted.Add(1)
				}
				if errors.Is(err, errNoMemory) {
					refused.Add(1)
				}
			})
			synctest.Wait()
		}
		if waiting := 100 - admitted.Load() - refused.Load(); waiting != mostArriving {
			t.Errorf("%d requests wait, and %d were refused", waiting, refused.Load())
		}
		if _, err := g.Feed(Arrives, Party{User: "bob"}).Hold(ctx, 2<<20); err != nil {
			t.Errorf("another user: %v", err)
		}
	})
}

// Twenty consumers each take a second for one message after another, so the line of deliveries is always long.
func TestAReaderDoesNotWaitBehindAllDeliveries(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ctx, cancel := context.WithCancel(t.Context())
		var flows sync.WaitGroup
		defer flows.Wait()
		defer cancel()
		for range 20 {
			flows.Go(func() {
				c := &Consumer{Every: time.Second, Heartbeat: func() error { return nil }}
				for ctx.Err() == nil {
					_ = g.Feed(Delivers, Party{"ada", "a"}).Deliver(ctx, c, 15<<20, func(Grant) error { // it fails only at the end
						time.Sleep(time.Second)
						return nil
					})
				}
			})
		}
		time.Sleep(5500 * time.Millisecond)
		if err := g.Feed(Delivers, Party{"ada", "a"}).Load(ctx, func(room Grant) error { return room.Check(15 << 20) }); err != nil {
			t.Error(err)
		}
	})
}
