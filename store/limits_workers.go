package store

// Workers empty a full store, but a worker may acknowledge its job only together with the result. If the result is
// larger than the job, no worker could finish, although the next stage would soon delete the results.
//
// So a store has a reserve of one eighth of each limit. A transaction must ask for it.
// No such transaction takes the store beyond limit and reserve, and other publishers wait
// until the store is within its limits again. With message_limit 80, workers can turn 80 jobs into 90 results.

// The ends of the refusals of a transaction that has asked for the reserve.
const (
	reserveUsedUp  = ", and the reserve for workers is used up"
	reserveMissing = ", and the reserve for workers needs perdure realm upgrade"
)

// decideWithReserve is decide for a transaction that may use the reserve.
func (m *Machine) decideWithReserve(p *roomPlan) string {
	why := m.decide(p)
	if why == "" {
		return ""
	}
	if m.level < LevelReserve {
		return why + reserveMissing
	}
	limits := p.s.limitsFor(p.growth)
	if !p.s.held().plus(p.growth).within(limits.withReserve()) {
		return why + reserveUsedUp
	}
	p.giveUp = nil // the retained messages were not enough, so they stay
	return ""
}

// withReserve returns limits together with their reserve.
func (v volume) withReserve() volume { return v.plus(volume{(v.messages + 7) / 8, (v.bytes + 7) / 8}) }

// limit returns the limit at which planRoom refuses t.
func (t *transaction) limit() Limit {
	if t.UseReserve {
		return OfReserve
	}
	return OfStore
}
