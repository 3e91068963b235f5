package store

import (
	"fmt"
	"io"
	"time"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// A batch has each delay as a delivery time, which was right at the publish. But delays stand still during an outage, and do not
// follow a clock that is set. So readers get the time at which a running delay will really end. For example, a message with a delay
// of an hour is published at 10:00, and the servers are down for two hours. Its batch says 11:00, and readers get 13:00.

// delaySlack is the least error that readers get corrected. A calendar rounds its times, so smaller ones mean nothing.
const delaySlack = 4 * durable.CalendarStep

// delayError returns by how much a delay ends after its written delivery time.
func delayError(written, end int64) int64 {
	if by := end - written; written > 0 && max(by, -by) >= delaySlack {
		return by
	}
	return 0
}

// RunningDelays describes the messages of one batch whose delays have not ended. All their delivery times have the same error.
type RunningDelays struct {
	first message.ID // of the batch
	runs  []Range
	end   int64 // T at which the delay of the first message of runs ends
}

// RunningDelays returns those of the messages that a reader has found in a store.
func (m *Machine) RunningDelays(store uint64, f *Found) RunningDelays {
	s, d := m.store(store), RunningDelays{first: f.First}
	if s == nil || s.ext == nil {
		return d
	}
	for _, r := range f.Runs {
		for from := r.First; ; {
			id, n, ok := s.ext.delayed.set.NextRun(from)
			if !ok || id > r.Last {
				break
			}
			from = id + message.ID(n)
			d.runs = append(d.runs, Range{id, min(from-1, r.Last)})
		}
	}
	if len(d.runs) > 0 {
		at, _ := s.ext.delayed.TimeOf(d.runs[0].First)
		d.end = m.time + at - m.now(s)
	}
	return d
}

// Moved returns the messages of the batch whose delays do not end at their delivery times, and by how many nanoseconds they end later.
func (d RunningDelays) Moved(batch []byte) (ids []Range, by int64) {
	if len(d.runs) == 0 {
		return nil, 0
	}
	b, err := message.ParseBatch(batch)
	if err != nil {
		return nil, 0 // the reader reports the damage
	}
	_, written, _ := b.Control(int(d.runs[0].First - d.first))
	by = delayError(written, d.end)
	if by == 0 {
		return nil, 0
	}
	return d.runs, by
}

// SavedDelays has the running delays of a saved state.
type SavedDelays struct {
	time   int64                       // T of the state
	stores map[string]*storeExtensions // only their clocks and delays; for look-ups only
}

// ReadSavedDelays reads a state that [statefile.Verify] has checked. The format has the delays behind the messages.
func ReadSavedDelays(in io.Reader) (*SavedDelays, error) {
	r, err := statefile.NewReader(in)
	if err != nil {
		return nil, err
	}
	about := r.Manifest()
	d := &SavedDelays{time: about.Time, stores: map[string]*storeExtensions{}}
	if Level(about.Level) < LevelSteady {
		return d, nil
	}
	for i := range about.Stores {
		d.stores[about.Stores[i].Name] = new(storeExtensions)
	}
	return d, r.Each(func(record statefile.Record) (err error) {
		p, ok := record.(*statefile.Page)
		if !ok || p.Durable || int64(p.Owner) >= int64(len(about.Stores)) {
			return nil
		}
		name := about.Stores[p.Owner].Name
		switch p.Kind {
		case pageClock:
			err = d.stores[name].clock.LoadPage(p.Number, p.Value)
		case pageDelayed:
			err = d.stores[name].delayed.Calendar.LoadPage(p.Number, p.Value)
		}
		if err != nil {
			return &statefile.Error{Code: statefile.Altered, Reason: fmt.Sprintf("store %s, page %d of kind %d: %v", name, p.Number, p.Kind, err)}
		}
		return nil
	})
}

// Postponed returns by how much the delay of a message ends after its delivery time, as of the save.
func (d *SavedDelays) Postponed(m *statefile.Message) time.Duration {
	x := d.stores[m.Store]
	if x == nil || m.DeliverAt.IsZero() {
		return 0
	}
	at, ok := x.delayed.TimeOf(m.ID)
	if !ok {
		return 0
	}
	end := d.time + at - x.clock.shift // a file has the store's time there
	return time.Duration(delayError(m.DeliverAt.UnixNano(), end))
}
