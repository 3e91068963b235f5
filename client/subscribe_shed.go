package client

import "github.com/perdure/perdure/internal/recycle"

// Shed is for gateways; applications can ignore it.
//
// It says that the program no longer needs the content of the message. The message then counts no longer for PrefetchBytes. The
// subscription still holds it, and it counts for the prefetch. Settle it as usual, also in a transaction.
//
// After Shed, do not call the methods that read the content, such as Message, Body and Field. Their earlier results stay valid. Messages
// that arrived together share their memory, and the client frees it when the program has shed all of them.
func (d Delivery) Shed() {
	c := d.c
	if c == nil || c.passed || c.events != nil {
		return
	}
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.wasShed(d.pos) {
		return
	}
	if c.shed == nil {
		c.shed = make([]uint64, len(c.settled))
	}
	c.shed[d.pos/64] |= 1 << (d.pos % 64)
	if c.forgo(); c.marked(d.pos) || c.link != s.mu.link {
		return // a settlement or a new stream has returned the credit
	}
	s.mu.credit.Shed(c.each)
	s.flushSoon()
}

func (c *chunk) wasShed(pos int) bool { return c.shed != nil && c.shed[pos/64]&(1<<(pos%64)) != 0 }

// forgo counts a message whose content nobody reads any more. It frees the batch with the last one.
func (c *chunk) forgo() {
	if c.forgone++; c.forgone == c.count {
		recycle.Give(c.memory)
		c.payload = noPayload
	}
}
