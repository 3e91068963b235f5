package messaging

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

func TestInboxAbsent(t *testing.T) {
	for name, tt := range map[string]struct {
		until        time.Time
		early, again bool
	}{
		"closed":                  {time.Time{}, true, false},
		"just lost":               {time.Now().Add(time.Hour), false, true},
		"lost long ago":           {time.Now().Add(-time.Hour), false, false},
		"lost in an earlier term": {time.Now().Add(-time.Hour), true, true},
	} {
		var x inboxes
		in := new(inbox)
		if o := x.route(in.key, nil, routed{}, tt.early); o.GetAgain() != tt.early {
			t.Errorf("never opened, early %v: %v", tt.early, o)
		}
		x.add(in)
		x.remove(in, tt.until)
		if o := x.route(in.key, nil, routed{}, tt.early); o.GetAgain() != tt.again {
			t.Errorf("%s: %v", name, o)
		}
	}
}

func TestInboxLimits(t *testing.T) {
	var x inboxes
	var all []*inbox
	replier, total := streaming.NewOutbox[*perdurepb.ReplyOutcome](), 0
	memory := make([]byte, allInboxBytes/4)
	for i, tt := range []struct{ size, fit int }{
		{1, inboxReplies}, {inboxBytes / 4, 3}, {len(memory), 1}, {len(memory), 1}, {len(memory), 1}, {len(memory), 0},
	} {
		in := &inbox{key: inboxKey{store: uint64(i)}, out: streaming.NewOutbox[*perdurepb.Reply]()}
		x.add(in)
		all, total = append(all, in), total+tt.fit
		for j := range tt.fit + 1 {
			if o := x.route(in.key, &perdurepb.Reply{Batch: memory[:tt.size]}, routed{replier: replier}, false); o.GetAgain() != (j == tt.fit) {
				t.Fatalf("inbox %d, reply %d: %v", i, j, o)
			}
		}
	}
	for _, in := range all {
		x.remove(in, time.Time{})
	}
	if outcomes, _ := replier.Take(nil); len(outcomes) != total || x.mu.bytes != 0 {
		t.Errorf("%d outcomes for %d replies, and %d bytes are left", len(outcomes), total, x.mu.bytes)
	}
	for i := range 2 * mostAbsent {
		in := &inbox{key: inboxKey{store: uint64(i)}}
		x.add(in)
		x.remove(in, time.Time{})
	}
	if len(x.mu.absent) != mostAbsent {
		t.Errorf("%d ended inboxes are remembered", len(x.mu.absent))
	}
}

func TestInboxesShrinkWithTheMemory(t *testing.T) {
	x := inboxes{divisor: 16}
	if !x.fits(streaming.MaxReceive) {
		t.Error("the largest reply never fits")
	}
	x.mu.bytes = leastInboxBytes
	if x.fits(1<<20) || !x.fits(1000) {
		t.Error("beside large replies, only small ones must fit")
	}
}
