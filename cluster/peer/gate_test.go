package peer

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// opened returns a queue whose connection takes at most n bytes of each write.
func opened(n int) (*controlQueue, *bytes.Buffer) {
	q, wire := newControlQueue(), &bytes.Buffer{}
	q.setOpen(true, func(b []byte) (int, bool) {
		wire.Write(b[:min(n, len(b))])
		return min(n, len(b)), n >= len(b)
	})
	return q, wire
}

func TestWhatIsLeftOfAFrameGoesFirst(t *testing.T) {
	q, wire := opened(30)
	e, m := heartbeat(1, 1, 2)
	ok, frame, n := q.put(e, m)
	if !ok || n != 1 {
		t.Fatalf("put: %v, %d messages", ok, n)
	}
	whole := bytes.Clone(frame)
	q.try(frame, q.waiting)
	if wire.Len() != 30 {
		t.Fatalf("%d bytes went out, want 30", wire.Len())
	}
	// More comes: it must wait, also after the buffers were swapped.
	for range 3 {
		if ok, frame, _ := q.put(e, m); !ok || frame != nil {
			t.Fatal("a sender may write behind half a frame")
		}
	}
	rest, next, n := q.take()
	if n != 3 || len(next) == 0 {
		t.Errorf("%d messages wait, want 3", n)
	}
	if got := append(wire.Bytes(), rest...); !bytes.Equal(got, whole) {
		t.Errorf("the frame is % x, want % x", got, whole)
	}
	q.leave(nil)
}

// TLS takes a whole frame, and keeps what the socket has not taken. The writer must send that.
func TestWriterCompletesWhatTLSHasKept(t *testing.T) {
	q := newControlQueue()
	q.setOpen(true, func(b []byte) (int, bool) { return len(b), false })
	_, frame, _ := q.put(heartbeat(1, 1, 2))
	if q.try(frame, q.waiting); len(q.wake) == 0 {
		t.Error("the writer is not woken")
	}
	if rest, _, _ := q.take(); rest == nil || len(rest) > 0 {
		t.Errorf("the writer gets the rest %#v, want an empty one", rest)
	}
}

func TestDeadlineServesManyFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d deadline
		var at time.Time
		sets := 0
		for i := range 1000 {
			timeout := time.Duration(5-i/999) * time.Second // the last one is shorter
			if err := d.renew(timeout, func(to time.Time) error { at, sets = to, sets+1; return nil }); err != nil {
				t.Fatal(err)
			}
			if left := time.Until(at); left < timeout || left > timeout+timeout/deadlineSlack {
				t.Fatalf("frame %d has %v, want about %v", i, left, timeout)
			}
			time.Sleep(100 * time.Microsecond)
		}
		if sets != 4 {
			t.Errorf("the deadline was set %d times in 100 ms, want 4", sets)
		}
	})
}

func TestNobodyWritesBehindAFrameThatFailed(t *testing.T) {
	q, _ := opened(1 << 20)
	q.take()
	q.leave(errors.New("stalled"))
	e, m := heartbeat(1, 1, 2)
	if ok, frame, _ := q.put(e, m); !ok || frame != nil {
		t.Error("a sender may write although the writer's frame was cut")
	}
}

// Echoes that arrive late, or not at all, are not mistaken for those of other clocks.
func TestEchoesFindTheirClock(t *testing.T) {
	l := &line{}
	for i := range uint64(2 * maxClocks) {
		l.sends(sentClock{wall: i, at: time.Duration(i)})
	}
	if len(l.clocks.sent) != maxClocks {
		t.Errorf("%d clocks are remembered", len(l.clocks.sent))
	}
	for _, c := range []struct {
		wall uint64
		ok   bool
	}{{0, false}, {2*maxClocks - 10, true}, {2*maxClocks - 12, false}, {2*maxClocks - 9, true}, {2*maxClocks - 9, false}} {
		if at, ok := l.answered(c.wall); ok != c.ok || ok && at != time.Duration(c.wall) {
			t.Errorf("echo of %d: left at %d, %v", c.wall, at, ok)
		}
	}
}
