package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// recoverBytes bounds the descriptions of the messages in one request of RecoverMessages.
const recoverBytes = 256 << 10

// LostMessage is a message, or the deletion of a key, that only the old site had when the other one was promoted.
type LostMessage struct {
	Store     string
	Promotion uint64 // 0 after the promotion of one cluster
	// Recoverable says that the realm has the level that RecoverMessages needs.
	Recoverable bool

	ID       message.ID // in the old site
	Stamp    time.Time  // zero for a deletion
	Durables []string   // that had not acknowledged it; none if only retention or links have kept it
	Links    []string   // the destinations to which it had not crossed
	// Series and Number are the name by which links know the message. They may be 0.
	Series, Number uint64
	// Alias is the name by which its publisher knows the message, or 0.
	Alias uint64
	// Born is the time of the store from which the message's times to live count. With 0, they begin again.
	Born int64
	// Rest says that the message has further targets, which another call may serve.
	Rest bool
	// Former is the first id of a message that was recovered and lost again, or 0.
	Former message.ID
	// Unretained says that retention is not to get the message.
	Unretained bool
	// Letters has LostTarget.Letters for some Durables. The dead letters of other queues may reach all queues.
	Letters map[string][]string
	// Successors has the present names of some Durables.
	Successors map[string]string

	// OfPublisher says that the program has published the message itself, and knows only the id that the store had confirmed. All durables
	// get it then, and the links that it had not crossed.
	OfPublisher bool

	Deleted bool // the old site has deleted Message.Key from Durables
	Message *message.Message
}

// Recovered is the result of RecoverMessages. It does not count what the store had already.
type Recovered struct {
	Stored  int `json:"stored"`  // messages
	Deleted int `json:"deleted"` // keys
	// Unwanted messages wait for a durable or a link that the store lacks. A later call can give them to it.
	Unwanted int `json:"unwanted"`
	// Missing names the durables and links that the store lacks, such as "durable audit".
	Missing []string   `json:"missing,omitempty"`
	FirstID message.ID `json:"first_id"` // of the stored messages
	LastID  message.ID `json:"last_id"`
	// NoRoom counts the messages that the targets in Full have refused, for the Causes. Only a [Recovery] sets the three.
	NoRoom int      `json:"no_room,omitempty"`
	Full   []string `json:"full,omitempty"`
	Causes []string `json:"causes,omitempty"`
	// Expired counts the messages that a durable has not got, because they have expired there.
	Expired int `json:"-"`
}

// Add adds the result of a later call.
func (r *Recovered) Add(later *Recovered) {
	r.Stored, r.Deleted, r.Unwanted = r.Stored+later.Stored, r.Deleted+later.Deleted, r.Unwanted+later.Unwanted
	r.FirstID, r.LastID = cmp.Or(r.FirstID, later.FirstID), cmp.Or(later.LastID, r.LastID)
	r.Missing = slices.Compact(slices.Sorted(slices.Values(append(r.Missing, later.Missing...))))
	r.NoRoom, r.Expired = r.NoRoom+later.NoRoom, r.Expired+later.Expired
	r.Full = slices.Compact(slices.Sorted(slices.Values(append(r.Full, later.Full...))))
	r.Causes = slices.Compact(slices.Sorted(slices.Values(append(r.Causes, later.Causes...))))
}

func recoveredOf(r *perdurepb.RecoverMessagesResponse) *Recovered {
	return &Recovered{
		Stored: int(r.Stored), Deleted: int(r.Deleted), Unwanted: int(r.Unwanted), Missing: r.Missing, FirstID: message.ID(r.FirstId), LastID: message.ID(r.LastId),
		NoRoom: int(r.NoRoom), Full: slices.Concat(r.Full, r.Refusing), Causes: r.Causes, Expired: int(r.Expired),
	}
}

// RecoverMessages stores lost messages in the store that has lost them, under new ids. Only their durables and links get them, and
// retention. The store skips the messages that it has again, and the keys that have changed since. So you can repeat the call
// at any time. After an error, the result says what was done before. Without messages, it only checks that the store
// would take some from this client.
//
// It discards no message. It waits for room as long as it retries, and then the error is ErrStoreFull. A [Recovery] continues instead.
func (a *Admin) RecoverMessages(ctx context.Context, store string, lost []*LostMessage) (*Recovered, error) {
	r := &Recovery{Store: store}
	return &r.Recovered, a.recover(ctx, r, lost, false)
}

// Recovery gives one store its lost messages, in several calls of [Admin.Recover]. A target that has refused a message gets none of the
// later ones, so the next Recovery brings them in their order. One goroutine owns it.
type Recovery struct {
	Store string
	Recovered
}

// Recover is RecoverMessages, but it counts the refused messages in r, and continues with the other targets.
func (a *Admin) Recover(ctx context.Context, r *Recovery, lost []*LostMessage) error {
	if len(lost) == 0 {
		return nil
	}
	return a.recover(ctx, r, lost, true)
}

func (a *Admin) recover(ctx context.Context, r *Recovery, lost []*LostMessage, countRefused bool) error {
	for first := true; first || len(lost) > 0; first = false {
		request, err := recoverRequest(r.Store, lost)
		if err != nil {
			return err
		}
		request.CountFull, request.Full = countRefused, r.Full
		got, err := route.Ask(ctx, a.c.router, "recover messages", route.Repeats, route.RPC(perdurepb.AdminClient.RecoverMessages, request))
		if err != nil {
			return err
		}
		r.Add(recoveredOf(got))
		lost = lost[len(request.Messages)+len(request.Deletions):]
	}
	return nil
}

// recoverRequest returns a request with the first of some messages, and as many others as fit.
func recoverRequest(store string, lost []*LostMessage) (*perdurepb.RecoverMessagesRequest, error) {
	r, size := &perdurepb.RecoverMessagesRequest{Store: store}, 0
	var batch message.Builder
	batch.AllowReserved() // of dead letters
	for i, l := range lost {
		if size > recoverBytes || i > 0 && (l.ID <= lost[i-1].ID || l.OfPublisher != r.OfPublisher) {
			break
		}
		r.OfPublisher = l.OfPublisher
		if l.Message == nil || l.Store != store {
			return nil, clienterr.Refusal(ErrInvalidArgument, nil, "lost message %v has no content, or is not of store %q", l.ID, store)
		}
		p := &perdurepb.Lost{Id: uint64(l.ID), Durables: l.Durables, Links: l.Links, Series: l.Series, Number: l.Number, Alias: l.Alias}
		p.Born, p.Rest, p.Successors = l.Born, l.Rest, l.Successors
		p.Former, p.Unretained, p.Letters = uint64(l.Former), l.Unretained, map[string]*perdurepb.LetterQueues{}
		for name, queues := range l.Letters {
			p.Letters[name] = &perdurepb.LetterQueues{Durables: queues}
		}
		if l.Deleted {
			p.DeletedKey, r.Deletions = l.Message.Key, append(r.Deletions, p)
		} else if err := batch.Add(l.Message); errors.Is(err, message.ErrFull) && i > 0 {
			break
		} else if err != nil {
			return nil, clienterr.Refusal(ErrInvalidArgument, err, "lost message %v: %v", l.ID, err)
		} else {
			r.Messages = append(r.Messages, p)
		}
		size += proto.Size(p)
	}
	if batch.Len() > 0 {
		r.Batch = batch.AppendTo(nil, message.Options{})
	}
	return r, nil
}
