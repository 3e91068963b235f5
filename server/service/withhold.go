package service

import "github.com/perdure/perdure/durable/dispatch"

// The server withholds deliveries whose bytes it cannot read. They have reached no client, so they do not count.

// Withhold gives back a delivery that was not sent. The subscriber gets no further ones until DeliverAgain.
func (s *Core) Withhold(subscription uint64, d Delivery) {
	sub := s.subs[subscription]
	if sub == nil {
		return
	}
	t := s.durables[sub.Durable]
	t.d.Pause(subscription, true)
	for _, r := range d.runs() {
		t.d.Release(subscription, r.First, r.Last)
	}
	s.Grant(subscription, dispatch.Credit{Messages: d.Messages(), Bytes: d.Bytes})
	s.markReady(t)
}

// DeliverAgain ends the effect of Withhold.
func (s *Core) DeliverAgain(subscription uint64) {
	if sub := s.subs[subscription]; sub != nil {
		t := s.durables[sub.Durable]
		t.d.Pause(subscription, false)
		s.markReady(t)
	}
}

// WithholdTaken gives back deliveries of a lease that were not sent.
func (s *Core) WithholdTaken(x *Taker, lease uint64, unsent []Delivery) {
	t := s.durables[x.Durable]
	if t == nil {
		return
	}
	for i := range unsent {
		for _, r := range unsent[i].runs() {
			s.endLeases(t, t.d.Return(lease, r, nil))
		}
	}
	s.markReady(t)
}
