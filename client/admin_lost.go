package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// recoverBytes bounds the descriptions of the messages in one request of RecoverMessages.
const recoverBytes = 256 << 10

// LostQuery selects the messages of LostMessages and SiteLost.
type LostQuery struct {
	Cluster   string
	Store     string // empty: all
	Promotion uint64 // 0: the newest one that has left data of the cluster behind
	Retained  bool   // also the acknowledged messages that retention has kept
}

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

	// OfPublisher says that the program has published the message itself, and knows only the id that the store had confirmed. All durables
	// get it then, and the links that it had not crossed.
	OfPublisher bool

	Deleted bool // the old site has deleted Message.Key from Durables
	Message *message.Message
}

// LostReport has what LostMessages has found beside the messages.
type LostReport struct {
	Warnings []string // why messages may be missing
	Notes    []string // what else an operator should know
}

// LostMessages calls each for the messages and deletions that a promotion has lost, and that their stores still lack. The old
// site must have returned with its data. An error of each ends the call. If the server fails after the first message,
// LostMessages returns an error and does not begin again.
func (a *Admin) LostMessages(ctx context.Context, q LostQuery, each func(*LostMessage) error) (*LostReport, error) {
	return a.lost(ctx, q.request(), func(from *perdurepb.LostSource, r *perdurepb.SiteLostResponse) error {
		describe := func(p *perdurepb.Lost) *LostMessage {
			return &LostMessage{
				Store: r.Store, Promotion: from.GetPromotion(), Recoverable: from.GetRecoverable(),
				ID: message.ID(p.GetId()), Durables: p.GetDurables(), Links: p.GetLinks(), Series: p.GetSeries(), Number: p.GetNumber(), Alias: p.GetAlias(),
			}
		}
		for _, p := range r.Deletions {
			l := describe(p)
			l.Deleted, l.Message = true, &message.Message{Key: p.DeletedKey}
			if err := each(l); err != nil {
				return err
			}
		}
		described := r.Messages // release 0.3.0 describes none
		return eachLost(r, func(s Stored) error {
			var p *perdurepb.Lost
			if len(described) > 0 {
				p, described = described[0], described[1:]
			}
			m, err := s.Message()
			if err != nil {
				return fmt.Errorf("message %v: %w", s.ID(), err)
			}
			l := describe(p)
			l.ID, l.Stamp, l.Message = s.ID(), s.Stamp(), &m
			return each(l)
		})
	})
}

// MarkRecovered ends a recovery. It marks the files in which LostMessages finds nothing, so that the status does not warn of a loss any more.
// It ignores q.Store.
func (a *Admin) MarkRecovered(ctx context.Context, q LostQuery) error {
	request := q.request()
	request.Store, request.Mark = "", true
	_, err := a.lost(ctx, request, func(*perdurepb.LostSource, *perdurepb.SiteLostResponse) error { return nil })
	return err
}

func (q LostQuery) request() *perdurepb.SiteLostRequest {
	return &perdurepb.SiteLostRequest{Cluster: q.Cluster, Store: q.Store, Promotion: q.Promotion, Retained: q.Retained}
}

// SiteLost is LostMessages without the deletions, the durables and the notes.
func (a *Admin) SiteLost(ctx context.Context, q LostQuery, each func(Stored) error) (warnings []string, err error) {
	report, err := a.lost(ctx, q.request(), func(_ *perdurepb.LostSource, r *perdurepb.SiteLostResponse) error { return eachLost(r, each) })
	if err != nil {
		return nil, err
	}
	return report.Warnings, nil
}

// lost calls each for the frames with messages or deletions.
func (a *Admin) lost(ctx context.Context, request *perdurepb.SiteLostRequest,
	each func(*perdurepb.LostSource, *perdurepb.SiteLostResponse) error) (*LostReport, error) {
	return ask(ctx, a.c.router, "lost messages", reads, func(ctx context.Context, admin perdurepb.AdminClient) (*LostReport, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := admin.SiteLost(ctx, request)
		report, begun := &LostReport{}, false
		var source *perdurepb.LostSource
		for err == nil {
			var r *perdurepb.SiteLostResponse
			r, err = stream.Recv()
			report.Warnings, report.Notes = append(report.Warnings, r.GetWarnings()...), append(report.Notes, r.GetNotes()...)
			if source = cmp.Or(r.GetSource(), source); r.GetDelivery() != nil || len(r.GetDeletions()) > 0 {
				begun, err = true, each(source, r)
				if err != nil {
					return nil, &ownSide{err}
				}
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return report, nil
		case begun:
			return nil, &ownSide{fromStatus("with the states", err)}
		}
		return nil, err
	})
}

func eachLost(r *perdurepb.SiteLostResponse, each func(Stored) error) error {
	if r.Delivery == nil {
		return nil
	}
	f, err := newBrowseFrame(&perdurepb.BrowseOpened{Store: r.Store}, &perdurepb.BrowseResponse{Delivery: r.Delivery, Batch: r.Batch})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	f.all(func(m Stored, _ error) bool {
		err = each(m)
		return err == nil
	})
	return err
}

// Recovered is the result of RecoverMessages. It does not count what the store had already.
type Recovered struct {
	Stored  int `json:"stored"`  // messages
	Deleted int `json:"deleted"` // keys
	// Unwanted messages are not stored, because the store has none of their durables and links. A later call can store them.
	Unwanted int `json:"unwanted"`
	// Missing names the durables and links that the store lacks, such as "durable audit".
	Missing []string   `json:"missing,omitempty"`
	FirstID message.ID `json:"first_id"` // of the stored messages
	LastID  message.ID `json:"last_id"`
}

// Add adds the result of a later call.
func (r *Recovered) Add(later *Recovered) {
	r.Stored, r.Deleted, r.Unwanted = r.Stored+later.Stored, r.Deleted+later.Deleted, r.Unwanted+later.Unwanted
	r.FirstID, r.LastID = cmp.Or(r.FirstID, later.FirstID), cmp.Or(later.LastID, r.LastID)
	r.Missing = slices.Compact(slices.Sorted(slices.Values(append(r.Missing, later.Missing...))))
}

// RecoverMessages stores lost messages in the store that has lost them, under new ids. Only their durables and links get them, and
// retention. The store skips the messages that it has again, and the keys that have changed since. So you can repeat the call
// at any time. It needs level 2. After an error, the result says what was done before. Without messages, it only checks that the store
// would take some from this client.
func (a *Admin) RecoverMessages(ctx context.Context, store string, lost []*LostMessage) (*Recovered, error) {
	all := &Recovered{}
	for first := true; first || len(lost) > 0; first = false {
		request, err := recoverRequest(store, lost)
		if err != nil {
			return all, err
		}
		r, err := ask(ctx, a.c.router, "recover messages", repeats, rpc(perdurepb.AdminClient.RecoverMessages, request))
		if err != nil {
			return all, err
		}
		all.Add(&Recovered{
			Stored: int(r.Stored), Deleted: int(r.Deleted), Unwanted: int(r.Unwanted), Missing: r.Missing, FirstID: message.ID(r.FirstId), LastID: message.ID(r.LastId),
		})
		lost = lost[len(request.Messages)+len(request.Deletions):]
	}
	return all, nil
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
			return nil, refusal(ErrInvalidArgument, nil, "lost message %v has no content, or is not of store %q", l.ID, store)
		}
		p := &perdurepb.Lost{Id: uint64(l.ID), Durables: l.Durables, Links: l.Links, Series: l.Series, Number: l.Number, Alias: l.Alias}
		if l.Deleted {
			p.DeletedKey, r.Deletions = l.Message.Key, append(r.Deletions, p)
		} else if err := batch.Add(l.Message); errors.Is(err, message.ErrFull) && i > 0 {
			break
		} else if err != nil {
			return nil, refusal(ErrInvalidArgument, err, "lost message %v: %v", l.ID, err)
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
