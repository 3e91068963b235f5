package store

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// publishAt publishes one batch without a session, with a message for each delivery time. 0 is at once.
func (r *rig) publishAt(times ...int64) {
	r.t.Helper()
	var b message.Builder
	for _, at := range times {
		m := &message.Message{Body: []byte("x")}
		if at != 0 {
			m.DeliverAt = time.Unix(0, at)
		}
		if err := b.Add(m); err != nil {
			r.t.Fatal(err)
		}
	}
	r.want(OK, append(AppendPublishMoreHeader(nil, 1, 0, 1, 1), b.AppendTo(nil, message.Options{})...))
}

// A message that has waited is due from the end of its wait, not from its publishing.
func TestBacklogTellsDueFromDelayed(t *testing.T) {
	r := newRig(t)
	r.define(&statepb.Store{}, &statepb.StoreRules{}, standard(10, "a"))
	is := func(when string, want Backlog) {
		t.Helper()
		if got := r.durable(10).Backlog(); got != want {
			t.Fatalf("%s: %+v, want %+v", when, got, want)
		}
	}
	ack := func(id message.ID) { r.want(OK, AppendSettle(nil, 10, []Range{{id, id}})) }
	advance := func(by int64) int64 {
		r.now += by
		r.want(OK, AppendAdvance(nil, nil))
		now, _ := r.m.Time()
		return now
	}
	r.publishAt(r.now+10e9, 0, r.now+30e9)
	is("at first", Backlog{Delayed: 2, First: 2})
	r.want(OK, AppendHold(nil, 10, 40e9, []Range{{2, 2}}))
	is("after a nack", Backlog{Delayed: 3})
	first := advance(11e9)
	is("after the first delay", Backlog{Delayed: 2, Since: first})
	second := advance(20e9)
	is("after the second delay", Backlog{Delayed: 1, Since: first})
	ack(1)
	is("after an acknowledgement", Backlog{Delayed: 1, Since: second})
	ack(3)
	third := advance(10e9)
	is("after the delay of the nack", Backlog{Since: third})
	ack(2)
	is("at last", Backlog{})
	if r.durable(10).d.due != nil {
		t.Error("the durable keeps its set although nothing is pending")
	}
}

// A report looks at each cohort once, so their number must stay small while nobody takes the messages.
func TestCohortsStayFew(t *testing.T) {
	s := dueSet{cohorts: []*cohort{{}}}
	id := message.ID(1)
	for at := int64(1); at < int64(365*24*time.Hour); at += 1e8 + at/1000 {
		s.add(Range{id, id}, 0, at)
		id++
	}
	if n := len(s.cohorts); n >= 64 {
		t.Errorf("%d cohorts after a year", n)
	}
}
