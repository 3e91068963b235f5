package report

import (
	"cmp"
	"os"
	runtimemetrics "runtime/metrics"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/heap"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// runtimeMetrics are read from the Go runtime, in the order in which processStatus uses
// them.
var runtimeMetrics = []string{
	"/gc/heap/allocs:objects", "/gc/heap/allocs:bytes", "/gc/cycles/total:gc-cycles", "/sched/goroutines:goroutines",
	"/gc/heap/tiny/allocs:objects", // tiny objects, which the first metric leaves out because several share one block
	"/memory/classes/total:bytes", "/memory/classes/heap/released:bytes",
}

// processStatus returns what this process has done since it started. It only reads
// existing counters, so it adds no cost to publishing and delivery.
func (rep *Reporter) processStatus() *perdurepb.ProcessStatus {
	samples := make([]runtimemetrics.Sample, len(runtimeMetrics))
	for i, name := range runtimeMetrics {
		samples[i].Name = name
	}
	runtimemetrics.Read(samples)
	var values [7]uint64
	for i, v := range samples {
		if v.Value.Kind() == runtimemetrics.KindUint64 { // otherwise this runtime does not have the metric
			values[i] = v.Value.Uint64()
		}
	}
	resident, limit := heap.Memory(os.DirFS("/"))
	var disk, free uint64
	if !rep.diskHangs() {
		disk, free = datadir.DiskRoom(rep.Data)
	}
	return &perdurepb.ProcessStatus{
		Incarnation: rep.Process.Incarnation, UptimeMs: uint64(time.Since(rep.Process.Began).Milliseconds()), Fsyncs: rep.Engines.Syncs(),
		AllocatedObjects: values[0] + values[4], AllocatedBytes: values[1], GcCycles: values[2], Goroutines: values[3],
		MemoryBytes: cmp.Or(resident, values[5]-values[6]), MemoryLimitBytes: limit, DiskBytes: disk, DiskFreeBytes: free,
	}
}
