package audit

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersOutlastAHungWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, 0, 0)
		r.queue.writing = true // a writer that does not return
		began := time.Now()
		for i := range maxQueued + 3 {
			r.Record(Record{Action: "SaveCluster", Object: strconv.Itoa(i), Outcome: Done})
		}
		if waited := time.Since(began); waited != patience {
			t.Errorf("the callers have waited for %v", waited)
		}
		r.writeQueued()
		r.Record(Record{Action: "afterwards", Outcome: Done})
		all := r.records(r.path)
		if len(all) != maxQueued+2 || all[maxQueued-1].Object != strconv.Itoa(maxQueued-1) || all[maxQueued].Missing != 3 {
			t.Errorf("%d records, and the last are %+v", len(all), all[len(all)-3:])
		}
	})
}
