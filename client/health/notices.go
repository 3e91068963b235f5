package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/storename"
)

const (
	// lettersNew is how long a dead letter counts as new.
	lettersNew = time.Hour
	// mostNotices bounds the notices of an examination.
	mostNotices = 20
)

// Notice names a dead-letter store with a letter of the last hour, or a durable that is [Unread].
type Notice struct {
	Kind     string `json:"kind"` // dead-letters or no-subscriber
	Store    string `json:"store"`
	Durable  string `json:"durable,omitempty"`
	Messages uint64 `json:"messages"` // all letters of the store, or the due messages of the durable
	// Age is that of the newest letter, or how long the oldest message has been due.
	Age time.Duration `json:"age"`
}

// rank puts the notices of virtual hosts last. Their delay queues never have a subscriber, and must not push other notices out.
func (n Notice) rank() int {
	if queuename.IDOf(n.Durable) != "" || strings.HasPrefix(n.Store, storename.Letters) {
		return 1
	}
	return 0
}

// Unread reports whether a durable has messages to deliver, and no subscriber. Delayed or leased messages and the values
// of keys do not count, nor does a durable that an operator has paused. Only the leader knows the subscribers.
func Unread(d *client.DurableStatus) bool {
	if _, isBuffer := deadletter.Parse(d.Name); isBuffer { // the status has a problem if its letters wait for long
		return false
	}
	return (d.Type == "standard" || d.Type == "shared") && !d.Paused && d.Subscribers == 0 && d.Pending > d.Delayed+d.Unacked
}

// notices returns the first notices of a status, and the number of the others. Dead letters come first, and then
// the largest backlogs.
func notices(s *client.Status) (list []Notice, more int) {
	list = []Notice{}
	for _, c := range s.Clusters {
		for _, st := range c.Stores {
			if st.DeadLetters > 0 && st.NewestLetterAge < lettersNew {
				list = append(list, Notice{Kind: "dead-letters", Store: st.Name, Messages: st.DeadLetters, Age: st.NewestLetterAge})
			}
			for i := range st.Durables {
				if d := &st.Durables[i]; c.Leader != "" && !c.Suspended && Unread(d) {
					list = append(list, Notice{Kind: "no-subscriber", Store: st.Name, Durable: d.Name, Messages: d.Pending - d.Delayed, Age: d.OldestDueAge})
				}
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Notice) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Kind, b.Kind), cmp.Compare(b.Messages, a.Messages))
	})
	more = max(len(list)-mostNotices, 0)
	return list[:len(list)-more], more
}
