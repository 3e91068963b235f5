package storm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// sight is a message under an id. The id of a confirmation is 0 if the store had forgotten it.
type sight struct {
	number int
	id     message.ID
	at     time.Time
}

// risk is a time in which the documents allow a store to lose the messages that it confirms.
type risk struct{ from, to time.Time }

// book has what the one publisher and the one subscriber of a store saw. The body of a message is its number, from 0.
type book struct {
	published int
	confirmed []sight // by number
	delivered []sight
	reports   []client.Event // of lost messages
	risks     []*risk
}

// judge compares a book with the messages of its store. It returns how many confirmed ones were lost with an excuse.
func (b *book) judge(stored []sight) (lost int, _ error) {
	numbers := map[message.ID]int{}
	for _, m := range slices.Concat(stored, b.confirmed, b.delivered) {
		if m.number < 0 || m.number >= b.published {
			return 0, fmt.Errorf("message %v is invented", m.id)
		}
		if other, ok := numbers[m.id]; ok && other != m.number && m.id != 0 {
			return 0, fmt.Errorf("the id %v names two messages, %d and %d", m.id, other, m.number)
		}
		numbers[m.id] = m.number
	}
	ids := map[int]message.ID{}
	for i, m := range stored {
		if first, ok := ids[m.number]; ok {
			return 0, fmt.Errorf("message %d is stored twice, as %v and %v", m.number, first, m.id)
		}
		if ids[m.number] = m.id; i > 0 && (m.number < stored[i-1].number || m.id < stored[i-1].id) {
			return 0, fmt.Errorf("message %d (%v) is stored out of order, after %d (%v)", m.number, m.id, stored[i-1].number, stored[i-1].id)
		}
	}
	for _, m := range b.confirmed {
		reported := slices.ContainsFunc(b.reports, func(e client.Event) bool { return e.FirstLost <= m.id && m.id <= e.LastLost })
		id, kept := ids[m.number]
		switch {
		case kept && id == m.id && reported:
			return 0, fmt.Errorf("message %d (%v) is stored, and reported as lost: %+v", m.number, m.id, b.reports)
		case kept && (id == m.id || m.id == 0):
		case !slices.ContainsFunc(b.risks, func(r *risk) bool { return !m.at.Before(r.from) && !m.at.After(r.to) }):
			return 0, fmt.Errorf("message %d (%v) is lost, and no fault allows that; its id is now %v", m.number, m.id, id)
		case kept: // a cluster that is formed again gives new ids to messages whose outcome it does not know
		case m.id == 0:
			lost++
		case slices.ContainsFunc(stored, func(later sight) bool { return later.id > m.id && later.id.Epoch() == m.id.Epoch() }):
			return 0, fmt.Errorf("message %d (%v) is lost, but later ones of its epoch are not", m.number, m.id)
		case !reported:
			return 0, fmt.Errorf("message %d (%v) is lost, and its publisher has not heard of that: %+v", m.number, m.id, b.reports)
		default:
			lost++
		}
	}
	return lost, b.judgeDeliveries(stored)
}

// judgeDeliveries checks that the subscriber got all stored messages, and that first deliveries came in order.
func (b *book) judgeDeliveries(stored []sight) error {
	got, newest := map[message.ID]bool{}, message.ID(0)
	for _, m := range b.delivered {
		if !got[m.id] && m.id < newest {
			return fmt.Errorf("message %d (%v) is delivered out of order, after %v", m.number, m.id, newest)
		}
		got[m.id], newest = true, max(newest, m.id)
	}
	if i := slices.IndexFunc(stored, func(m sight) bool { return !got[m.id] }); i >= 0 {
		return fmt.Errorf("message %d (%v) is never delivered", stored[i].number, stored[i].id)
	}
	return nil
}

// The judge refuses each broken promise, and accepts the loss that the documents allow.
func TestJudge(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	a, b, c := sight{0, 1, at(1)}, sight{1, 2, at(2)}, sight{2, 3, at(3)}
	report := func(first, last message.ID) []client.Event { return []client.Event{{FirstLost: first, LastLost: last}} }
	risks := []*risk{{at(2), at(9)}}
	for _, tc := range []struct {
		want   string
		stored []sight
		book   book
	}{
		{"", []sight{a, b, c}, book{}},
		{"", []sight{a}, book{risks: risks, reports: report(2, 3)}},
		{"no fault allows that", []sight{a, b}, book{reports: report(3, 3)}},
		{"no fault allows that", nil, book{risks: risks, reports: report(1, 3)}},
		{"no fault allows that", []sight{a, b, {number: 2, id: 4}}, book{}},
		{"later ones of its epoch", []sight{a, c}, book{risks: risks, reports: report(2, 2)}},
		{"has not heard", []sight{a}, book{risks: risks, reports: report(3, 3)}},
		{"reported as lost", []sight{a, b}, book{risks: risks, reports: report(2, 3)}},
		{"invented", []sight{a, b, c, {number: 3, id: 4}}, book{}},
		{"stored twice", []sight{a, b, c, {number: 2, id: 4}}, book{}},
		{"names two messages", []sight{a, {number: 2, id: 2}}, book{}},
		{"stored out of order", []sight{a, c, {number: 1, id: 4}}, book{}},
		{"delivered out of order", []sight{a, b, c}, book{delivered: []sight{a, c, b}}},
		{"never delivered", []sight{a, b, c}, book{delivered: []sight{a, a, c}}},
	} {
		tc.book.published, tc.book.confirmed = 3, []sight{a, b, c}
		if tc.book.delivered == nil {
			tc.book.delivered = tc.book.confirmed
		}
		if _, err := tc.book.judge(tc.stored); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("stored %v: %v, want %q", tc.stored, err, tc.want)
		}
	}
}
