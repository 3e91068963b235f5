package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/eventlog"
)

// RealmEvent is something that happened on the servers, such as an election or a full disk. An
// [Event], in contrast, concerns this client.
type RealmEvent struct {
	Time     time.Time `json:"time"` // by the clock of Server
	Server   string    `json:"server"`
	Also     []string  `json:"also,omitempty"` // other servers that saw the same
	Severity string    `json:"severity"`       // info, warning or error
	Kind     string    `json:"kind"`           // see [EventKinds]
	Cluster  string    `json:"cluster,omitempty"`
	Text     string    `json:"text"` // it may hold names that users chose
}

// EventKind describes a kind of [RealmEvent].
type EventKind struct {
	Name     string `json:"name"`
	Severity string `json:"severity"`
	Meaning  string `json:"meaning"`
}

// EventKinds lists the kinds of events. Servers of later versions may report others.
func EventKinds() []EventKind {
	var kinds []EventKind
	for _, k := range eventlog.Kinds() {
		kinds = append(kinds, EventKind{k.Name, k.Severity, k.Meaning})
	}
	return kinds
}

// EventsRequest selects events. Severity, Kinds and Cluster never hide the kinds that begin with
// "events-", which say that the list may be incomplete.
type EventsRequest struct {
	// Cursor is that of an earlier page. Without it, the servers return all events that they have.
	Cursor string
	// Since leaves out earlier events.
	Since time.Time
	// Limit keeps only the newest so many events of a page. 0 keeps all.
	Limit int
	// Severity is the least severity: info, warning or error. Empty means info.
	Severity string
	// Kinds lists kinds, or their first words: "leader" selects leader-elected and leader-lost.
	Kinds []string
	// Server is the only server to ask. Empty means all.
	Server string
	// Cluster leaves out the events that do not concern this cluster.
	Cluster string
}

// EventPage is the result of [Client.Events].
type EventPage struct {
	Events []RealmEvent `json:"events"` // oldest first
	// Cursor continues after this page. It is safe in URLs.
	Cursor string `json:"cursor"`
	// Unreachable are the servers that gave no answer. A later page has their events.
	Unreachable []ServerProblem `json:"unreachable"`
}

var severities = []string{eventlog.Info, eventlog.Warning, eventlog.Error}

// Validate reports what is wrong with the filters of the request.
func (r *EventsRequest) Validate() error {
	if r.Severity != "" && !slices.Contains(severities, r.Severity) {
		return clienterr.Refusal(client.ErrInvalidArgument, nil, "severity %q: it must be info, warning or error", r.Severity)
	}
	if r.Limit < 0 {
		return clienterr.Refusal(client.ErrInvalidArgument, nil, "limit %d: it cannot be negative", r.Limit)
	}
	for _, name := range r.Kinds {
		if !slices.ContainsFunc(eventlog.Kinds(), func(k eventlog.Kind) bool { return selectsKind(name, k.Name) }) {
			return clienterr.Refusal(client.ErrInvalidArgument, nil, "%q is not a kind of event; perdure events --kinds lists them", name)
		}
	}
	return nil
}

func selectsKind(name, kind string) bool { return kind == name || strings.HasPrefix(kind, name+"-") }

func (r *EventsRequest) wants(e *RealmEvent) bool {
	whole, _, _ := strings.Cut(e.Cluster, "/") // without the storage class
	return selectsKind("events", e.Kind) ||
		(r.Severity == "" || slices.Index(severities, e.Severity) >= slices.Index(severities, r.Severity)) &&
			(r.Cluster == "" || r.Cluster == e.Cluster || r.Cluster == whole) &&
			(len(r.Kinds) == 0 || slices.ContainsFunc(r.Kinds, func(name string) bool { return selectsKind(name, e.Kind) }))
}

// Events returns the recent events of all servers, in the order of their times. An event that
// several servers saw is there once. Each server keeps its last 2,048 events until it stops.
// Events waits two seconds at most for each server, and fails if none answers.
func (a *Client) Events(ctx context.Context, r EventsRequest) (*EventPage, error) {
	reader, err := a.newEventReader(ctx, r)
	if err != nil {
		return nil, err
	}
	return reader.page(ctx)
}

// eventReader reads the events of several servers, and remembers how far it has come.
type eventReader struct {
	router  *route.Router
	request EventsRequest
	servers []namedServer
	cursor  *eventCursor
}

func (a *Client) newEventReader(ctx context.Context, r EventsRequest) (*eventReader, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	cursor, err := parseEventCursor(r.Cursor)
	if err != nil {
		return nil, err
	}
	servers, err := a.everyServer(ctx, "events", r.Server)
	return &eventReader{a.router, r, servers, cursor}, err
}

// after returns the request for the events after a position.
func (r *eventReader) after(at eventPosition) *perdurepb.EventsRequest {
	m := &perdurepb.EventsRequest{Incarnation: at.Incarnation, After: at.Last}
	// Sub saturates, unlike UnixNano.
	m.Since = int64(max(0, r.request.Since.Sub(time.Unix(0, 0))))
	return m
}

// page asks every server once.
func (r *eventReader) page(ctx context.Context) (*EventPage, error) {
	answers, problems, err := askServers(ctx, r.router, "events", r.servers, func(s namedServer) route.Call[*perdurepb.EventsResponse] {
		return route.RPC(perdurepb.AdminClient.Events, r.after(r.cursor.Servers[s.name]))
	})
	if err != nil {
		return nil, err
	}
	var seen []sighting
	for _, m := range answers {
		seen = append(seen, r.take(m)...)
	}
	events := r.merge(seen)
	if n := r.request.Limit; n > 0 && len(events) > n {
		events = events[len(events)-n:]
	}
	return &EventPage{Events: events, Cursor: r.cursor.String(), Unreachable: problems}, nil
}

// sighting is an event as one server reports it.
type sighting struct {
	RealmEvent
	shared bool
}

func eventNotice(k eventlog.Kind, at time.Time, server, format string, args ...any) sighting {
	return sighting{RealmEvent: RealmEvent{Time: at.UTC(), Server: server, Severity: k.Severity, Kind: k.Name, Text: fmt.Sprintf(format, args...)}}
}

// take moves the cursor past an answer. It returns its events, after a notice if there is a gap.
func (r *eventReader) take(m *perdurepb.EventsResponse) (seen []sighting) {
	was, known := r.cursor.Servers[m.Server]
	r.cursor.Servers[m.Server] = eventPosition{m.Incarnation, m.Last}
	at := time.Now()
	if len(m.Events) > 0 {
		at = time.Unix(0, m.Events[0].Time)
	}
	if known && was.Incarnation != m.Incarnation {
		seen = append(seen, eventNotice(eventlog.Missed, at, m.Server, "%s has restarted; its last events may be lost", m.Server))
	}
	if m.Missed > 0 {
		seen = append(seen, eventNotice(eventlog.Missed, at, m.Server, "%s has overwritten %d earlier events", m.Server, m.Missed))
	}
	for _, e := range m.Events {
		seen = append(seen, sighting{RealmEvent{
			Time: time.Unix(0, e.Time).UTC(), Server: m.Server, Severity: e.Severity, Kind: e.Kind, Cluster: e.Cluster, Text: e.Text,
		}, e.Shared})
	}
	return seen
}

// merge returns the wanted events in the order of their times. Of the servers that saw the same, the
// first one reports it.
func (r *eventReader) merge(seen []sighting) []RealmEvent {
	slices.SortStableFunc(seen, func(a, b sighting) int { return a.Time.Compare(b.Time) })
	events := []RealmEvent{}
	at := map[*eventFact]int{} // in events
	for _, e := range seen {
		if !r.request.wants(&e.RealmEvent) {
			continue
		}
		if e.shared {
			fact, known := r.cursor.see(&e.RealmEvent)
			if i, here := at[fact]; here {
				events[i].Also = append(events[i].Also, e.Server)
			}
			if known {
				continue
			}
			at[fact] = len(events)
		}
		events = append(events, e.RealmEvent)
	}
	return events
}
