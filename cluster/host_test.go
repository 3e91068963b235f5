package cluster

import (
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func openHost(t *testing.T) *Host {
	h := OpenHost(HostOptions{Server: 1, Incarnation: 1, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	return h
}

// An echo contains the time at which its clock was sent, even if it is reported late.
func TestEchoIsAsOldAsItsClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openHost(t)
		h.PeerUp(2)
		left, before := time.Now(), h.now().Mono
		time.Sleep(time.Second)
		h.Wall(2, 0)
		h.Echo(2, left)
		if seen := h.seen(2); seen <= 0 || seen > before {
			t.Errorf("seen at %d, the clock left before %d", seen, before)
		}
	})
}

// sleeper is a group that is quiet at once. asked counts the calls of watch. told
// counts how often the host reported a server that is down, or silent for longer than
// the group's patience.
type sleeper struct {
	member
	asked, told atomic.Int64
}

func (s *sleeper) tick(int64) bool { return false }
func (s *sleeper) patience() int64 { return int64(500 * time.Millisecond) }
func (s *sleeper) peerDown(uint64) { s.told.Add(1) }
func (s *sleeper) watch(silence func(uint64, bool) int64) {
	s.asked.Add(1)
	if silence(2, false) >= s.patience() || silence(3, true) >= s.patience() {
		s.told.Add(1)
	}
}

func (h *Host) sleep(t *testing.T, group uint64) *sleeper {
	s := &sleeper{}
	if err := h.add(replicaKey{group, 1}, s); err != nil {
		t.Fatal(err)
	}
	h.arrive(s)
	return s
}

// The host does not check quiet groups again and again while a server is down. It tells
// each of them about the server, also those that become quiet later.
func TestServerThatIsDownCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openHost(t)
		pass := func(beats int, servers ...uint64) {
			for range beats {
				for _, s := range servers {
					h.Wall(s, 0)
					h.Echo(s, time.Now())
				}
				time.Sleep(Beat)
				synctest.Wait()
			}
		}
		h.PeerUp(2)
		h.PeerUp(3)
		pass(2, 2, 3)
		first := h.sleep(t, 1)
		if pass(20, 2, 3); first.asked.Load() != 1 || first.told.Load() != 0 {
			t.Errorf("all servers live: asked %d times, told %d", first.asked.Load(), first.told.Load())
		}
		pass(20, 3)
		if first.told.Load() == 0 {
			t.Error("not told of a server that is silent")
		}
		h.PeerDown(2)
		told, asked := first.told.Load(), first.asked.Load()
		h.Wall(2, 0) // of a connection that is about to end
		if pass(100, 3); first.asked.Load() != asked || told == 0 {
			t.Errorf("asked %d times more while a server is down", first.asked.Load()-asked)
		}
		late := h.sleep(t, 2)
		if pass(1, 3); late.told.Load() != 1 || late.asked.Load() != 1 {
			t.Errorf("went quiet while a server is down: asked %d times, told %d", late.asked.Load(), late.told.Load())
		}
		h.PeerUp(2)
		pass(1, 2, 3)
		again := h.sleep(t, 3)
		if pass(20, 2, 3); again.told.Load() != 0 {
			t.Error("told that a server is silent that is up again")
		}
	})
}

// The ticker stops while all groups are quiet, and starts when one of them wakes.
func TestTickerRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openHost(t)
		s := h.sleep(t, 1)
		time.Sleep(restMost / 2)
		synctest.Wait()
		h.mu.RLock()
		rests := h.mu.rests
		h.mu.RUnlock()
		if !rests || s.asked.Load() != 1 {
			t.Errorf("the ticker rests: %v; it asked a quiet group %d times", rests, s.asked.Load())
		}
		h.arrive(s)
		time.Sleep(tickEvery)
		synctest.Wait()
		if s.asked.Load() != 2 {
			t.Error("a group that came back was not ticked in time")
		}
	})
}

// A server sends keepalives as often as the group with the shortest election timeout
// needs.
func TestBeatFollowsPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openHost(t)
		for _, c := range []struct{ patience, beat time.Duration }{
			{math.MaxInt64, 2 * Beat}, {10 * Beat, 2 * Beat}, {7 * Beat, 7 * Beat / 5}, {3 * Beat, Beat},
		} {
			h.patience.Store(int64(c.patience))
			if got := h.Beat(); got != c.beat {
				t.Errorf("with a patience of %v the beat is %v, want %v", c.patience, got, c.beat)
			}
		}
	})
}
