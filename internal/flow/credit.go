package flow

// A leader delivers while a stream has credit. But the limit of a subscriber changes, and its messages outlive its streams.
//
// Invariant: once the leader has all frames, the credit of the stream is [Credit.Limit], less the messages that the subscriber holds or
// that are on their way. A Grant returns the credit of the stream's own deliveries. A Steer makes every other correction.
//
// For example, a subscriber with a limit of 10 holds 4 messages when its leader fails. Its next stream begins without credit, and
// gets a Steer of 6. Each of the 4 brings another Steer of 1 when the program settles it.

// MaxLimit is the most messages that a server grants.
const MaxLimit = 1 << 16

// Terms are what a stream begins with.
type Terms struct {
	Prefetch int    // of the options, or else of the durable
	Bytes    uint64 // the same in bytes
	Paces    bool   // the prefetch is the default, so the limit may follow the pace of the handlers
	Idle     bool   // the stream has no credit in messages yet
	Resumed  bool   // nor in bytes
}

// Steer is a frame that changes the credit. The leader answers it after all earlier deliveries. A Token of 0 means that no frame is due.
type Steer struct {
	Token uint64
	Shift int  // of the credit, which may then be below 0
	Now   bool // deliver one message, whatever the limits allow
}

// Grant is a frame that returns credit. It must not overtake the Steer, which may have a lower limit.
type Grant struct {
	Messages int
	Bytes    uint64
}

// Credit is the account of one subscription. The zero value has no stream yet.
type Credit struct {
	terms   Terms // of the last stream
	choice  int
	chosen  bool // the program has set the limit to choice
	halted  bool // it takes no more messages
	pace    pace
	holds   int // deliveries that are not settled
	carried int // those of earlier streams
	askers  int
	asks    bool // the next Steer asks for a message

	// Tokens of Steer frames.
	sent     uint64 // the last one
	resized  uint64 // the last one that changed the limit
	answered uint64 // the highest one with an answer
	none     uint64 // the last one that has found no message

	stream
}

// stream is the part of the account that ends with a stream.
type stream struct {
	told     int    // the limit that the last Steer had
	allowed  int    // how many of its deliveries the stream may have out, as the leader was told
	back     Grant  // for the next flush
	bytesOut uint64 // the credit in bytes that the leader lacks
	stalled  bool   // the program has taken no message for long
	due      bool   // the next flush sends a Steer in any case
	question uint64 // the token that has asked, until its answer
}

// Limit returns how many unsettled messages the subscriber may hold.
func (c *Credit) Limit() int {
	switch {
	case c.halted || c.stalled:
		return 0
	case c.chosen:
		return c.choice
	case c.pace.limit != 0 && c.terms.Paces:
		return min(c.terms.Prefetch, c.pace.limit)
	}
	return c.terms.Prefetch
}

// Choose replaces the prefetch. It returns the token for [Credit.Confirmed].
func (c *Credit) Choose(limit int) (token uint64) {
	c.chosen = true
	c.choice = min(limit, MaxLimit)
	c.due = true
	return c.sent + 1
}

// Halt lowers the limit to 0 for good.
func (c *Credit) Halt() { c.halted = true }

// Stall lowers the limit to 0, until Resume or the next stream.
func (c *Credit) Stall() { c.stalled = true }

// Stalled reports whether Stall is in force.
func (c *Credit) Stalled() bool { return c.stalled }

// Resume ends a stall.
func (c *Credit) Resume() { c.stalled = false }

// BeginsIdle reports whether the next stream must begin without credit. Only the first one may get the whole prefetch at once, which
// saves a round trip.
func (c *Credit) BeginsIdle() bool { return c.chosen || c.terms.Prefetch != 0 }

// Open begins a stream.
func (c *Credit) Open(t Terms) {
	t.Prefetch = max(t.Prefetch, 1)
	c.terms = t
	c.stream = stream{due: t.Idle}
	if !t.Idle {
		c.told = t.Prefetch
		c.allowed = t.Prefetch
	}
	if t.Resumed {
		c.bytesOut = t.Bytes
		c.back.Bytes = t.Bytes
	}
}

// End ends the stream. The program keeps some deliveries, and the others have ended.
func (c *Credit) End(kept int) {
	c.holds = kept
	c.carried = kept
	c.stream = stream{}
}

// Holds returns how many deliveries are not settled.
func (c *Credit) Holds() int { return c.holds }

// Carried returns how many of them came on earlier streams.
func (c *Credit) Carried() int { return c.carried }

// Received counts deliveries.
func (c *Credit) Received(messages int, bytes uint64) {
	c.holds += messages
	c.bytesOut += bytes
}

// Settled ends a delivery of the present stream.
func (c *Credit) Settled(bytes uint64) {
	c.holds--
	c.back.Messages++
	c.back.Bytes += bytes
}

// SettledCarried ends a delivery of an earlier stream. It counted even if the leader did not let the subscriber keep it.
func (c *Credit) SettledCarried() {
	c.holds--
	c.carried--
}

// Shed returns the bytes of a delivery early.
func (c *Credit) Shed(bytes uint64) { c.back.Bytes += bytes }

// Returning returns the credit that waits for the next flush.
func (c *Credit) Returning() Grant { return c.back }

// Urgent reports whether half of the credit waits for the next flush.
func (c *Credit) Urgent() bool {
	return 2*c.back.Messages >= c.Limit() || 2*c.back.Bytes >= c.terms.Bytes
}

// Exhausted reports whether the leader can deliver nothing before the next flush.
func (c *Credit) Exhausted() bool {
	return c.holds+c.back.Messages >= c.told || c.bytesOut >= c.terms.Bytes
}

// Demand makes the next flush send a Steer, which the caller needs for other news.
func (c *Credit) Demand() { c.due = true }

// Flush returns the frames that the leader lacks. With withhold they add no credit, and a later flush does.
func (c *Credit) Flush(withhold bool) (s Steer, g Grant) {
	limit := c.Limit()
	shift := limit - c.carried - c.allowed
	if withhold {
		shift = min(shift, 0)
	} else {
		g, c.back = c.back, Grant{}
		c.bytesOut -= min(g.Bytes, c.bytesOut)
	}
	if !c.due && !c.asks && shift == 0 && limit == c.told {
		return Steer{}, g
	}
	c.sent++
	if limit != c.told {
		c.resized = c.sent
	}
	if c.asks {
		c.question = c.sent
	}
	s = Steer{Token: c.sent, Shift: shift, Now: c.asks}
	c.told = limit
	c.allowed += shift
	c.due, c.asks = false, false
	return s, g
}

// Answered takes the answer to a Steer. none says that it has asked for a message in vain.
func (c *Credit) Answered(token uint64, none bool) {
	c.answered = max(c.answered, token)
	if token == c.question {
		c.question = 0
	}
	if none {
		c.none = max(c.none, token)
	}
}

// Confirmed reports whether the leader has answered a token, each earlier one, and each later change of the limit.
// Only the answer to a question can come late.
func (c *Credit) Confirmed(token uint64) bool {
	token = max(token, c.resized)
	return c.answered >= token && (c.question == 0 || c.question > token)
}

// Excess returns how many deliveries are beyond the limit. It is 0 while a later message may be on its way, because that
// message would overtake those that the subscriber releases.
func (c *Credit) Excess() int {
	changing := c.due || c.told != c.Limit() || !c.Confirmed(0)
	if changing || c.question != 0 {
		return 0
	}
	return max(c.holds-c.told, 0)
}

// BeginAsking counts a caller that wants a message now. It returns the token for [Credit.FoundNone].
func (c *Credit) BeginAsking() (token uint64) {
	c.askers++
	return c.sent + 1
}

// EndAsking counts a caller that has left.
func (c *Credit) EndAsking() {
	c.askers--
	c.asks = c.asks && c.askers > 0
}

// Askers returns how many callers are between BeginAsking and EndAsking.
func (c *Credit) Askers() int { return c.askers }

// Ask makes the next flush ask for a message, and reports whether it will. Only one question is open at a time.
func (c *Credit) Ask() bool {
	c.asks = c.question == 0
	return c.asks
}

// FoundNone reports whether the leader had no message for a question from this token on.
func (c *Credit) FoundNone(token uint64) bool { return c.none >= token }
