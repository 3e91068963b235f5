package dispatch

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// failed is the place of a message whose delivery failed.
func (m *model) failed(p place) place {
	if m.rules.Backoff {
		return place{state: delayed, ended: p.ended + 1, nacked: true}
	}
	return place{state: returned, ended: p.ended + 1, nacked: true}
}

// propose proposes releases, or holds if there is a back-off.
func (m *model) propose(runs []Range) {
	if m.rules.Backoff {
		m.holds = append(m.holds, runs...)
	} else {
		m.releases = append(m.releases, runs...)
	}
}

// record applies the holds. They follow the releases that were proposed before them.
func (m *model) record() {
	if len(m.releases) > 0 {
		return
	}
	for _, r := range m.holds {
		m.rec.release(r.First, r.Last)
		if m.rng.IntN(4) > 0 {
			for id := r.First; id <= r.Last; id++ {
				m.rec.hidden[id] = m.rec.contains(id)
			}
		}
		m.d.Recorded(r.First, r.Last)
		for id := r.First; id <= r.Last; id++ {
			switch p, ok := m.at[id]; {
			case ok && p.state == delayed && p.due == 0:
				delete(m.at, id)
			case ok && p.state == parked && p.ended > 0:
				p.ended--
				m.at[id] = p
			}
		}
		m.revealed(r.First, r.Last)
	}
	m.holds = nil
}

// revealed notes which ids are available again that were in no place.
func (m *model) revealed(first, last message.ID) {
	for id := first; id <= min(last, m.rec.top); id++ {
		if _, known := m.at[id]; !known && m.rec.contains(id) && !m.rec.hidden[id] && id < m.d.lanes[0].cursor {
			m.at[id] = place{state: returned, nacked: true}
		}
	}
}

// ripe lets the time of some hidden messages come.
func (m *model) ripe() {
	first, last := m.someRange()
	for id := first; id <= min(last, m.rec.top); id++ {
		delete(m.rec.hidden, id)
	}
	m.d.Ripe(first, last)
	m.revealed(first, last)
}

// hand gives messages back uncounted, or gives a subscriber more time.
func (m *model) hand() {
	sub := m.anySub()
	first, last := m.someRange()
	verdict, until := OK, int64(0)
	if m.rng.IntN(2) == 0 {
		until = m.now + m.rng.Int64N(5*TimeoutStep)
	}
	if m.subs[sub] == nil {
		verdict = NotOwner
	}
	for id, p := range m.at {
		switch {
		case m.subs[sub] == nil || p.state != held || id < first || id > last:
		case p.sub != sub:
			verdict = NotOwner
		case until != 0:
			if p.due != 0 {
				p.due = (until + TimeoutStep - 1) / TimeoutStep * TimeoutStep
				m.at[id] = p
			}
		default:
			m.subs[sub].held--
			m.at[id] = place{state: returned, ended: p.ended, nacked: true}
		}
	}
	var got Verdict
	if until != 0 {
		got = m.d.Extend(sub, first, last, m.now, until)
	} else {
		got = m.d.Release(sub, first, last)
	}
	if got != verdict {
		m.t.Fatalf("%d-%d of %d: verdict %d, want %d", first, last, sub, got, verdict)
	}
}

// expire ends delays and deliveries whose time has come, and returns the latter.
func (m *model) expire() (late []message.ID) {
	for id, p := range m.at {
		switch {
		case p.due == 0 || p.due > m.now:
		case p.state == held:
			late = append(late, id)
			m.subs[p.sub].held--
			m.at[id] = m.fails(id, place{state: delayed, ended: p.ended + 1, nacked: true})
		default:
			m.at[id] = place{state: returned, ended: p.ended, nacked: true}
		}
	}
	slices.Sort(late)
	return late
}

// overdue compares what the Dispatcher says that was late.
func (m *model) overdue(want []message.ID) {
	runs := m.d.Overdue(nil)
	var got []message.ID
	for _, r := range runs {
		for id := r.First; id <= r.Last; id++ {
			got = append(got, id)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		m.t.Fatalf("late are %v, want %v", got, want)
	}
	m.holds = append(m.holds, runs...)
}

// A durable on which a million messages wait delivers others at once.
func TestWaitingMessagesCostNothing(t *testing.T) {
	rec := newRecord()
	d := New(Standard, rec)
	for range 100 {
		rec.publish(1000, 1000, nil)
	}
	for _, id := range rec.ids {
		rec.hidden[id] = true
	}
	if err := d.Attach(1, Credit{10, 1000}); err != nil {
		t.Fatal(err)
	}
	rec.raise(1 << 40)
	if out := d.Next(1, nil); len(out) > 0 {
		t.Fatalf("delivered %+v", out)
	}
	if d.lanes[0].skip <= rec.top {
		t.Errorf("the next search begins at %d of %d", d.lanes[0].skip, rec.top)
	}
	b := rec.publish(1, 1, nil)
	d.Added()
	if out := d.Next(2, nil); len(out) != 1 || out[0].Spans[0].First != b.First {
		t.Fatalf("delivered %+v, want %d", out, b.First)
	}
	delete(rec.hidden, 5)
	d.Ripe(5, 5)
	if out := d.Next(3, nil); len(out) != 1 || out[0].Spans[0].First != 5 {
		t.Fatalf("delivered %+v, want 5", out)
	}
}

// 100,000 messages that must be settled in time take few runs, also when they are settled in any
// order.
func TestTimeoutsStayInProportion(t *testing.T) {
	const n = 100_000
	src := &stretch{low: 1, high: n, batch: 1000, bytes: 10}
	d := New(Shared, src)
	d.Follow(Rules{Timeout: 30e9})
	if err := d.Attach(1, Credit{n, n * 10}); err != nil {
		t.Fatal(err)
	}
	d.Next(1, nil)
	if len(d.claims.all()) > 100 || len(d.delays) > 100 {
		t.Fatalf("%d runs, %d deadlines", len(d.claims.all()), len(d.delays))
	}
	for id := message.ID(1); id <= n; id++ {
		d.Ack(1, id, id, nil)
		d.Gone(id, id)
	}
	if due := d.Deadline(); due != 0 || len(d.delays) > minSweep {
		t.Errorf("%d deadlines of nothing, the next at %d", len(d.delays), due)
	}
}

// TestFailureLooksOnlyAtItself lets messages fail again while many behind them wait for their back-off.
func TestFailureLooksOnlyAtItself(t *testing.T) {
	const n = 2000
	for _, ordered := range []bool{false, true} {
		rec := newRecord()
		rec.batches, rec.watermark, rec.top = []Batch{{First: 1, Count: n}}, n, n
		for id := message.ID(1); id <= n; id++ {
			rec.ids = append(rec.ids, id)
		}
		d := New(Shared, rec)
		if ordered {
			d.OrderByKey()
			d.Learn(n, nil)
		}
		if err := d.Attach(1, Credit{Messages: n, Bytes: n}); err != nil {
			t.Fatal(err)
		}
		d.Next(1, nil)
		rec.looked = 0
		for id := message.ID(n); id > 0; id-- {
			d.Nack(1, id, id, Hold, nil)
			rec.hidden[id] = true
			d.Recorded(id, id)
		}
		if rec.looked > 2*n {
			t.Errorf("ordered %t: %d failures looked at %d messages", ordered, n, rec.looked)
		}
	}
}
