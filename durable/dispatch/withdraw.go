package dispatch

import "github.com/perdure/perdure/message"

// Taken appends to dst the ids from first on that wait for no delivery, because they are held, parked or being settled. They ascend.
func (d *Dispatcher) Taken(first message.ID, dst []Range) []Range {
	from := len(dst)
	d.claims.each(first, lastID, func(c span) {
		if c.state == held || c.state == settling || c.state == parked {
			dst = appendRun(dst, from, c.first, c.last)
		}
	})
	return dst
}

// Withdraw keeps pending ids that are not taken from all subscribers. The caller proposes their removal, and calls Gone
// when that was applied.
func (d *Dispatcher) Withdraw(first, last message.ID) {
	for claimed := true; claimed; {
		_, claimed = d.takeClaim(first, last)
	}
	d.takeFree(first, last)
	d.addClaim(span{first: first, last: last, state: settling})
}
