package report

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// longestEventWait bounds how long Events waits for an event.
const longestEventWait = 10 * time.Second

// Events implements perdurepb.AdminServer.
func (rep *Reporter) Events(ctx context.Context, m *perdurepb.EventsRequest) (*perdurepb.EventsResponse, error) {
	after, since := m.GetAfter(), time.Unix(0, m.GetSince())
	if m.GetIncarnation() != rep.Process.Incarnation {
		after = 0
	}
	page := rep.Process.Events.Read(after, since)
	if len(page.Events) == 0 && m.GetWaitMs() > 0 {
		select {
		case <-page.Added:
		case <-time.After(min(time.Duration(m.GetWaitMs())*time.Millisecond, longestEventWait)):
		case <-rep.eventsOver:
		case <-ctx.Done():
		}
		page = rep.Process.Events.Read(after, since)
		if err := guard.StillMay(ctx); err != nil {
			return nil, err
		}
	}
	r := &perdurepb.EventsResponse{Server: rep.Process.Name, Incarnation: rep.Process.Incarnation, Last: page.Last, Missed: page.Missed}
	for _, e := range page.Events {
		r.Events = append(r.Events, &perdurepb.Event{
			Sequence: e.Sequence, Time: e.Time.UnixNano(), Kind: e.Kind.Name, Severity: e.Kind.Severity, Shared: e.Kind.Shared, Cluster: e.Cluster, Text: e.Text,
		})
	}
	if v := rep.Realm.View(); v != nil {
		for _, srv := range v.Servers {
			if srv.Name == rep.Process.Name { // after a restart, the view may still have its earlier address
				srv.Client = rep.Realm.Registration().Client
			}
			r.Servers = append(r.Servers, &perdurepb.ServerStatus{Name: srv.Name, Client: srv.Client})
		}
	}
	return r, nil
}
