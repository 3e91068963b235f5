package sim

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/internal/flow"
	"github.com/perdure/perdure/server/service"
)

// Package flow decides the credit of a subscriber. The simulator counts the deliveries by itself, and checks both ends of the stream:
// no subscriber gets more than its limit allows, and after each frame the leader has exactly the credit that is left.

// limited is the credit of a subscriber's process, and the simulator's own count.
type limited struct {
	credit  flow.Credit
	chosen  bool
	limit   int    // that the program wants
	ceiling int    // the highest limit that the leader may still have
	holds   int    // deliveries that the program has not settled
	steered uint64 // the token of the last Steer
	asked   bool   // a question has no answer yet
}

// metered is the credit of one stream.
type metered struct {
	terms    flow.Terms
	received int // by the client

	// At the leader.
	credit    int
	delivered int
	questions int
	answers   []func() // that wait behind deliveries
}

func (s *subscriber) openCredit(l *link) {
	s.credit.Open(l.terms)
	if !s.chosen {
		s.limit = l.terms.Prefetch
	}
	s.ceiling = s.limit
	if !l.terms.Idle {
		s.ceiling = max(s.limit, l.terms.Prefetch) // the program may have chosen since it dialled
	}
	s.asked = false
}

// changeLimit is a program that now and then sets its prefetch, or asks for one message.
func (s *subscriber) changeLimit() {
	w := s.w
	switch {
	case w.fault(0.02):
		s.choose(int(w.draw(2*int64(w.setup.credit) + 1)))
		w.after(w.draw(300*ms), func() { s.choose(int(w.setup.credit)) })
	case w.fault(0.02):
		s.credit.Ask()
	}
}

func (s *subscriber) choose(limit int) {
	s.credit.Choose(limit)
	s.chosen = true
	s.limit = limit
	s.ceiling = max(s.ceiling, limit)
	s.flushSoon()
}

// hold checks deliveries that reach the client.
func (s *subscriber) hold(messages int, bytes uint64) {
	unasked := messages
	if s.asked {
		unasked--
	}
	if unasked > 0 && s.holds+unasked > s.ceiling {
		s.w.judge.Failf("subscriber %d holds %d messages and gets %d more; its limit is %d", s.id, s.holds, messages, s.ceiling)
	}
	s.holds += messages
	s.last.received += messages
	s.credit.Received(messages, bytes)
}

// giveBack ends a delivery that came on a link.
func (s *subscriber) giveBack(l *link, bytes uint64) {
	s.holds--
	if s.open && l == s.last {
		s.credit.Settled(bytes)
	} else {
		s.credit.SettledCarried()
	}
}

// flushCredit sends the frames that the leader lacks.
func (s *subscriber) flushCredit(l *link) {
	steer, grant := s.credit.Flush(false)
	if steer.Token == 0 && grant == (flow.Grant{}) {
		return
	}
	s.steered = max(s.steered, steer.Token)
	s.asked = s.asked || steer.Now
	limit := s.limit
	total := limit - s.holds + l.received // all that the stream may have delivered
	l.toServer(func() {
		l.node.call(func(now cluster.Now) {
			l.credit += steer.Shift + grant.Messages
			if l.credit != total-l.delivered {
				s.w.judge.Failf("subscription %d has credit for %d messages, and room for %d", l.sub.ID, l.credit, total-l.delivered)
			}
			if steer.Token != 0 {
				l.steer(steer, limit, now)
			}
			l.node.svc.Grant(l.sub.ID, dispatch.Credit{Messages: uint64(grant.Messages), Bytes: grant.Bytes})
		})
	})
}

// steer passes a Steer with a limit to the service. It runs in a turn of the server's group.
func (l *link) steer(m flow.Steer, limit int, now cluster.Now) {
	if m.Now {
		l.questions++
	}
	l.node.svc.Steer(l.sub, service.Steer{Shift: int64(m.Shift), Now: m.Now, Done: func(none bool) {
		if m.Now {
			l.questions = 0
		}
		l.answers = append(l.answers, func() { l.s.answered(l, m, limit, none) })
		if !l.busy {
			l.sendAnswers()
		}
	}}, now)
}

func (l *link) sendAnswers() {
	for _, answer := range l.answers {
		l.toClient(answer)
	}
	l.answers = nil
}

// answered takes the answer to a Steer with a limit.
func (s *subscriber) answered(l *link, m flow.Steer, limit int, none bool) {
	if l != s.last {
		return
	}
	s.credit.Answered(m.Token, none)
	s.asked = s.asked && !m.Now
	if m.Token == s.steered {
		s.ceiling = max(limit, s.limit)
	}
}

// spend checks that the leader may hand out n messages.
func (l *link) spend(n int) {
	if n > max(l.credit, 0)+l.questions {
		l.w.judge.Failf("subscription %d of durable %d has credit for %d messages and gets %d", l.sub.ID, l.sub.Durable, l.credit, n)
	}
	l.credit -= n
	l.delivered += n
}

// takeBack counts messages that the leader does not send after all.
func (l *link) takeBack(n uint64) {
	l.credit += int(n)
	l.delivered -= int(n)
}
