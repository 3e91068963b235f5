package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/storename"
)

const (
	// lettersNew is how long a dead letter counts as new.
	lettersNew = time.Hour
	// mostNotices bounds the notices of an examination.
	mostNotices = 20
)

// Notice names a dead-letter store with a letter of the last hour, or a durable whose due messages wait for one of the reasons of [State].
type Notice struct {
	Kind     string `json:"kind"` // dead-letters, stuck, paused or no-subscriber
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

// noticeKinds has the kinds of notices, in the order of a list.
var noticeKinds = []string{"dead-letters", string(Stuck), string(Paused), string(NoSubscriber)}

// durableNotices returns the notices about the durables of a store.
func durableNotices(c *client.ClusterStatus, st *client.StoreStatus) (list []Notice) {
	if c.Leader == "" { // only a leader knows the subscribers
		return nil
	}
	for i := range st.Durables {
		d := &st.Durables[i]
		kind := string(BacklogOf(d, c.Suspended).State())
		if d.Pending > d.Delayed && slices.Contains(noticeKinds, kind) {
			list = append(list, Notice{Kind: kind, Store: st.Name, Durable: d.Name, Messages: d.Pending - d.Delayed, Age: d.OldestDueAge})
		}
	}
	return list
}

// notices returns the first notices of a status, and the number of the others. Within a kind, the largest backlogs come first.
func notices(s *client.Status) (list []Notice, more int) {
	list = []Notice{}
	for _, c := range s.Clusters {
		for _, st := range c.Stores {
			if st.DeadLetters > 0 && st.NewestLetterAge < lettersNew {
				list = append(list, Notice{Kind: "dead-letters", Store: st.Name, Messages: st.DeadLetters, Age: st.NewestLetterAge})
			}
			list = append(list, durableNotices(&c, &st)...)
		}
	}
	slices.SortStableFunc(list, func(a, b Notice) int {
		byKind := slices.Index(noticeKinds, a.Kind) - slices.Index(noticeKinds, b.Kind)
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), byKind, cmp.Compare(b.Messages, a.Messages))
	})
	more = max(len(list)-mostNotices, 0)
	return list[:len(list)-more], more
}
