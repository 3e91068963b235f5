package audit

import (
	"sync"
	"time"
)

// The audit log usually shares its disk with the data. If that disk hangs, an operator must still be able to make a
// backup. So one goroutine writes, and a caller waits only a while for its record.
//
// Invariant: records keep their order and their time. A line counts those for which the queue had no room.
//
// Example: a write takes a minute. Its caller continues after 2 s, and later callers at once. The file then gets their records.

const (
	// patience is how long a caller waits for its record.
	patience = 2 * time.Second
	// maxQueued bounds the records that wait for a disk that hangs. Before that, each record has a caller that waits.
	maxQueued = 4096
)

// queue has the records that are not written yet.
type queue struct {
	sync.Mutex
	records []queued
	lost    int           // after these records
	written chan struct{} // closed when these records are written
	writing bool          // the writer runs
	late    bool          // a caller has given up since the writer took its last records
	closed  bool
}

type queued struct {
	Record
	at time.Time
}

// Record writes a record, unless it is one of too many refusals, or of too many of strangers. A nil Log writes nothing.
func (l *Log) Record(r Record) {
	if l == nil {
		return
	}
	written := l.enqueue(r)
	if written == nil {
		return
	}
	select {
	case <-written:
	case <-time.After(patience):
		l.queue.Lock()
		defer l.queue.Unlock()
		l.queue.late = l.queue.writing
	}
}

// enqueue returns a channel that is closed when the record is written, or nil if the caller must not wait.
func (l *Log) enqueue(r Record) <-chan struct{} {
	q := &l.queue
	q.Lock()
	defer q.Unlock()
	room := maxQueued
	if r.Stranger || r.Outcome == Refused {
		room /= 4 // refusals must not push out changes
	}
	switch {
	case q.closed:
		return nil
	case q.late && len(q.records) >= room:
		q.lost++
		return nil
	case len(q.records) == 0:
		q.written = make(chan struct{})
	}
	q.records = append(q.records, queued{r, l.options.Now()})
	if !q.writing {
		q.writing = true
		l.writer.Go(l.writeQueued)
	}
	if q.late {
		return nil
	}
	return q.written
}

// writeQueued is the writer. It ends when the queue is empty.
func (l *Log) writeQueued() {
	for q := &l.queue; ; {
		q.Lock()
		records, lost, written := q.records, q.lost, q.written
		q.records, q.lost, q.late, q.writing = nil, 0, false, len(records) > 0
		q.Unlock()
		if len(records) == 0 {
			return
		}
		for _, r := range records {
			l.write(r.Record, r.at)
		}
		if lost > 0 {
			l.main.write(Record{Action: "records lost", Outcome: Failed, Missing: lost}, records[len(records)-1].at)
		}
		close(written)
	}
}
