package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// ErrNoSuchLink means that the realm has no link of that name. It matches [ErrNotFound].
var ErrNoSuchLink = clienterr.Sentinel("NO_SUCH_LINK", "no such link")

// LinkStatus describes a pair of a link: one of its sources with one of its destinations.
type LinkStatus struct {
	Link string `json:"link"`
	From string `json:"from"` // a store
	To   string `json:"to"`
	// State is running, connecting, stalled, paused or unknown. A pair that has failed for ten seconds is stalled.
	State string `json:"state"`
	// FromServer leads the cluster of the source, and has reported all that follows. It is empty if no leader answered.
	FromServer string `json:"from_server,omitempty"`
	// ToServer leads the cluster of the destination. It is empty while the pair has no connection.
	ToServer string `json:"to_server,omitempty"`

	// Backlog counts the messages that the destination has not confirmed. BacklogBytes is an estimate if
	// there are many batches.
	Backlog      uint64        `json:"backlog"`
	BacklogBytes uint64        `json:"backlog_bytes"`
	OldestAge    time.Duration `json:"oldest_age"`
	// Forwarded counts the messages that the destination has confirmed, and Dropped those that left the backlog otherwise.
	Forwarded uint64  `json:"forwarded"`
	Dropped   Dropped `json:"dropped,omitzero"`
	// Unwanted counts the forwarded messages that the destination has dropped, because nothing there wanted them. The
	// leader of the destination reports it.
	Unwanted uint64 `json:"unwanted,omitempty"`
	// LastID is the last id of the source that the destination has confirmed.
	LastID uint64 `json:"last_id,omitempty"`

	// Error is the last one under this leader. It stays when the pair works again, but FailingFor is 0 then.
	Error      string        `json:"error,omitempty"`
	ErrorAge   time.Duration `json:"error_age,omitempty"`
	FailingFor time.Duration `json:"failing_for,omitempty"`

	term   uint64 // of FromServer
	toTerm uint64 // of the leader that has reported Unwanted
}

// Links describes the pairs of all links, sorted by link, source and destination. It asks all servers as Status
// does, but costs them less.
func (a *Admin) Links(ctx context.Context) ([]LinkStatus, error) {
	all, err := a.statusEach(ctx, &perdurepb.StatusRequest{LinksOnly: true, ProcessOnly: true})
	if err != nil {
		return nil, err
	}
	return mergeLinks(all), nil
}

// PauseLink stops all pairs of a link until ResumeLink. The sources keep their messages meanwhile, and messages that are on
// their way still arrive. The warnings name the clusters of sources that have not heard of the pause yet. PauseLink may be
// called again. An unknown name gives ErrNoSuchLink.
func (a *Admin) PauseLink(ctx context.Context, link string) (warnings []string, err error) {
	return a.pauseLink(ctx, "pause link", &perdurepb.PauseLinkRequest{Link: link, Paused: true})
}

// ResumeLink ends the pause of a link. Its results are those of PauseLink.
func (a *Admin) ResumeLink(ctx context.Context, link string) (warnings []string, err error) {
	return a.pauseLink(ctx, "resume link", &perdurepb.PauseLinkRequest{Link: link})
}

func (a *Admin) pauseLink(ctx context.Context, what string, request *perdurepb.PauseLinkRequest) ([]string, error) {
	r, err := route.Ask(ctx, a.c.router, what, route.Repeats, route.RPC(perdurepb.AdminClient.PauseLink, request))
	return r.GetWarnings(), err
}

// mergeLinks merges the answers of several servers. The newest definition says which pairs exist, and the leader with the
// highest term describes each.
func mergeLinks(answers map[string]*Status) []LinkStatus {
	var revision uint64
	for _, s := range answers {
		revision = max(revision, s.Revision)
	}
	pairs := map[[3]string]LinkStatus{}
	names := slices.Sorted(maps.Keys(answers))
	for _, newest := range []bool{true, false} {
		for _, name := range names {
			if (answers[name].Revision == revision) != newest {
				continue
			}
			for _, l := range answers[name].Links {
				key := [3]string{l.Link, l.From, l.To}
				if other, exists := pairs[key]; !exists && newest || exists && l.term > other.term {
					pairs[key] = l
				}
			}
		}
	}
	for _, name := range names {
		for _, l := range answers[name].Links {
			key := [3]string{l.Link, l.From, l.To}
			if pair, exists := pairs[key]; exists && l.toTerm > pair.toTerm {
				pair.Unwanted, pair.toTerm = l.Unwanted, l.toTerm
				pairs[key] = pair
			}
		}
	}
	return slices.SortedFunc(maps.Values(pairs), func(a, b LinkStatus) int {
		return cmp.Or(cmp.Compare(a.Link, b.Link), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
}

func linkOf(p *perdurepb.LinkStatus, server string) LinkStatus {
	l := LinkStatus{
		Link: p.Link, From: p.From, To: p.To, State: p.State, ToServer: p.ToServer, term: p.Term,
		Backlog: p.Backlog, BacklogBytes: p.BacklogBytes, OldestAge: time.Duration(p.OldestAge),
		Forwarded: p.Forwarded, Dropped: droppedOf(p.Dropped), LastID: p.LastId, Unwanted: p.Unwanted, toTerm: p.ToTerm,
		Error: p.Error, ErrorAge: time.Duration(p.ErrorAge), FailingFor: time.Duration(p.FailingFor),
	}
	if p.Term > 0 {
		l.FromServer = server
	}
	return l
}
