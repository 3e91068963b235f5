package health

import (
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
)

func TestNoticesNameNewLettersAndUnreadBacklogs(t *testing.T) {
	s := trio()
	c := &s.Clusters[0]
	c.Stores = []client.StoreStatus{
		{Name: "orders", Durables: []client.DurableStatus{
			{Name: "empty", Type: "shared"},
			{Name: "read", Type: "shared", Pending: 9, Subscribers: 1},
			{Name: "later", Type: "shared", Pending: 9, Delayed: 9},
			{Name: "leased", Type: "shared", Pending: 9, Unacked: 9},
			{Name: "values", Type: "map", Pending: 9},
			{Name: "small", Type: "standard", Pending: 9, Delayed: 8, OldestDueAge: time.Second},
			{Name: "large", Type: "shared", Pending: 500},
		}},
		{Name: "old", DeadLetters: 7, NewestLetterAge: lettersNew},
		{Name: "failed", DeadLetters: 3, NewestLetterAge: time.Minute},
	}
	want := []Notice{
		{Kind: "dead-letters", Store: "failed", Messages: 3, Age: time.Minute},
		{Kind: "no-subscriber", Store: "orders", Durable: "large", Messages: 500},
		{Kind: "no-subscriber", Store: "orders", Durable: "small", Messages: 1, Age: time.Second},
	}
	if got, more := notices(s); !slices.Equal(got, want) || more != 0 {
		t.Errorf("%v and %d more", got, more)
	}
	if list := attention(s, nil); len(list) > 0 {
		t.Errorf("notices hold up maintenance: %q", list)
	}
	c.Stores[0].Durables = slices.Repeat(c.Stores[0].Durables, 100)
	if got, more := notices(s); len(got) != mostNotices || more != 201-mostNotices || got[0] != want[0] {
		t.Errorf("of many: %d and %d more", len(got), more)
	}
	c.Leader = ""
	if got, _ := notices(s); !slices.Equal(got, want[:1]) {
		t.Errorf("without a leader, the subscribers are not known: %v", got)
	}
}
