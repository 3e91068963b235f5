package client

import (
	"context"
	"iter"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// DeadLetter is a message that a durable has given up. It is in the dead-letter store that the realm
// definition names for the durable.
type DeadLetter struct {
	ID   message.ID `json:"id"`
	Time time.Time  `json:"time"` // when it became a dead letter
	// Reason is the text that the subscriber gave to Delivery.Reject, message.ReasonRejected if it
	// gave none, or message.ReasonDeliveries if too many deliveries have failed.
	Reason string `json:"reason"`
	// Error is the error of the last failed delivery, if the reason is message.ReasonDeliveries and the
	// subscriber gave one.
	Error      string `json:"error,omitempty"`
	Deliveries uint64 `json:"deliveries"` // that failed
	// Store, Durable, OriginID and OriginTime say where the message comes from.
	Store      string     `json:"store"`
	Durable    string     `json:"durable"`
	OriginID   message.ID `json:"origin_id"`
	OriginTime time.Time  `json:"origin_time"`
	Bytes      uint64     `json:"bytes"` // of the body

	// Message is the letter itself, if Letters.Content asks for it. It still has the headers that
	// say the above.
	Message *message.Message `json:"-"`
}

// Letters selects dead letters. The zero value selects all that a store has at the time of the call.
type Letters struct {
	Store   string       // only letters from this store
	Durable string       // only letters from durables of this name
	Reason  string       // only letters with this reason, such as message.ReasonExpired
	Matcher string       // only letters whose fields match
	IDs     []message.ID // only these
	From    message.ID   // only letters from this id on
	Until   message.ID   // only letters up to this id; 0: all that there are when the call begins

	// Content makes DeadLetters return the messages, too.
	Content bool
	// Progress, if not nil, is called from time to time with the number of letters that
	// RedriveDeadLetters or PurgeDeadLetters has moved or deleted.
	Progress func(letters uint64)
}

func (w *Letters) filter() *perdurepb.LetterFilter {
	f := &perdurepb.LetterFilter{Store: w.Store, Durable: w.Durable, Matcher: w.Matcher, NextId: uint64(w.From), UntilId: uint64(w.Until)}
	if f.Reason = w.Reason; w.Reason != "" {
		f.Matcher = matcherMark + f.Matcher
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(w.IDs))) {
		if n := len(f.Ids); n > 0 && f.Ids[n-1]+1 == uint64(id) {
			f.Ids[n-1]++
		} else {
			f.Ids = append(f.Ids, uint64(id), uint64(id))
		}
	}
	return f
}

// DeadLetters returns the letters of a dead-letter store, the oldest first. It reads them in pages, so
// there may be any number of them. The iteration ends after an error.
func (a *Admin) DeadLetters(ctx context.Context, store string, which Letters) iter.Seq2[DeadLetter, error] {
	return func(yield func(DeadLetter, error) bool) {
		f := which.filter()
		for {
			r, err := route.Ask(ctx, a.c.router, "list dead letters", route.Reads,
				route.RPC(perdurepb.AdminClient.DeadLetters, &perdurepb.DeadLettersRequest{Store: store, Which: f, Content: which.Content}))
			if err != nil {
				yield(DeadLetter{}, err)
				return
			}
			for _, p := range r.Letters {
				if l, err := letterOf(p); !yield(l, err) || err != nil {
					return
				}
			}
			if f.NextId, f.UntilId = r.NextId, r.UntilId; f.NextId == 0 {
				return
			}
		}
	}
}

func letterOf(p *perdurepb.DeadLetter) (DeadLetter, error) {
	l := DeadLetter{
		ID: message.ID(p.Id), Time: time.Unix(0, p.Stamp), Reason: p.Reason, Error: p.Error, Deliveries: p.Deliveries,
		Store: p.Store, Durable: p.Durable, OriginID: message.ID(p.OriginId), OriginTime: time.Unix(0, p.OriginStamp), Bytes: p.Bytes,
	}
	if len(p.Message) == 0 {
		return l, nil
	}
	b, err := message.ParseBatch(p.Message)
	if err == nil {
		var m message.Message
		if m, err = b.Message(0); err == nil {
			err = m.Unpack()
		}
		l.Message = &m
	}
	return l, err
}

// Redriven is the result of RedriveDeadLetters.
type Redriven struct {
	Letters uint64 `json:"letters"` // that were moved
	// Lost are letters that stay, because the durable that they come from does not exist any more,
	// keeps only the newest message of each key, or is in another cluster. Name an endpoint to move them.
	// With an endpoint, those letters stay that no durable of its store wants.
	Lost []LostOrigin `json:"lost,omitempty"`
}

// LostOrigin says how many letters come from a durable to which they cannot return.
type LostOrigin struct {
	Store   string `json:"store"`
	Durable string `json:"durable"`
	Letters uint64 `json:"letters"`
	// Cluster has the store, if the letters are in another cluster. That happens when a link has brought them.
	Cluster string `json:"cluster,omitempty"`
}

// RedriveDeadLetters sends dead letters back to the durables that have given them up, and to no
// other. With an endpoint, it publishes them there instead; the endpoint must lead to a store of the
// same cluster. The messages no longer have the headers of a letter, and their deliveries are
// counted from the beginning.
//
// Each letter moves in one step, so none is lost or sent twice. Durables of the dead-letter store keep
// their copies. After an error, the result says what was moved before; call it again for the rest.
//
// A letter returns to its durable only within the limits of that durable. The call waits for room as
// long as it retries, and then the error is ErrStoreFull.
func (a *Admin) RedriveDeadLetters(ctx context.Context, store string, which Letters, endpoint string) (*Redriven, error) {
	result, lost := &Redriven{}, map[[2]string]int{}
	f := which.filter()
	for {
		r, err := route.Ask(ctx, a.c.router, "redrive dead letters", route.Repeats,
			route.RPC(perdurepb.AdminClient.RedriveDeadLetters, &perdurepb.RedriveDeadLettersRequest{Store: store, Which: f, Endpoint: endpoint}))
		if err != nil {
			return result, err
		}
		for _, o := range r.Lost {
			from := [2]string{o.Store, o.Durable}
			at, ok := lost[from]
			if !ok {
				at, lost[from] = len(result.Lost), len(result.Lost)
				result.Lost = append(result.Lost, LostOrigin{Store: o.Store, Durable: o.Durable, Cluster: o.Cluster})
			}
			result.Lost[at].Letters += o.Letters
		}
		result.Letters += r.Letters
		if which.Progress != nil {
			which.Progress(result.Letters)
		}
		if f.NextId, f.UntilId = r.NextId, r.UntilId; f.NextId == 0 {
			return result, nil
		}
	}
}

// PurgeDeadLetters deletes dead letters for good, and returns how many it has deleted. Durables of the
// dead-letter store keep their copies. After an error, call it again for the rest.
func (a *Admin) PurgeDeadLetters(ctx context.Context, store string, which Letters) (letters uint64, err error) {
	f := which.filter()
	for {
		request := &perdurepb.PurgeDeadLettersRequest{Store: store, Which: f}
		r, err := route.Ask(ctx, a.c.router, "purge dead letters", route.Repeats, route.RPC(perdurepb.AdminClient.PurgeDeadLetters, request))
		if err != nil {
			return letters, err
		}
		letters += r.Letters
		if which.Progress != nil {
			which.Progress(letters)
		}
		if f.NextId, f.UntilId = r.NextId, r.UntilId; f.NextId == 0 {
			return letters, nil
		}
	}
}
