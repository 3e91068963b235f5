package flow

import "time"

// The default prefetch suits quick handlers. With slow ones, the first subscriber of a shared durable would take all jobs, and later
// ones would get none. So the limit follows the handlers, unless the program or the definition has chosen one.
//
// Invariant: the subscriber holds a message for each worker, and as many more as the workers finish within PaceHorizon.
// For example, four workers hold 4 jobs of a second, 44 of 10 ms, and 256 of a millisecond.

// PaceHorizon is for how long the workers have messages in stock.
const PaceHorizon = 100 * time.Millisecond

type pace struct {
	workers int
	kept    int  // messages that the program had before
	ahead   int  // messages beyond these
	limit   int  // their sum; 0 while the prefetch holds
	ended   bool // the program also receives by itself, and may need all of the prefetch
}

// AddWorkers counts workers that begin, or that end if n is negative. It reports whether the limit follows their pace.
// The program has kept messages already. receives says that it waits for more by itself.
func (c *Credit) AddWorkers(n, kept int, receives bool) bool {
	p := &c.pace
	if p.workers == 0 {
		p.kept, p.ahead = kept, 0
		p.ended = p.ended && (receives || c.askers > 0)
	}
	p.workers += n
	if p.workers == 0 || p.ended || c.chosen || !c.terms.Paces {
		return false
	}
	p.limit = p.workers + p.kept + p.ahead
	return true
}

// NotePace takes the time that a worker needs for a message. It returns after how many messages the worker should report again.
func (c *Credit) NotePace(each time.Duration) int {
	p := &c.pace
	ahead := int(min(time.Duration(p.workers)*PaceHorizon/max(each, 1), time.Duration(c.terms.Prefetch)))
	worthwhile := ahead > p.ahead || 2*ahead < p.ahead // so small changes release no messages
	if p.limit != 0 && worthwhile {
		p.ahead = ahead
		p.limit = p.workers + p.kept + p.ahead
	}
	return p.ahead + 1
}

// EndPacing returns to the prefetch, because the program takes messages without its workers. It reports whether the limit was paced.
func (c *Credit) EndPacing() bool {
	paced := c.pace.limit != 0
	c.pace.ended = true
	c.pace.limit = 0
	return paced
}
