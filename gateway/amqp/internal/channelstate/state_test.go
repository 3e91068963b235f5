package channelstate

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testtier"
)

func codeOf(err error) wire.Code {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	return 0
}

// model is a channel in its plainest form. A delivery is its own tag.
type model struct {
	tx, confirms bool
	tags         uint64
	deadlines    map[uint64]int64 // of all deliveries that were ever held
	unsettled    map[uint64]bool
	settlements  []Settlement[uint64] // of the open transaction
	publishes    []int
	confirmed    uint64
}

func (m *model) take(which func(tag uint64) bool, v Verdict) (taken []Settlement[uint64]) {
	for _, tag := range slices.Sorted(maps.Keys(m.unsettled)) {
		if which(tag) {
			delete(m.unsettled, tag)
			taken = append(taken, Settlement[uint64]{tag, v})
		}
	}
	return taken
}

func (m *model) settle(tag uint64, multiple bool, v Verdict) (_ []Settlement[uint64], ok bool) {
	all := multiple && tag == 0
	if !all && !m.unsettled[tag] {
		return nil, false
	}
	taken := m.take(func(other uint64) bool { return all || other == tag || multiple && other < tag }, v)
	if m.tx {
		m.settlements, taken = append(m.settlements, taken...), nil
	}
	return taken, true
}

func (m *model) rollback() (publishes []int) {
	for _, s := range m.settlements {
		m.unsettled[s.Delivery] = true
	}
	publishes, m.publishes, m.settlements = m.publishes, nil, nil
	return publishes
}

func (m *model) overdue(now int64) uint64 {
	for _, tag := range slices.Sorted(maps.Keys(m.unsettled)) {
		if d := m.deadlines[tag]; d != 0 && d <= now {
			return tag
		}
	}
	return 0
}

// trial gives the same methods to a channel and to the model.
type trial struct {
	*rand.Rand
	t    *testing.T
	seed uint64
	step int
	c    State[uint64, int]
	m    model
	left map[uint64]int // how often each delivery has left the channel
}

func (r *trial) same(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Fatalf("seed %d, step %d, %s: got %v, want %v", r.seed, r.step, what, got, want)
	}
}

func (r *trial) allowed(what string, err error, want bool) {
	r.t.Helper()
	if want {
		r.same(what, err, nil)
	} else {
		r.same(what, codeOf(err), wire.PreconditionFailed)
	}
}

func (r *trial) leave(what string, got, want []Settlement[uint64]) {
	r.t.Helper()
	r.same(what, got, want)
	for _, s := range got {
		r.left[s.Delivery]++
	}
}

func (r *trial) deliver() {
	if r.m.tags++; r.IntN(6) == 0 {
		r.same("the tag", r.c.Deliver(), r.m.tags)
		return
	}
	deadline := r.Int64N(100) * r.Int64N(2)
	r.m.unsettled[r.m.tags], r.m.deadlines[r.m.tags] = true, deadline
	r.same("the tag", r.c.Hold(r.m.tags, deadline), r.m.tags)
}

func (r *trial) settle() {
	tag, multiple, v := r.Uint64N(r.m.tags+2), r.IntN(5) == 0, Verdict(1+r.IntN(3))
	if held := slices.Sorted(maps.Keys(r.m.unsettled)); r.IntN(30) == 0 {
		tag = 0
	} else if len(held) > 0 && r.IntN(4) > 0 {
		tag = held[r.IntN(len(held))]
	}
	what := fmt.Sprintf("Settle(%d, %v)", tag, multiple)
	got, err := r.c.Settle(make([]Settlement[uint64], 1), tag, multiple, v)
	want, ok := r.m.settle(tag, multiple, v)
	r.allowed(what, err, ok)
	r.leave(what, got[1:], want)
}

// confirm reads the confirmations as a client does.
func (r *trial) confirm() {
	var confirmations []Confirmation
	var got, want []bool
	for range 1 + r.IntN(6) {
		stored := r.IntN(4) > 0
		if confirmations = r.c.Confirm(confirmations, stored); r.m.confirms {
			want = append(want, stored)
		}
	}
	for _, c := range confirmations {
		r.same("a confirmation covers the oldest publish", c.Tag == r.m.confirmed+1 || c.Multiple && c.Tag > r.m.confirmed, true)
		for ; r.m.confirmed < c.Tag; r.m.confirmed++ {
			got = append(got, c.Stored)
		}
	}
	r.same("the outcomes", got, want)
}

func (r *trial) commit() {
	publishes, settlements, err := r.c.Transaction()
	r.allowed("Transaction", err, r.m.tx)
	r.same("the publishes", publishes, r.m.publishes)
	r.same("the settlements", settlements, r.m.settlements)
	if err == nil && r.IntN(5) > 0 { // otherwise the store has refused it
		r.c.Committed()
		r.leave("the settlements after Committed", settlements, r.m.settlements)
		r.same("the publishes after Committed", publishes, r.m.publishes)
		r.m.publishes, r.m.settlements = nil, nil
	}
}

func (r *trial) next(deliveries int) {
	switch n := r.IntN(70 + deliveries); {
	case n < 40:
		r.settle()
	case n < 48 && r.m.tx:
		r.c.Keep(r.step)
		r.m.publishes = append(r.m.publishes, r.step)
	case n < 53:
		r.confirm()
	case n < 60:
		r.commit()
	case n < 65:
		publishes, err := r.c.Rollback()
		r.allowed("Rollback", err, r.m.tx)
		r.same("the dropped publishes", publishes, r.m.rollback())
	case n < 66:
		r.leave("Recover", r.c.Recover(), r.m.take(func(uint64) bool { return true }, Requeue))
	case n < 69:
		r.allowed("SelectTransactions", r.c.SelectTransactions(), !r.m.confirms)
		r.m.tx = !r.m.confirms
	case n < 70:
		r.allowed("SelectConfirms", r.c.SelectConfirms(), !r.m.tx)
		r.m.confirms = !r.m.tx
	default:
		r.deliver()
	}
}

func TestAgainstModel(t *testing.T) {
	for seed := range testtier.Size[uint64](100, 10_000) {
		r := &trial{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, seed: seed, left: map[uint64]int{}}
		r.m.deadlines, r.m.unsettled = map[uint64]int64{}, map[uint64]bool{}
		for deliveries, steps := 20+r.IntN(200), r.IntN(400); r.step < steps; r.step++ {
			r.next(deliveries)
			now := r.Int64N(100)
			r.same("Overdue", r.c.Overdue(now), r.m.overdue(now))
			r.same("Unsettled", r.c.Unsettled(), len(r.m.unsettled)+len(r.m.settlements))
			r.same("the mode", [2]bool{r.c.Transacting(), r.c.Confirming()}, [2]bool{r.m.tx, r.m.confirms})
			r.same("the list stays short", len(r.c.held) <= 2*len(r.m.unsettled), true)
		}
		deliveries, publishes := r.c.Close()
		r.same("the publishes of Close", publishes, r.m.rollback())
		r.same("the deliveries of Close", deliveries, slices.Sorted(maps.Keys(r.m.unsettled)))
		again, _ := r.c.Close()
		for _, d := range slices.Concat(deliveries, again) {
			r.left[d]++
		}
		r.same("the deliveries that have left", len(r.left), len(r.m.deadlines))
		for d := range r.m.deadlines {
			r.same(fmt.Sprint("how often the delivery ", d, " has left"), r.left[d], 1)
		}
	}
}

func TestAssembler(t *testing.T) {
	var a Assembler
	expects := func(kind byte, size uint32) {
		t.Helper()
		for other := byte(wire.FrameMethod); other <= wire.FrameBody; other++ {
			if err := a.Expect(wire.Head{Type: other, Size: size}); other == kind && err != nil || other != kind && codeOf(err) != wire.UnexpectedFrame {
				t.Errorf("a frame of type %d while %d is due: %v", other, kind, err)
			}
		}
		if a.Open() != (kind != wire.FrameMethod) {
			t.Errorf("Open is %v while %d is due", a.Open(), kind)
		}
	}
	for _, parts := range [][]uint32{{}, {1}, {3, 0, 2}, {1<<32 - 2, 1<<32 - 2}} {
		expects(wire.FrameMethod, 9)
		a.Publish()
		expects(wire.FrameHeader, 14)
		var size uint64
		for _, n := range parts {
			size += uint64(n)
		}
		a.Header(size)
		for i, n := range parts {
			if expects(wire.FrameBody, n); i == len(parts)-1 && codeOf(a.Expect(wire.Head{Type: wire.FrameBody, Size: n + 1})) != wire.FrameError {
				t.Errorf("a body of %d bytes takes one more", size)
			}
			a.Body(n)
		}
	}
	expects(wire.FrameMethod, 9)
}
