package client

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

const (
	// rangesPerFrame bounds a settle frame to about 64 KiB.
	rangesPerFrame = 4096
	// nacksPerFrame bounds it to half a mebibyte if all nacks have reasons.
	nacksPerFrame = 512
	// maxUnconfirmed limits the messages whose settlement is unconfirmed. Above it,
	// the client grants no more credit until the server has caught up.
	maxUnconfirmed = 1 << 20
)

// idRange is a range of ids, both ends included.
type idRange struct{ first, last message.ID }

// idRanges is a set of ids. It is cheap to add to; normal puts it in order.
type idRanges []idRange

// add adds one id. Ids that come in order extend a range.
func (r *idRanges) add(id message.ID) {
	if n := len(*r); n > 0 && (*r)[n-1].last+1 == id {
		(*r)[n-1].last = id
		return
	}
	*r = append(*r, idRange{id, id})
}

// normal sorts the ranges and joins those that touch.
func (r idRanges) normal() idRanges {
	if len(r) < 2 {
		return r
	}
	slices.SortFunc(r, func(a, b idRange) int { return cmp.Compare(a.first, b.first) })
	out := r[:1]
	for _, next := range r[1:] {
		last := &out[len(out)-1]
		if next.first <= last.last+1 {
			last.last = max(last.last, next.last)
			continue
		}
		out = append(out, next)
	}
	return out
}

// has reports whether a normal set holds id.
func (r idRanges) has(id message.ID) bool {
	i := sort.Search(len(r), func(i int) bool { return r[i].last >= id })
	return i < len(r) && r[i].first <= id
}

// meets reports whether two normal sets have an id in common.
func (r idRanges) meets(other idRanges) bool {
	for _, one := range other {
		i := sort.Search(len(r), func(i int) bool { return r[i].last >= one.first })
		if i < len(r) && r[i].first <= one.last {
			return true
		}
	}
	return false
}

// remove removes id from a normal set.
func (r *idRanges) remove(id message.ID) {
	i := sort.Search(len(*r), func(i int) bool { return (*r)[i].last >= id })
	if i == len(*r) || (*r)[i].first > id {
		return
	}
	var rest idRanges
	if one := (*r)[i]; one.first < id {
		rest = append(rest, idRange{one.first, id - 1})
	}
	if one := (*r)[i]; one.last > id {
		rest = append(rest, idRange{id + 1, one.last})
	}
	*r = slices.Replace(*r, i, i+1, rest...)
}

func (r idRanges) messages() int {
	n := 0
	for _, one := range r {
		n += int(one.last-one.first) + 1
	}
	return n
}

// nack gives a range of deliveries back.
type nack struct {
	idRange
	delay   time.Duration
	reason  string // for a dead letter
	failed  uint32 // deliveries before this one
	release bool   // no failed delivery is counted
	begun   bool   // with release: the program had begun with the messages
	reject  bool   // they are not delivered again
}

// requeues reports whether the messages have failed, and the program wants them delivered again without a delay.
func (n nack) requeues() bool { return n.delay == 0 && !n.release && !n.reject }

// appendNack appends n, or extends the last nack if it differs only in its ids.
func appendNack(list []nack, n nack) []nack {
	if at := len(list) - 1; at >= 0 && list[at].last+1 == n.first {
		joined := list[at]
		if joined.idRange = n.idRange; joined == n {
			list[at].last = n.last
			return list
		}
	}
	return append(list, n)
}

// syncAck is an acknowledgement for which callers of AckSync or AckAll wait.
type syncAck struct {
	ids  idRanges // normal, at most rangesPerFrame
	done chan struct{}
	err  error // read after done is closed
	sent bool  // at least once, or Ack has sent the same
}

// flight holds the settlements that were sent under one token and are not
// confirmed.
type flight struct {
	token    uint64
	acks     idRanges
	nacks    []nack
	messages int
	requeues bool // it gives messages back that are due again at once
}

// ledger keeps the application's settlements until the server has confirmed them.
// It does no I/O. The subscription's lock guards it.
//
// Every acknowledgement is in exactly one place: in pending, in one flight or in
// one sync. A new stream moves all flights back to pending, because acknowledging
// twice does no harm. An id may be in several places: each acknowledgement is for
// one copy of the message. Nacks are sent again only if the subscription
// keeps its messages on the new stream.
type ledger struct {
	pending  idRanges
	nacks    []nack
	extended []nack // deliveries that the application keeps for longer

	flights     []flight // by token
	unconfirmed int      // messages in them
	syncs       []*syncAck
	waiting     map[uint64]*syncAck // by token
	token       uint64              // the last one used
	requeuing   int                 // flights that requeue

	hurry   bool   // a caller of Flush waits for the next flush
	hurried uint64 // the last token when such a flush had ended
}

func (g *ledger) ack(id message.ID) {
	g.pending.add(id)
}

func (g *ledger) nack(n nack) {
	g.nacks = appendNack(g.nacks, n)
}

func (g *ledger) extend(id message.ID, by time.Duration) {
	g.extended = appendNack(g.extended, nack{idRange: idRange{id, id}, delay: by})
}

func (g *ledger) sync(ids idRanges) *syncAck {
	a := &syncAck{ids: ids, done: make(chan struct{})}
	g.syncs = append(g.syncs, a)
	return a
}

// again acknowledges redelivered copies of messages that were acknowledged before;
// copies is in order. The server may judge the earlier acknowledgement at a time
// when another subscriber held the message, and refuse it. This client holds the
// copy, so a new acknowledgement settles it. If a caller of AckSync waits for the
// message, it gets the outcome of the new acknowledgement; the pending answer to
// the earlier one no longer counts.
func (g *ledger) again(copies idRanges) {
	g.recall(copies.meets)
	var waited idRanges
	for _, a := range g.syncs {
		waited = append(waited, a.ids...)
	}
	waited = waited.normal()
	for _, r := range copies {
		for id := r.first; id <= r.last; id++ {
			if !waited.has(id) {
				g.ack(id)
			}
		}
	}
}

// recall sends again those acknowledgements of the given ids for which callers
// wait, in the order in which they were first sent.
func (g *ledger) recall(which func(idRanges) bool) {
	var syncs []*syncAck
	for _, token := range slices.Sorted(maps.Keys(g.waiting)) {
		if a := g.waiting[token]; which(a.ids) {
			syncs = append(syncs, a)
			delete(g.waiting, token)
		}
	}
	g.syncs = append(syncs, g.syncs...)
}

// idle reports whether everything is confirmed.
func (g *ledger) idle() bool {
	return len(g.pending) == 0 && len(g.nacks) == 0 && len(g.syncs) == 0 && len(g.flights) == 0 && len(g.waiting) == 0
}

// unanswered reports whether the server owes the answer to a settlement.
func (g *ledger) unanswered() bool { return len(g.flights) > 0 || len(g.waiting) > 0 }

// withholds reports whether credit must wait for answers. The leader delivers a message again only when its log has the nack.
// Earlier credit would bring later messages first.
func (g *ledger) withholds() bool { return g.unconfirmed > maxUnconfirmed || g.requeuing > 0 }

// flush returns the frames to send now.
func (g *ledger) flush() (frames []*perdurepb.SubscribeRequest) {
	for e := range slices.Chunk(g.extended, rangesPerFrame) {
		frames = append(frames, extendFrame(e))
	}
	g.extended = nil
	acks := g.pending.normal()
	g.pending = nil
	for len(acks) > 0 || len(g.nacks) > 0 {
		n := min(len(acks), rangesPerFrame)
		m := min(len(g.nacks), nacksPerFrame)
		g.token++
		frame := settleFrame(g.token, acks[:n], g.nacks[:m])
		frame.Settle.Now = g.hurry
		frames = append(frames, frame)
		f := flight{token: g.token, acks: acks[:n:n], nacks: g.nacks[:m:m], messages: acks[:n].messages()}
		if f.requeues = slices.ContainsFunc(f.nacks, nack.requeues); f.requeues {
			g.requeuing++
		}
		g.flights = append(g.flights, f)
		g.unconfirmed += f.messages
		acks, g.nacks = acks[n:], g.nacks[m:]
	}
	g.nacks = nil
	for _, a := range g.syncs {
		g.token++
		a.sent = true
		frame := settleFrame(g.token, a.ids, nil)
		frame.Settle.Now = true // a caller waits
		frames = append(frames, frame)
		if g.waiting == nil {
			g.waiting = make(map[uint64]*syncAck)
		}
		g.waiting[g.token] = a
	}
	g.syncs = nil
	if g.hurry {
		g.hurry, g.hurried = false, g.token
	}
	return frames
}

func settleFrame(token uint64, acks idRanges, nacks []nack) *perdurepb.SubscribeRequest {
	s := &perdurepb.Settle{Token: token}
	if len(acks) > 0 {
		s.Acks = make([]uint64, 0, 2*len(acks))
	}
	for _, r := range acks {
		s.Acks = append(s.Acks, uint64(r.first), uint64(r.last))
	}
	for _, n := range nacks {
		if n.reject {
			s.Rejects = append(s.Rejects, &perdurepb.Reject{First: uint64(n.first), Last: uint64(n.last), Reason: n.reason})
			continue
		}
		s.Nacks = append(s.Nacks, &perdurepb.Nack{
			First: uint64(n.first), Last: uint64(n.last), DelayMs: milliseconds(n.delay), Release: n.release, Begun: n.begun, Reason: n.reason,
		})
	}
	return &perdurepb.SubscribeRequest{Settle: s}
}

// settled takes the server's answer to a token.
func (g *ledger) settled(token uint64, err error) {
	if a := g.waiting[token]; a != nil {
		delete(g.waiting, token)
		a.err = err
		close(a.done)
		return
	}
	i := slices.IndexFunc(g.flights, func(f flight) bool { return f.token == token })
	if i < 0 {
		return
	}
	if g.unconfirmed -= g.flights[i].messages; g.flights[i].requeues {
		g.requeuing--
	}
	g.flights = slices.Delete(g.flights, i, i+1)
}

// confirmed reports whether every token up to the given one was answered.
func (g *ledger) confirmed(token uint64) bool {
	if len(g.flights) > 0 && g.flights[0].token <= token {
		return false
	}
	for t := range g.waiting {
		if t <= token {
			return false
		}
	}
	return true
}

// givenBack returns the nacks that are not confirmed, the oldest first.
func (g *ledger) givenBack() (nacks []nack) {
	for _, f := range g.flights {
		nacks = append(nacks, f.nacks...)
	}
	return append(nacks, g.nacks...)
}

// acknowledged returns the ids whose acknowledgement is not confirmed.
func (g *ledger) acknowledged() idRanges {
	ids := slices.Clone(g.pending)
	for _, f := range g.flights {
		ids = append(ids, f.acks...)
	}
	for _, a := range slices.AppendSeq(slices.Clone(g.syncs), maps.Values(g.waiting)) {
		ids = append(ids, a.ids...)
	}
	return ids.normal()
}

// restart prepares for a new stream. It returns the ids that will be acknowledged first on that stream.
func (g *ledger) restart() idRanges {
	for _, f := range g.flights {
		g.pending = append(g.pending, f.acks...)
	}
	g.pending = g.pending.normal()
	g.recall(func(idRanges) bool { return true })
	g.flights, g.unconfirmed, g.requeuing, g.nacks, g.extended = nil, 0, 0, nil, nil
	return g.acknowledged()
}

// fail ends all acknowledgements for which callers wait.
func (g *ledger) fail(err error) {
	for _, a := range g.syncs {
		a.err = err
		if a.sent {
			a.err = clienterr.Unknown(err)
		}
		close(a.done)
	}
	for _, a := range g.waiting {
		a.err = clienterr.Unknown(err)
		close(a.done)
	}
	*g = ledger{token: g.token}
}

// echoes are the ids of deliveries from an earlier stream that the application has
// acknowledged. The present stream may deliver copies of them before the server has
// applied the acknowledgements. The client does not hand out such a copy, but
// acknowledges it: another subscriber may have held the message in between, so that
// the first acknowledgement had no effect.
type echoes struct {
	ranges idRanges // normal
	single map[message.ID]struct{}
	token  uint64 // once all tokens up to it are answered, a message with such an id is a new delivery
	open   bool   // some are not sent yet
}

func (e *echoes) empty() bool { return len(e.ranges) == 0 && len(e.single) == 0 }

func (e *echoes) has(id message.ID) bool {
	if _, ok := e.single[id]; ok {
		return true
	}
	return e.ranges.has(id)
}

func (e *echoes) add(id message.ID) {
	if e.single == nil {
		e.single = make(map[message.ID]struct{})
	}
	e.single[id] = struct{}{}
	e.open = true
}

// remove makes the client hand out copies of these messages again.
func (e *echoes) remove(ids idRanges) {
	for _, r := range ids {
		for id := r.first; id <= r.last; id++ {
			delete(e.single, id)
			e.ranges.remove(id)
		}
	}
}

// flushed notes that all were sent, the last under token.
func (e *echoes) flushed(token uint64) {
	if e.open {
		e.token, e.open = token, false
	}
}
