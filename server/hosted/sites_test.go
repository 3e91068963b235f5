package hosted

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
)

// Entry i has the time i seconds. Those of the second half are larger, so only a spread sample finds the size.
func TestLargeLagIsSampled(t *testing.T) {
	const last = 1_000_000
	reads := 0
	read := func(index uint64) ([]byte, error) {
		reads++
		return cluster.SealEntry(1, int64(index)*int64(time.Second), make([]byte, 72+200*(index/(last/2+1)))), nil
	}
	var lag perdurepb.ClusterSites
	measureLag(&lag, read, 10, 1, last, last*int64(time.Second))
	if lag.LagEntries != last-10 || lag.LagMs != (last-11)*1000 || lag.LastEntry != 10*int64(time.Second) || reads > lagEntries+2*nearEntries {
		t.Errorf("%v after %d reads", &lag, reads)
	}
	if want := uint64(200 * last); lag.LagBytes < want*9/10 || lag.LagBytes > want*11/10 {
		t.Errorf("%d bytes, want about %d", lag.LagBytes, want)
	}
}
