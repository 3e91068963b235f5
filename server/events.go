package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
)

// longestEventWait bounds how long Events waits for an event.
const longestEventWait = 10 * time.Second

const (
	// certificatesEvery is how often a server looks for certificates that expire. It reports each
	// condition once in remindEvery.
	certificatesEvery = time.Minute
	remindEvery       = 24 * time.Hour
)

// Events implements perdurepb.AdminServer.
func (s *Server) Events(ctx context.Context, m *perdurepb.EventsRequest) (*perdurepb.EventsResponse, error) {
	after, since := m.GetAfter(), time.Unix(0, m.GetSince())
	if m.GetIncarnation() != s.incarnation {
		after = 0
	}
	page := s.events.Read(after, since)
	if len(page.Events) == 0 && m.GetWaitMs() > 0 {
		select {
		case <-page.Added:
		case <-time.After(min(time.Duration(m.GetWaitMs())*time.Millisecond, longestEventWait)):
		case <-s.eventsOver:
		case <-ctx.Done():
		}
		page = s.events.Read(after, since)
		if err := s.stillMay(ctx); err != nil {
			return nil, err
		}
	}
	r := &perdurepb.EventsResponse{Server: s.config.Name, Incarnation: s.incarnation, Last: page.Last, Missed: page.Missed}
	for _, e := range page.Events {
		r.Events = append(r.Events, &perdurepb.Event{
			Sequence: e.Sequence, Time: e.Time.UnixNano(), Kind: e.Kind.Name, Severity: e.Kind.Severity, Shared: e.Kind.Shared, Cluster: e.Cluster, Text: e.Text,
		})
	}
	if v := s.realm.view(); v != nil {
		for _, srv := range v.Servers {
			if srv.Name == s.config.Name { // after a restart, the view may still have its earlier address
				srv.Client = s.registration().Client
			}
			r.Servers = append(r.Servers, &perdurepb.ServerStatus{Name: srv.Name, Client: srv.Client})
		}
	}
	return r, nil
}

// by names the user of a call, as the end of an event's text. It is empty for an anonymous client.
func (s *Server) by(ctx context.Context) string {
	if name := s.callerOf(ctx).Name; name != "" {
		return " (user " + name + ")"
	}
	return ""
}

// serverName returns the name of a server of the realm.
func (s *Server) serverName(id uint64) string {
	if v := s.realm.view(); v != nil {
		if srv, ok := v.ServerByID(id); ok {
			return srv.Name
		}
	}
	for _, c := range s.realm.known().all() {
		if c.ID == id {
			return c.Name
		}
	}
	return fmt.Sprintf("server %d", id)
}

// watchedHost is the host as the transport sees it. It makes events of lost connections.
type watchedHost struct {
	*cluster.Host
	server *Server
}

// PeerDown implements peer.Receiving.
func (w watchedHost) PeerDown(id uint64) {
	if !w.server.stopping() {
		w.server.reportedDown.Store(id, true)
		w.server.events.Add(eventlog.ServerDown, "", "lost the connection to %s", w.server.serverName(id))
	}
	w.Host.PeerDown(id)
}

// PeerUp implements peer.Receiving. The first connection is not an event: the start of the server is.
func (w watchedHost) PeerUp(id uint64) {
	if _, was := w.server.reportedDown.LoadAndDelete(id); was {
		w.server.events.Add(eventlog.ServerUp, "", "connected to %s again", w.server.serverName(id))
	}
	w.Host.PeerUp(id)
}

// leaderWatch returns the function for cluster.GroupConfig.OnLeader. name is empty for the realm group.
// Only the new leader reports its election. Every replica reports a loss, because the leader may be gone.
func (s *Server) leaderWatch(name string) func(server, term uint64, here bool) {
	what := "the realm"
	if name != "" {
		what = "cluster " + name
	}
	var leader, led uint64 // the last leader, and its term; only turns of the group touch them
	return func(server, term uint64, here bool) {
		switch {
		case here:
			s.events.Add(eventlog.LeaderElected, name, "%s leads %s (term %d)", s.config.Name, what, term)
		case server == 0 && leader != 0:
			s.events.Add(eventlog.LeaderLost, name, "lost %s as leader of %s (term %d)", s.serverName(leader), what, led)
		}
		leader, led = server, term
	}
}

// noteUnstarted makes an event of a service that does not start.
func (s *Server) noteUnstarted(h *hosted, cluster string) {
	if !h.lost() {
		s.events.Add(eventlog.ServiceFailed, cluster, "service %s of cluster %s does not start: %s", h.name, cluster, plainError(h.err))
	} else if _, known := s.reportedFenced.LoadOrStore([2]uint64{h.cluster, h.replica}, true); !known {
		s.events.Add(eventlog.ServiceFenced, cluster, "service %s of cluster %s needs a new replica: %s", h.name, cluster, plainError(h.err))
	}
}

// noteRealmFailure makes an event of a core server that takes no part in the realm group.
func (s *Server) noteRealmFailure(err error) {
	kind := eventlog.ServiceFailed
	if errors.Is(err, cluster.ErrMayHaveForgotten) { // it usually returns by itself
		kind = eventlog.ServiceFenced
	}
	s.events.AddRarely(kind, "the realm", "", "%s takes no part in the realm group: %s", s.config.Name, plainError(err))
}

// plainError returns the text of an error without the name of package cluster, which would read as a
// cluster's.
func plainError(err error) string { return strings.ReplaceAll(err.Error(), "cluster: ", "") }

// noteRejoined makes an event of a service that was fenced and takes part again.
func (s *Server) noteRejoined(h *hosted, cluster string) {
	if _, was := s.reportedFenced.LoadAndDelete([2]uint64{h.cluster, h.replica}); was {
		s.events.Add(eventlog.ServiceJoined, cluster, "service %s of cluster %s has caught up, and votes again", h.name, cluster)
	}
}

// noteRefusal makes an event of a batch that was refused at a limit. refusal is nil for a stored batch.
func (s *Server) noteRefusal(t *target, refusal *perdurepb.Error) {
	if refusal.GetReason() == perdurepb.Reason_REASON_STORE_FULL {
		s.events.AddRarely(eventlog.StoreFull, t.store.Name, t.cluster.Name, "store %s refuses messages: %s", t.store.Name, refusal.GetMessage())
	}
}

// noteRoom makes an event of a disk that has become full, or has room again.
func (s *Server) noteRoom(wasFull, full bool) {
	switch {
	case full && !wasFull:
		s.events.Add(eventlog.DiskFull, "", "the disk of %s is nearly full; acknowledge messages, or make room", s.config.Data)
	case wasFull && !full:
		s.events.Add(eventlog.DiskRoom, "", "the disk of %s has room again", s.config.Data)
	}
}

// noteLetters makes an event of failed messages. err says why they stay in their durable.
func (s *Server) noteLetters(h *hosted, f *service.Failures, err error) {
	name, fate := "", "moved to the dead-letter store"
	if c := s.realm.view().ClusterByID(h.cluster); c != nil {
		name = c.Name
	}
	if err != nil {
		fate = "stay there: " + fault.Of(err).Text
	} else if f.To == 0 {
		fate = "are deleted, because it has no dead-letter store"
	}
	s.events.AddRarely(eventlog.DeadLetters, fmt.Sprint(h.cluster, f.Durable, err == nil), name, "failed messages of durable %s of store %s %s", f.Name, f.StoreName, fate)
}

// noteDurable makes an event of what an operator did with a durable.
func (s *Server) noteDurable(ctx context.Context, t *target, durable, done string) {
	s.events.Add(eventlog.DurableChanged, t.cluster.Name, "durable %s of store %s is %s%s", durable, t.store.Name, done, s.by(ctx))
}

// notePurge makes an event of a purge. durable is empty for a whole store.
func (s *Server) notePurge(ctx context.Context, t *target, durable string, messages uint64) {
	from := "store " + t.store.Name
	if durable != "" {
		from = "durable " + durable + " of " + from
	}
	s.events.Add(eventlog.Purged, t.cluster.Name, "purged %s from %s%s", usertext.Count(messages, "message"), from, s.by(ctx))
}

// noteAccess makes an event of a switch between read-only and read-write.
func (s *Server) noteAccess(ctx context.Context, m *perdurepb.SetReadOnlyRequest) {
	kind, part := eventlog.ReadWrite, "the realm"
	if m.GetReadOnly() {
		kind = eventlog.ReadOnly
	}
	if m.GetStore() != "" {
		part = "store " + m.GetStore()
	} else if m.GetCluster() != "" {
		part = "cluster " + m.GetCluster()
	}
	s.events.Add(kind, m.GetCluster(), "%s is %s%s", part, kind.Name, s.by(ctx))
}

// noteEnd makes an event of a stream that the server has ended at a limit.
func (s *Server) noteEnd(ctx context.Context, err error) {
	var f *fault.Fault
	if !errors.As(err, &f) {
		return
	}
	switch f.Reason {
	case perdurepb.Reason_REASON_OVERLOADED:
		s.events.AddRarely(eventlog.LimitReached, f.Text, "", "%s", f.Text)
	case perdurepb.Reason_REASON_CLIENT_TIMEOUT:
		s.events.AddRarely(eventlog.ClientEnded, addressOf(ctx), "", "client at %s: %s", addressOf(ctx), f.Text)
	}
}

// limitLog returns a logger for a part whose warnings all mean that a limit was reached. They become
// events, whatever the log level is.
func (s *Server) limitLog(logger *slog.Logger) *slog.Logger {
	return slog.New(limitWarnings{logger.Handler(), s.events})
}

type limitWarnings struct {
	slog.Handler
	events *eventlog.Ring
}

// Enabled implements slog.Handler.
func (h limitWarnings) Enabled(ctx context.Context, l slog.Level) bool {
	return l == slog.LevelWarn || h.Handler.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (h limitWarnings) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn {
		h.events.AddRarely(eventlog.LimitReached, r.Message, "", "%s", r.Message)
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// noteCertificates makes events of certificates that expire, until ctx ends.
func (s *Server) noteCertificates(ctx context.Context) {
	if s.tls.own == nil && s.tls.peer == nil {
		return
	}
	var told map[string]time.Time
	for {
		expired, soon := s.tls.expiring(time.Now())
		still := map[string]time.Time{}
		for kind, texts := range map[eventlog.Kind][]string{eventlog.CertExpired: expired, eventlog.CertExpiring: soon} {
			for _, text := range texts {
				if still[text] = told[text]; time.Since(still[text]) >= remindEvery {
					s.events.Add(kind, "", "%s", text)
					still[text] = time.Now()
				}
			}
		}
		told = still
		if !pause(ctx, certificatesEvery) {
			return
		}
	}
}

// addressOf returns the address of the client of a call.
func addressOf(ctx context.Context) string {
	if p, ok := grpcpeer.FromContext(ctx); ok && p.Addr != nil {
		return p.Addr.String()
	}
	return ""
}

// outcomeName returns the reason of a call's error, or its status code.
func outcomeName(err error) string {
	if f := (*fault.Fault)(nil); errors.As(err, &f) {
		return strings.TrimPrefix(f.Reason.String(), "REASON_")
	}
	return status.Code(err).String()
}

func listOf[T ~string](items []T) string {
	words := make([]string, len(items))
	for i, item := range items {
		words[i] = string(item)
	}
	return strings.Join(words, ", ")
}

// watched returns the host for the transport.
func (s *Server) watched() cluster.Receiving { return watchedHost{s.host, s} }
