package report

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/rpc/link"
	table "github.com/perdure/perdure/server/metrics"
)

// addLinks adds the pairs of all links to a status, and a problem for each link that has stalled pairs here.
func addLinks(r *perdurepb.StatusResponse, m *perdurepb.StatusRequest, v *catalog.View, led []link.State, arrivals []link.Arrival, now time.Time) {
	described := make(map[[2]string]*perdurepb.LinkStatus, len(led))
	for i := range led {
		described[[2]string{led[i].From, led[i].To}] = linkStatus(&led[i], now)
	}
	arrived := make(map[[2]string]link.Arrival, len(arrivals))
	for _, a := range arrivals {
		arrived[[2]string{a.From, a.To}] = a
	}
	for i := range v.Links {
		l := &v.Links[i]
		var stalled []*perdurepb.LinkStatus
		for j := range l.Pairs {
			from, to := l.Pairs[j].From.Store, l.Pairs[j].To.Store
			p := described[[2]string{from, to}]
			if p == nil {
				p = &perdurepb.LinkStatus{From: from, To: to, State: "unknown"}
			}
			if a := arrived[[2]string{from, to}]; a.Unwanted > 0 {
				p.ToTerm, p.Unwanted = a.Term, a.Unwanted
			}
			if p.Link = l.Name; l.Paused {
				p.State = "paused"
			}
			if p.State == "stalled" {
				stalled = append(stalled, p)
			}
			if p.Unwanted > 0 || (p.Term > 0 || !m.GetLedOnly()) && (p.Backlog > 0 || !m.GetOmitIdle()) {
				r.Links = append(r.Links, p)
			}
		}
		if len(stalled) > 0 {
			addToRealm(r, findings.Problems(findings.LinkStalled, stalledText(stalled))...)
		}
	}
}

// stalledText describes the first of the stalled pairs of a link, and counts the others.
func stalledText(pairs []*perdurepb.LinkStatus) string {
	p, others := pairs[0], ""
	if len(pairs) > 1 {
		others = ", and in " + usertext.Count(len(pairs)-1, "more pair")
	}
	return fmt.Sprintf("link %s is stalled from %s to %s%s: %s", p.Link, p.From, p.To, others, p.Error)
}

func linkStatus(s *link.State, now time.Time) *perdurepb.LinkStatus {
	p := &perdurepb.LinkStatus{
		From: s.From, To: s.To, State: "running", Term: s.Term, ToServer: s.Server,
		Backlog: s.Backlog, BacklogBytes: s.BacklogBytes, OldestAge: int64(s.OldestAge),
		Forwarded: s.Forwarded, Dropped: droppedProto(s.Dropped), LastId: uint64(s.Position),
		Error: s.Err, ErrorAge: int64(since(s.ErrAt, now)), FailingFor: int64(since(s.FailingSince, now)),
	}
	switch {
	case s.Paused:
		p.State = "paused"
	case time.Duration(p.FailingFor) >= link.StallAfter:
		p.State = "stalled"
	case p.FailingFor > 0 || !s.Connected && !s.Idle:
		p.State = "connecting"
	}
	return p
}

// since returns 0 for the zero time, and otherwise a positive duration.
func since(t, now time.Time) time.Duration {
	if t.IsZero() {
		return 0
	}
	return max(now.Sub(t), 1)
}

// linkFigures are the metrics of a pair, or of several together.
type linkFigures struct {
	backlog, bytes, forwarded, dropped, sent, paused uint64
	oldest, failing                                  time.Duration
}

// collectLinks reports the pairs whose source this server leads, and sums up those beyond the limit.
func (rep *Reporter) collectLinks(ctx context.Context, out *table.Scrape) {
	led, now := rep.Links.Pairs(ctx), time.Now()
	// The same pairs get their own series in every scrape.
	slices.SortFunc(led, func(a, b link.State) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	var others linkFigures
	for i := range led {
		s := &led[i]
		if i >= table.MaxPairs {
			others.add(s, now)
			continue
		}
		var f linkFigures
		f.add(s, now)
		f.report(out, s.Link, s.From, s.To)
	}
	if len(led) > table.MaxPairs {
		others.report(out, table.Other, table.Other, table.Other)
	}
}

// collectArrivals is collectLinks for the pairs whose destination this server leads.
func (rep *Reporter) collectArrivals(ctx context.Context, out *table.Scrape) {
	arrivals := rep.Links.Arrivals(ctx)
	slices.SortFunc(arrivals, func(a, b link.Arrival) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	var others uint64
	for i, a := range arrivals {
		if i < table.MaxPairs {
			out.Count(table.LinkUnwanted, a.Unwanted, a.Link, a.From, a.To)
		} else {
			others += a.Unwanted
		}
	}
	if len(arrivals) > table.MaxPairs {
		out.Count(table.LinkUnwanted, others, table.Other, table.Other, table.Other)
	}
}

func (f *linkFigures) add(s *link.State, now time.Time) {
	f.backlog += s.Backlog
	f.bytes += s.BacklogBytes
	f.forwarded += s.Forwarded
	f.sent += s.SentBytes
	for _, n := range s.Dropped {
		f.dropped += n
	}
	if s.Paused {
		f.paused = 1
	}
	f.oldest, f.failing = max(f.oldest, s.OldestAge), max(f.failing, since(s.FailingSince, now))
}

func (f *linkFigures) report(out *table.Scrape, labels ...string) {
	out.Count(table.LinkBacklog, f.backlog, labels...)
	out.Count(table.LinkBytes, f.bytes, labels...)
	out.Value(table.LinkOldest, f.oldest.Seconds(), labels...)
	out.Value(table.LinkFailing, f.failing.Seconds(), labels...)
	out.Count(table.LinkPaused, f.paused, labels...)
	out.Count(table.LinkForwarded, f.forwarded, labels...)
	out.Count(table.LinkDropped, f.dropped, labels...)
	out.Count(table.LinkSent, f.sent, labels...)
}
