package cluster

import "time"

// Silence is how long a proposer must have been silent for [Proposal.Seldom]. Lingering then costs it
// at most a tenth of its rate.
const Silence = 10 * lingerGathers * Gather

const (
	// lingerGathers is the time between two entries of a crowd, in units of Options.Gather.
	lingerGathers = 2
	// A crowd makes more than one proposal in crowdPace. It counts as such when it is crowdLead ahead of that pace.
	crowdPace = time.Millisecond
	crowdLead = 16 * crowdPace
)

// crowd recognises many proposers that each propose seldom. Their proposals seldom meet an entry that
// is being replicated, so almost each would get an entry of its own. Therefore they linger until
// others join them. Any other proposal ends that wait, because its proposer may be waiting to make the next one.
type crowd struct {
	seldom  int   // proposals since the last entry
	hurried bool  // there was another kind too
	paced   int64 // Mono at which a crowd would have made the earlier seldom proposals
	present bool
}

func (c *crowd) add(seldom bool) {
	if seldom {
		c.seldom++
	} else {
		c.hurried = true
	}
}

// lingers reports whether the waiting proposals are all from a crowd.
func (c *crowd) lingers() bool { return c.present && c.seldom > 0 && !c.hurried }

// sealed records that the waiting proposals get their entry.
func (c *crowd) sealed(now Now) {
	c.paced = min(max(c.paced, now.Mono)+int64(c.seldom)*int64(crowdPace), now.Mono+2*int64(crowdLead))
	c.present = c.paced > now.Mono+int64(crowdLead)
	c.seldom, c.hurried = 0, false
}
