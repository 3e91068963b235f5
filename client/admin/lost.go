package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// LostQuery selects the messages of LostMessages and SiteLost.
type LostQuery struct {
	Cluster   string
	Store     string       // empty: all
	Promotion uint64       // 0: the newest one that has left data of the cluster behind
	Retained  bool         // also the acknowledged messages that retention has kept
	Expired   bool         // also the messages that have expired; their times to live begin again
	Targets   *LostTargets // nil: each message is for all durables and links that still wanted it
}

// LostTargets changes who gets lost messages.
type LostTargets []LostTarget

// LostTarget gives up a durable, a queue or the destination of a link, or says what has become of a queue's durable.
type LostTarget struct {
	Store     string // empty: all
	Name      string
	Successor string // without it and Letters, the target gets no messages
	Temporary bool   // the report calls it a temporary queue
	// Letters, unless nil, takes the place of Successor. It has the durables of the discarding queues that the queue's dead letters can reach.
	Letters []string
}

// LeftOut counts the lost messages that a target would not get now.
type LeftOut struct {
	Store    string `json:"store"`
	Target   string `json:"target"` // such as "durable audit"
	Why      string `json:"why"`    // missing, expired, temporary or given-up
	Messages uint64 `json:"messages"`
}

// LostReport has what LostMessages has found beside the messages.
type LostReport struct {
	Warnings []string  // why messages may be missing
	Notes    []string  // what else an operator should know
	LeftOut  []LeftOut // the messages include those for missing targets
}

// LostMessages calls each for the messages and deletions that a promotion has lost, and that their stores still lack. The old
// site must have returned with its data. An error of each ends the call. If the server fails after the first message,
// LostMessages returns an error and does not begin again.
func (a *Client) LostMessages(ctx context.Context, q LostQuery, each func(*client.LostMessage) error) (*LostReport, error) {
	return a.lost(ctx, q.request(), func(from *perdurepb.LostSource, r *perdurepb.SiteLostResponse) error {
		describe := func(p *perdurepb.Lost) *client.LostMessage {
			return &client.LostMessage{
				Store: r.Store, Promotion: from.GetPromotion(), Recoverable: from.GetRecoverable(),
				ID: message.ID(p.GetId()), Durables: p.GetDurables(), Links: p.GetLinks(), Series: p.GetSeries(), Number: p.GetNumber(), Alias: p.GetAlias(),
				Born: p.GetBorn(), Rest: p.GetRest(), Successors: p.GetSuccessors(),
				Former: message.ID(p.GetFormer()), Unretained: p.GetUnretained(), Letters: lettersOfLost(p),
			}
		}
		for _, p := range r.Deletions {
			l := describe(p)
			l.Deleted, l.Message = true, &message.Message{Key: p.DeletedKey}
			if err := each(l); err != nil {
				return err
			}
		}
		if len(r.Messages) == 0 {
			return nil
		}
		batch, err := message.ParseBatch(r.Batch)
		if err != nil || batch.Count() != len(r.Messages) {
			return clienterr.Refusal(client.ErrCorrupt, err, "the lost messages of store %s have arrived damaged", r.Store)
		}
		for i, p := range r.Messages {
			m, err := batch.Message(i)
			if err != nil {
				return fmt.Errorf("message %v: %w", message.ID(p.Id), err)
			}
			l := describe(p)
			l.Stamp, l.Message = time.Unix(0, r.Delivery.GetStamp()), &m
			if err := each(l); err != nil {
				return err
			}
		}
		return nil
	})
}

func lettersOfLost(p *perdurepb.Lost) map[string][]string {
	if len(p.GetLetters()) == 0 {
		return nil
	}
	letters := map[string][]string{}
	for name, queues := range p.GetLetters() {
		letters[name] = append([]string{}, queues.GetDurables()...)
	}
	return letters
}

// MarkRecovered ends a recovery. It marks the files in which LostMessages finds nothing, so that the status does not warn of a loss any more.
// It ignores q.Store.
func (a *Client) MarkRecovered(ctx context.Context, q LostQuery) error {
	request := q.request()
	request.Store, request.Mark = "", true
	_, err := a.lost(ctx, request, func(*perdurepb.LostSource, *perdurepb.SiteLostResponse) error { return nil })
	return err
}

func (q LostQuery) request() *perdurepb.SiteLostRequest {
	r := &perdurepb.SiteLostRequest{Cluster: q.Cluster, Store: q.Store, Promotion: q.Promotion, Retained: q.Retained, Expired: q.Expired}
	if q.Targets != nil {
		for _, t := range *q.Targets {
			p := &perdurepb.LostTarget{Store: t.Store, Name: t.Name, Successor: t.Successor, Temporary: t.Temporary}
			if t.Letters != nil {
				p.Letters = &perdurepb.LetterQueues{Durables: t.Letters}
			}
			r.Targets = append(r.Targets, p)
		}
	}
	return r
}

// LostTopology has the queues, exchanges and bindings of a virtual host in one state of the old site. Package amqptool reads them.
type LostTopology struct {
	Store   string
	Entries map[string]string
	CutOff  map[string]bool // the keys whose values the promoted site never had
}

// LostTopologies returns those of the cluster and the promotion of a query, the older ones first.
func (a *Client) LostTopologies(ctx context.Context, q LostQuery) (all []LostTopology, _ error) {
	request := &perdurepb.SiteLostRequest{Cluster: q.Cluster, Promotion: q.Promotion, Topology: true}
	var last *perdurepb.LostSource
	_, err := a.lost(ctx, request, func(from *perdurepb.LostSource, r *perdurepb.SiteLostResponse) error {
		for _, e := range r.Entries {
			if from != last || len(all) == 0 {
				all, last = append(all, LostTopology{r.Store, map[string]string{}, map[string]bool{}}), from
			}
			t := all[len(all)-1]
			t.Entries[e.Key], t.CutOff[e.Key] = string(e.Value), e.CutOff
		}
		return nil
	})
	return all, err
}

// lost calls each for the frames with messages, deletions or entries.
func (a *Client) lost(ctx context.Context, request *perdurepb.SiteLostRequest,
	each func(*perdurepb.LostSource, *perdurepb.SiteLostResponse) error) (*LostReport, error) {
	return route.Ask(ctx, a.router, "lost messages", route.Reads, func(ctx context.Context, admin perdurepb.AdminClient) (*LostReport, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := admin.SiteLost(ctx, request)
		report, begun := &LostReport{}, false
		var source *perdurepb.LostSource
		for err == nil {
			var r *perdurepb.SiteLostResponse
			r, err = stream.Recv()
			report.Warnings, report.Notes = append(report.Warnings, r.GetWarnings()...), append(report.Notes, r.GetNotes()...)
			for _, l := range r.GetLeftOut() {
				report.LeftOut = append(report.LeftOut, LeftOut{l.Store, l.Target, l.Why, l.Messages})
			}
			source = cmp.Or(r.GetSource(), source)
			if r.GetDelivery() != nil || len(r.GetDeletions())+len(r.GetEntries()) > 0 {
				begun, err = true, each(source, r)
				if err != nil {
					return nil, &clienterr.OwnSide{Err: err}
				}
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return report, nil
		case begun:
			return nil, &clienterr.OwnSide{Err: clienterr.FromStatus("with the states", err)}
		}
		return nil, err
	})
}
