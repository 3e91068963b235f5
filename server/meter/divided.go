package meter

import "log/slog"

// NewDivided returns a meter for a server that divides its caches by a divisor. Clients notice the meter, so it
// shrinks only half as much, and only as far as the largest request still fits. The rooms count for the limit, and shrink with it.
func NewDivided(divisor int, logger *slog.Logger) *Meter {
	d := min(max(1, int64(divisor)/2), Limit/largest)
	m := New(Limit, logger)
	m.limit /= d
	for _, kind := range memoryKinds {
		o := m.rooms.bytes[kind]
		o.mu.most /= d
		o.largest /= d
	}
	return m
}
