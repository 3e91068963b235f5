package dispatch

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// A subscriber returns with a message that is not the lowest of its key, because the time of a lower one
// came later. The key stays with that subscriber, wherever the order has its message at that moment.
func TestClaimedMessageHasTheTurn(t *testing.T) {
	for _, c := range []struct {
		name    string
		read    uint64 // messages of which the key is known before the claim
		claimed message.ID
	}{{"nothing is read", 0, 3}, {"the lower one is read", 1, 3}, {"it is in the queue", 30, 3}, {"it is aside", 30, 20}} {
		for _, givenBack := range []bool{false, true} {
			b := newBacklog(t, 31, func(id message.ID) uint64 { return uint64(id / 31) })
			b.d.order.room = 0
			b.d.Withhold(31)
			var keyed []Keyed
			for id := range message.ID(c.read) {
				keyed = append(keyed, Keyed{ID: id + 1})
			}
			b.d.Learn(message.ID(c.read), keyed)
			if b.d.Claim(1, Held{Range: Range{c.claimed, c.claimed}}, 1) != 1 {
				t.Fatal("the claim is refused")
			}
			b.d.Reopen()
			want := []message.ID{31}
			if givenBack {
				b.d.Nack(1, c.claimed, c.claimed, 0, nil)
				want = []message.ID{c.claimed, 31}
			}
			var got []message.ID
			b.run(func(id message.ID) { got = append(got, id) })
			if !slices.Equal(got, want) {
				t.Fatalf("%s: %v are delivered beside %d, want %v", c.name, got, c.claimed, want)
			}
			b.ack(c.claimed)
			b.ack(31)
			b.run(b.inOrder())
			if b.pending.Len() > 0 || b.d.order.size() > 0 {
				t.Errorf("%s: in the end %v, and %d entries", c.name, &b.pending, b.d.order.size())
			}
		}
	}
}

// A subscriber holds many messages of a key when the order is switched on. Each one joins the line
// behind the lower ones, so the line is not moved for each of them.
func TestClaimedMessagesKeepTheirOrder(t *testing.T) {
	b := newBacklog(t, 30, func(message.ID) uint64 { return 0 })
	b.d.Withhold(30)
	if b.d.Claim(1, Held{Range: Range{1, 10}}, 1) != 10 {
		t.Fatal("the claim is refused")
	}
	b.d.Reopen()
	b.run(func(id message.ID) { t.Fatalf("%d is delivered beside the claimed messages", id) })
	if line := b.d.order.lines[0].ids[:9]; !slices.IsSorted(line) {
		t.Errorf("the line begins with %v", line)
	}
	b.d.Nack(1, 1, 10, 0, nil)
	b.run(b.inOrder())
	if b.pending.Len() > 0 || b.d.order.size() > 0 {
		t.Errorf("in the end %v, and %d entries", &b.pending, b.d.order.size())
	}
}
