package meter

import "log/slog"

// NewDivided returns a meter for a small memory. It divides the memory of requests, as far as the largest request still fits.
// Deliveries keep their room, because consumers free memory. They count for [Limit], so that stays too.
func NewDivided(divisor int, logger *slog.Logger) *Meter {
	d := min(int64(divisor), Limit/largest)
	m := New(Limit, logger)
	for _, o := range []*room{m.rooms.bytes[Works], m.rooms.bytes[Settles]} {
		o.mu.most /= d
		o.largest /= d
	}
	return m
}
