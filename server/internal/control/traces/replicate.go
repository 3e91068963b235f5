package traces

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/spans"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// maxTimedWrites bounds the writes of a follower that are timed and not applied yet. A leader has
// fewer messages in flight. Beyond it, the oldest write gets no spans.
const maxTimedWrites = 1024

// replicaTrace records the replicate spans of one replica. It stands between the group and its log,
// and times the writes. When an entry is applied, its messages have ids, and get spans with the times
// of its write. So entries that an earlier process wrote get no spans again. Only turns of the group
// use it.
type replicaTrace struct {
	cluster.Log
	recorder *spans.Recorder
	service  *service.Core
	span     spans.Span // what all its spans have in common
	since    int64      // entries with an earlier stamp get no spans
	writes   []*timedWrite
}

// timedWrite is a write of entries to a follower's log.
type timedWrite struct {
	first, last uint64
	began       time.Time
	took        atomic.Int64 // set by the goroutine that completes the write
}

// Replicating returns the log that the group of a service must use.
func (t *Tracing) Replicating(log cluster.Log, svc *service.Core, h *hosted.Member, name string) cluster.Log {
	if t == nil {
		return log
	}
	r := &replicaTrace{Log: log, recorder: t.Recorder, service: svc, span: spans.Span{Kind: spans.Replicate, Cluster: name, Durability: h.Durability.String()}}
	if last, err := log.LastIndex(); err != nil || last == 0 {
		r.since = time.Now().UnixNano() // a new replica copies entries that its predecessor had
	}
	svc.OnApplied = r.applied
	return r
}

// Append implements [cluster.Log].
func (r *replicaTrace) Append(w cluster.Write, done func(here bool)) (waits bool) {
	if len(w.Entries) == 0 {
		return r.Log.Append(w, done)
	}
	if _, leads := r.service.Leads(); leads {
		return r.Log.Append(w, done)
	}
	timed := &timedWrite{first: w.Entries[0].GetIndex(), last: w.Entries[len(w.Entries)-1].GetIndex(), began: time.Now()}
	for n := len(r.writes); n > 0 && r.writes[n-1].last >= timed.first; n = len(r.writes) {
		// The entries of another leader replace these.
		if old := r.writes[n-1]; old.first < timed.first {
			old.last = timed.first - 1
		} else {
			r.writes = r.writes[:n-1]
		}
	}
	if len(r.writes) == maxTimedWrites {
		r.writes = slices.Delete(r.writes, 0, 1)
	}
	r.writes = append(r.writes, timed)
	return r.Log.Append(w, func(here bool) {
		timed.took.Store(int64(time.Since(timed.began)))
		done(here)
	})
}

// applied records the spans of an entry, if this process wrote it as a follower.
func (r *replicaTrace) applied(e cluster.Entry, results []store.Result) {
	for len(r.writes) > 0 && r.writes[0].last < e.Index {
		r.writes = slices.Delete(r.writes, 0, 1)
	}
	if len(r.writes) == 0 || r.writes[0].first > e.Index || e.Stamp < r.since {
		return
	}
	inflated := 0
	for i, command := range e.Commands {
		store.EachPosted(command, &results[i], func(p store.Posted) {
			if samples := r.recorder.Sampled(spans.Replicate, p.Batch, &inflated); samples != nil {
				r.record(r.writes[0], p, samples)
			}
		})
	}
}

func (r *replicaTrace) record(w *timedWrite, p store.Posted, samples []spans.Sample) {
	st, ok := r.service.Store(p.Store())
	if !ok {
		return // the same entry has deleted it
	}
	span := r.span
	span.Store, span.Copy = st.Name(), !p.ByPublisher()
	span.Start, span.End = w.began, w.began.Add(time.Duration(w.took.Load()))
	for _, span.Sample = range samples {
		span.ID = p.First + message.ID(span.Sample.At)
		r.recorder.Record(span)
	}
}
