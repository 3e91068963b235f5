package route

import (
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// After a move to a renewed certificate, the earlier line takes no calls, and closes with its last one.
func TestEarlierLineClosesWhenUnused(t *testing.T) {
	t.Parallel()
	cfg := &Config{}
	c, err := newConnection("nowhere", cfg, New(cfg, "").newTransport) // it never connects
	if err != nil {
		t.Fatal(err)
	}
	old, err := c.take()
	if err != nil {
		t.Fatal(err)
	}
	next, err := c.newLine(0)
	if err != nil {
		t.Fatal(err)
	}
	c.mu.expires = time.Unix(1, 0)
	if next.expires = c.mu.expires; c.moveTo(next) {
		t.Error("the client moves to the same certificate")
	}
	if next.expires = time.Unix(2, 0); !c.moveTo(next) || c.First() != next.transport || old.GetState() == connectivity.Shutdown {
		t.Errorf("after the move, the earlier line is %v", old.GetState())
	}
	c.release(old).(grpc.OnFinishCallOption).OnFinish(nil)
	c.renewing.Wait()
	if old.GetState() != connectivity.Shutdown {
		t.Errorf("without calls, the earlier line is %v", old.GetState())
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}
