package service

import "github.com/perdure/perdure/store"

// Ready returns how many pending messages of a durable are neither held, acknowledged, failed nor condemned.
// An acknowledgement counts as soon as the leader has accepted it, so the caller need not wait for the log.
func (s *Core) Ready(d store.Durable) uint64 {
	condemned := d.Condemned()
	others := condemned.Len()
	if t := s.durables[d.ID()]; t != nil {
		if others > 0 {
			for _, r := range t.d.Taken(0, nil) { // these count below
				others -= condemned.Of(int(store.Expired)).Count(r.First, r.Last) + condemned.Of(int(store.Discarded)).Count(r.First, r.Last)
			}
		}
		total := t.d.Held()
		others += total.Held + total.Settling + t.d.Failures()
	}
	return d.Pending().Len() - min(d.Pending().Len(), others)
}
