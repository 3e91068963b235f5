package client

import (
	"testing"
	"time"
)

// The estimate follows the time of the cluster, whatever the clock of this computer says.
func TestClockFollowsTheCluster(t *testing.T) {
	var c clusterClock
	c.set(time.Now().Add(-48 * time.Hour).UnixNano())
	if behind := time.Since(c.now()); behind < 47*time.Hour || behind > 49*time.Hour {
		t.Errorf("the estimate is %v behind, want 48 hours", behind)
	}
	c = clusterClock{}
	c.set(0) // a server of an earlier version
	if d := time.Until(c.now()); d > time.Minute || d < -time.Minute {
		t.Errorf("without the time of the cluster it is %v off", d)
	}
}

// Extensions go out before settlements, and not again on the next stream.
func TestExtensionsAreSentOnce(t *testing.T) {
	g := new(ledger)
	g.extended = append(g.extended, nack{idRange: idRange{3, 3}, delay: 1500 * time.Microsecond})
	g.ack(1)
	g.nack(nack{idRange: idRange{2, 2}, release: true})
	frames := g.flush()
	if len(frames) != 2 || len(frames[0].Settle.Extensions) != 1 || frames[0].Settle.Extensions[0].ForMs != 2 || frames[0].Settle.Token != 0 {
		t.Fatalf("%v", frames)
	}
	if nacks := frames[1].Settle.Nacks; len(nacks) != 1 || !nacks[0].Release {
		t.Errorf("%v", frames[1])
	}
	g.extended = append(g.extended, nack{idRange: idRange{3, 3}, delay: time.Second})
	g.restart()
	for _, f := range g.flush() {
		if len(f.GetSettle().GetExtensions()) > 0 {
			t.Errorf("%v on another stream", f)
		}
	}
}
