package meter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// gateway is one line of a meter, whose callers are pipes.
type gateway struct {
	*Meter
	t      *testing.T
	line   *Line
	client net.Conn
}

// caller is a request with the two ends of its stream.
type caller struct {
	Request
	near, far net.Conn
	ctx       context.Context
	stuck     bool // an interruption has no effect
	closed    sync.Once
}

func (c *caller) Interrupt(bool) {
	if !c.stuck {
		_ = c.near.Close()
	}
}

func (c *caller) leave() {
	_ = c.near.Close()
	synctest.Wait()
	c.closed.Do(c.Close)
}

// stall lets the request write an answer that nobody reads. The channel gets the error.
func (c *caller) stall() <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := c.Write(c.near, []byte("answer"))
		c.closed.Do(c.Close)
		result <- err
	}()
	synctest.Wait()
	return result
}

func withGateway(t *testing.T, test func(*testing.T, *gateway)) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Limit, slog.New(slog.DiscardHandler))
		t.Cleanup(func() {
			if m.Close(); m.Held() != 0 {
				t.Errorf("%d bytes are held in the end", m.Held())
			}
			for _, o := range append(m.rooms.places[:], m.rooms.bytes[:]...) {
				if o.mu.used != 0 || len(o.mu.tallies)+len(o.mu.stakes)+len(o.mu.queue) != 0 {
					t.Errorf("a room keeps %d of %d parties", o.mu.used, len(o.mu.tallies))
				}
			}
		})
		test(t, newGateway(t, m))
	})
}

func newGateway(t *testing.T, m *Meter) *gateway {
	client, server := net.Pipe()
	g := &gateway{m, t, m.Open(server), client}
	t.Cleanup(g.line.Close)
	return g
}

func (g *gateway) disconnected() bool { return g.client.SetDeadline(time.Time{}) != nil }

func (g *gateway) begin() *caller {
	c := new(caller)
	c.near, c.far = net.Pipe()
	g.line.Begin(&c.Request, 0, c)
	g.t.Cleanup(func() { c.closed.Do(c.Close) })
	return c
}

// enter returns a request with a place, or nil.
func (g *gateway) enter(k Kind, user, store string) *caller {
	c := g.begin()
	ctx, yield := context.WithCancelCause(g.t.Context())
	if c.ctx = ctx; c.Enter(ctx, k, Party{user, store}, yield) != nil {
		c.closed.Do(c.Close)
		return nil
	}
	return c
}

// fill takes all places that a party gets.
func (g *gateway) fill(k Kind, user, store string) (all []*caller) {
	for c := g.enter(k, user, store); c != nil; c = g.enter(k, user, store) {
		all = append(all, c)
	}
	return all
}

func TestRoom(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ada, again, bob := g.enter(Works, "ada", "a"), g.enter(Works, "ada", "a"), g.enter(Works, "bob", "a")
		if !ada.Fits(1<<30) || g.Held() != MostBytes/2 || again.Hold(t.Context(), 1<<20) == nil || !again.Fits(FreeBytes) || !bob.Fits(8<<20) {
			t.Fatal("the room does not keep its limits")
		}
		if !g.enter(Settles, "ada", "a").Fits(8 << 20) {
			t.Error("publishes take the memory for settling")
		}
		time.AfterFunc(time.Millisecond, func() { ada.Count(0) })
		if err := again.Hold(t.Context(), 1<<20); err != nil {
			t.Errorf("a request does not get the room that another one has left: %v", err)
		}
	})
}

func TestOneUserGetsHalfOfTheSlots(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		alice := g.fill(Administers, "alice", "")
		if len(alice) != MostAdministering/2 {
			t.Errorf("alice got %d slots", len(alice))
		}
		if alice[0].leave(); g.enter(Administers, "alice", "") == nil || g.enter(Administers, "bob", "") == nil {
			t.Error("a free slot is refused")
		}
	})
}

func TestEveryUserAndStoreHasAShare(t *testing.T) {
	for _, user := range []string{"", "ada"} {
		withGateway(t, func(t *testing.T, g *gateway) {
			g.SetPlaces(Works, 600)
			if got, want := len(g.fill(Works, user, "full")), map[string]int{"": 400, "ada": 300}[user]; got != want {
				t.Errorf("user %q got %d places at one store, want %d", user, got, want)
			}
			if len(g.fill(Works, user, "other")) < 70 || g.enter(Settles, user, "full") == nil {
				t.Errorf("user %q cannot use another store, or cannot settle", user)
			}
			for i := range 4 {
				if len(g.fill(Works, fmt.Sprint("user", i), fmt.Sprint("store", i))) == 0 {
					t.Errorf("newcomer %d has no place", i)
				}
			}
		})
	}
}

func TestWaitingPlacesAreOnlyLent(t *testing.T) {
	for _, parties := range [][2]Party{{{"", "a"}, {"", "b"}}, {{"ada", "a"}, {"bob", "a"}}, {{"ada", "a"}, {"ada", "b"}}} {
		withGateway(t, func(t *testing.T, g *gateway) {
			g.SetPlaces(Polls, 100)
			first := g.fill(Polls, parties[0].User, parties[0].Store)
			second, yielded := g.fill(Polls, parties[1].User, parties[1].Store), 0
			for _, c := range first {
				if errors.Is(context.Cause(c.ctx), ErrYielded) {
					yielded++
				}
			}
			if len(first) != 100 || len(second) < 49 || len(second) > 50 || yielded != len(second) {
				t.Errorf("%v: the first got %d places, the second %d, and %d requests ended", parties, len(first), len(second), yielded)
			}
		})
	}
}

// The search for a place to take back looks only at some of them.
func TestALargeRoomIsSharedToo(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		g.SetPlaces(Polls, 8*mostSearched)
		g.fill(Polls, "ada", "a")
		if got := len(g.fill(Polls, "bob", "b")); got < 4*mostSearched-1 {
			t.Errorf("the second user got %d places", got)
		}
	})
}

// Nothing tells these callers apart, but the longest wait.
func TestAStalledRequestLosesItsPlace(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		g.SetPlaces(Settles, 30)
		modest := g.enter(Settles, "", "b")
		spared := modest.stall()
		all := g.fill(Settles, "", "a")
		first := all[3].stall()
		time.Sleep(patience / 2)
		all[1].stall()
		if g.enter(Settles, "", "a") != nil {
			t.Error("a request has lost its place within the patience")
		}
		time.Sleep(patience)
		if g.enter(Settles, "", "a") == nil || !errors.Is(<-first, ErrStalled) || len(spared) > 0 || g.disconnected() {
			t.Error("the meter has not ended just the first request of that store")
		}
		all[1].leave()
		modest.leave()
	})
}

func TestAStalledRequestLosesItsMemory(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		modest, greedy := g.enter(Works, "bob", "b"), g.enter(Works, "ada", "a")
		modest.Count(1 << 20)
		greedy.Count(MostBytes)
		spared, ended := modest.stall(), greedy.stall()
		if err := g.enter(Works, "ada", "a").Hold(t.Context(), 1<<20); err != nil || !errors.Is(<-ended, ErrStalled) || len(spared) > 0 {
			t.Errorf("the meter has not ended just the greedy request: %v", err)
		}
		modest.leave()
	})
}

func TestAStuckConnectionIsClosed(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		c := g.enter(Works, "ada", "a")
		c.Count(MostBytes)
		c.stuck = true
		c.stall()
		if _ = g.enter(Works, "ada", "a").Hold(t.Context(), 1<<20); !g.disconnected() {
			t.Error("the connection stays")
		}
		c.leave()
	})
}

// paced gives 64 KiB each millisecond.
type paced struct{ io.Reader }

func (p paced) Read(b []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return p.Reader.Read(b[:min(len(b), 64<<10)])
}

// Their first parts alone are more than the user's share.
func TestGrowingBodiesDoNotWaitForEachOther(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		var reading sync.WaitGroup
		sent := make([]byte, 1<<20+1)
		for range 70 {
			c := g.enter(Works, "ada", "a")
			reading.Go(func() {
				defer c.closed.Do(c.Close)
				if body, err := c.ReadAll(t.Context(), paced{bytes.NewReader(sent)}, 4<<20, false); len(body) != len(sent) {
					t.Errorf("%d bytes: %v", len(body), err)
				}
			})
		}
		reading.Wait()
	})
}

func TestStrangersOfGatewaysShareTheAccount(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		idle := newGateway(t, g.Meter)
		idle.line.Received(1)
		time.Sleep(time.Millisecond)
		var callers []*caller
		for range strangerRequests + 10 {
			callers = append(callers, g.begin())
			callers[len(callers)-1].stall()
		}
		if len(g.line.mu.requests) != strangerRequests {
			t.Errorf("a connection without a login has %d requests", len(g.line.mu.requests))
		}
		user := g.enter(Works, "ada", "a") // now it may be a balancer's
		spared := user.stall()
		for g.Held() < StrangersLimit-2*callCost {
			callers = append(callers, g.begin())
			callers[len(callers)-1].stall()
		}
		for range 3 {
			newGateway(t, g.Meter).line.Received(1)
		}
		time.Sleep(2 * patience)
		if g.strangers.short() || !idle.disconnected() || g.disconnected() || len(spared) > 0 {
			t.Errorf("strangers hold %d bytes, or a user has suffered", g.Held())
		}
		for _, c := range append(callers, user) {
			_ = c.near.Close()
		}
		synctest.Wait()
	})
}

func TestALineWithoutALoginIsNotReadOn(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		for range strangerRequests + 1 {
			g.begin()
		}
		read := make(chan bool, 1)
		go func() {
			g.line.Received(1)
			read <- true
		}()
		if synctest.Wait(); len(read) > 0 {
			t.Error("the gateway reads more requests")
		}
		g.enter(Works, "ada", "a")
		<-read
	})
}

func TestASmallRequestAllocatesNothing(t *testing.T) {
	m := New(Limit, slog.New(slog.DiscardHandler))
	line, c, answer := m.Open(nil), new(caller), []byte("answer")
	if n := testing.AllocsPerRun(100, func() {
		c.Request = Request{}
		line.Begin(&c.Request, 100, c)
		defer c.Close()
		_, err := c.Write(io.Discard, answer)
		if err = errors.Join(err, c.Enter(t.Context(), Works, Party{"ada", "a"}, nil), c.Hold(t.Context(), 1<<20)); err != nil {
			t.Error(err)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// A transaction learns its store from its body. Its user's other requests wait for memory meanwhile.
func TestARequestKeepsItsMemoryWhenItMoves(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		first, second, full := g.enter(Works, "ada", "_"), g.enter(Works, "ada", "_"), g.enter(Works, "", "full")
		first.Count(MostBytes)
		waited := make(chan error)
		go func() { waited <- second.Hold(t.Context(), 1<<20) }()
		synctest.Wait()
		if err := first.Enter(t.Context(), Works, Party{"ada", "a"}, nil); err != nil || first.Held() < MostBytes/2 {
			t.Errorf("the request has %d bytes: %v", first.Held(), err)
		}
		first.leave()
		if err := <-waited; err != nil {
			t.Error(err)
		}
		full.Count(MostBytes)
		g.enter(Works, "", "full").Count(MostBytes / 4)
		if second.Enter(t.Context(), Works, Party{"ada", "full"}, nil) == nil {
			t.Error("a store gets more than its share")
		}
	})
}

// owned is a connection whose listener gives users a share.
type owned struct {
	net.Conn
	user string
}

func (o *owned) SetUser(user string) { o.user = user }

func TestAConnectionLearnsItsFirstUser(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		web, rpc := new(owned), new(owned)
		g.line = g.Open(web)
		conn, _, _ := g.Credentials(nil).ServerHandshake(rpc)
		for _, user := range []string{"ada", "bob"} {
			g.enter(Works, user, "a")
			call := &Call{conn: conn.(*Conn)}
			_ = call.Admit(func() error { call.SetUser(user); return nil })
		}
		if web.user != "ada" || rpc.user != "ada" {
			t.Errorf("the users are %q and %q", web.user, rpc.user)
		}
	})
}

// deaf begins a delivery of 15 MiB to a consumer that does not read. The channel gets the result.
func (g *gateway) deaf(ctx context.Context, user string) <-chan error {
	ctx, end := context.WithCancelCause(ctx)
	result := make(chan error, 1)
	c := &Consumer{Heartbeat: func() error { return nil }, Every: time.Second, End: end}
	go func() {
		result <- g.Feed(Delivers, Party{user, "a"}).Deliver(ctx, c, 15<<20, func(Grant) error {
			<-ctx.Done()
			return context.Cause(ctx)
		})
	}()
	synctest.Wait()
	return result
}

func TestAConsumerGivesWayToItsOwnUserOnlyAfterALongSilence(t *testing.T) {
	const transfer = 15 << 20 / stride * patience
	for _, tt := range []struct {
		user string
		want time.Duration
	}{{"ada", transfer + longSilence}, {"bob", transfer + patience}} {
		user, want := tt.user, tt.want
		withGateway(t, func(t *testing.T, g *gateway) {
			ctx, cancel := context.WithCancel(t.Context())
			defer synctest.Wait()
			defer cancel()
			first, second := g.deaf(ctx, "ada"), g.deaf(ctx, "ada")
			g.deaf(ctx, "eve") // claims less than ada, and leaves no room for a fourth
			began, heartbeats := time.Now(), time.Duration(0)
			c := &Consumer{Every: time.Second, Heartbeat: func() error {
				heartbeats++
				return nil
			}}
			err := g.Feed(Delivers, Party{user, "a"}).Deliver(t.Context(), c, 15<<20, func(Grant) error { return nil })
			synctest.Wait()
			waited := time.Since(began) // the time of the bubble passes only while all wait
			if err != nil || waited.Round(time.Second) != want || heartbeats < want/time.Second || len(first)+len(second) == 0 {
				t.Errorf("%s has waited %v, with %d heartbeats: %v", user, waited, heartbeats, err)
			}
		})
	}
}

func TestAStreamThatHasEndedWaitsForNoRoom(t *testing.T) {
	withGateway(t, func(t *testing.T, g *gateway) {
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		g.deaf(ctx, "ada")
		g.deaf(ctx, "ada")
		c := &Consumer{Every: time.Second, Heartbeat: func() error { return nil }, Ended: func() error { return io.EOF }}
		err := g.Feed(Delivers, Party{"ada", "a"}).Deliver(ctx, c, 15<<20, func(Grant) error { return nil })
		if !errors.Is(err, io.EOF) {
			t.Errorf("the delivery ends with %v", err)
		}
	})
}

// Some deliveries are always under way: of the same user, or of another one.
func TestSmallerDeliveriesDoNotKeepOutALargeOne(t *testing.T) {
	for _, flow := range []struct {
		user string
		size int64
	}{{"ada", 64 << 10}, {"ada", 1 << 20}, {"bob", 1 << 20}} {
		withGateway(t, func(t *testing.T, g *gateway) {
			g.rooms.bytes[Delivers].mu.most /= 3 // as at a small server
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			var flows sync.WaitGroup
			defer flows.Wait()
			defer cancel()
			deliver := func(user string, bytes int64, takes time.Duration) error {
				c := &Consumer{Every: time.Second, Heartbeat: func() error { return nil }}
				return g.Feed(Delivers, Party{user, user}).Deliver(ctx, c, bytes, func(Grant) error {
					time.Sleep(takes)
					return ctx.Err()
				})
			}
			for i := range time.Duration(12) {
				flows.Go(func() {
					for deliver(flow.user, flow.size, 100*time.Millisecond+i*7*time.Millisecond) == nil {
					}
				})
			}
			synctest.Wait()
			err := deliver("ada", 16<<20, 0)
			if err != nil {
				t.Errorf("beside deliveries of %v: %v", flow, err)
			}
		})
	}
}
