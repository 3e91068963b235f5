package channelstate

import "iter"

// Held yields the deliveries that the client has not settled, the earliest first.
func (c *State[D, P]) Held() iter.Seq[D] {
	return func(yield func(D) bool) {
		for i := range c.held {
			if h := &c.held[i]; !h.settled && !yield(h.delivery) {
				return
			}
		}
	}
}
