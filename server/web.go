package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
)

const (
	// transferPatience is how long an operator may take to send a request, and to read an answer.
	// The admin API renews it before it writes, so it does not limit a long action.
	transferPatience = 30 * time.Second
	// answerPatience is how long a stopping server lets requests send their last answer.
	answerPatience = time.Second
)

// web is the state behind the operators' listener.
type web struct {
	hosts  []string // the names under which browsers may reach a listener without TLS
	most   int      // connections
	open   atomic.Int64
	cancel context.CancelCauseFunc // of all requests

	requests sync.WaitGroup
	mu       struct {
		sync.Mutex
		closed bool
	}
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

// openWeb returns the HTTP server of the operators' listener.
func (s *Server) openWeb(network Network) *http.Server {
	_, s.web.most = mostConnections()
	s.web.hosts = s.config.opsHosts()
	base, cancel := context.WithCancelCause(context.Background())
	s.web.cancel = cancel
	return &http.Server{
		Handler: s.web.wrap(s.webRoutes(network)), MaxHeaderBytes: maxHeaderList,
		ReadHeaderTimeout: connectionTimeout, ReadTimeout: transferPatience, WriteTimeout: transferPatience, IdleTimeout: time.Minute,
		ErrorLog:    slog.NewLogLogger(s.logger.With("listener", "operators").Handler(), slog.LevelWarn),
		BaseContext: func(net.Listener) context.Context { return base },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ConnState:   s.web.count,
	}
}

// webRoutes returns everything that the operators' listener serves.
func (s *Server) webRoutes(network Network) http.Handler {
	mux, gateway := s.opsHandler(), &Gateway{s}
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if err := gateway.mayScrape(r); err != nil {
			refuse(w, err)
			return
		}
		s.serveMetrics(w, r)
	})
	if s.config.NoAdminAPI || network.API == nil {
		return mux
	}
	mux.Handle("/api/", network.API(gateway))
	if network.Console != nil {
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			if err := gateway.CheckHost(r); err != nil {
				refuse(w, err)
				return
			}
			network.Console.ServeHTTP(w, r)
		})
	}
	return mux
}

// mayScrape returns why a request may not read the metrics, or nil.
func (g *Gateway) mayScrape(r *http.Request) error {
	// Scrapers on other machines use names that the server cannot know.
	if fromThisMachine(r) {
		if err := g.CheckHost(r); err != nil {
			return err
		}
	}
	if err := g.Closed(r, true); err != nil || !g.s.secured() {
		return err
	}
	who, err := g.Identify(r, r.Header.Values("Authorization"))
	if err == nil {
		err = g.Permit(who, realm.MayReadRealm)
	}
	if err != nil {
		g.Record(who, "HTTP", "GET /metrics", err)
	}
	return err
}

// refuse answers a request outside the admin API that is not permitted.
func refuse(w http.ResponseWriter, err error) {
	f, status := fault.Of(err), http.StatusForbidden
	switch f.Reason {
	case perdurepb.Reason_REASON_UNAUTHENTICATED:
		w.Header().Set("WWW-Authenticate", `Bearer realm="perdure"`)
		status = http.StatusUnauthorized
	case perdurepb.Reason_REASON_THROTTLED:
		status = http.StatusTooManyRequests
	default:
		if f.Proto().GetRetryable() {
			status = http.StatusServiceUnavailable
		}
	}
	http.Error(w, fmt.Sprintf("%s (%s)", f.Text, f.Reason.String()[len("REASON_"):]), status)
}

// wrap adds the headers that every answer has, and lets closeWeb wait for the requests.
func (b *web) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !b.begin() {
			reply(w, []string{"the server is stopping"})
			return
		}
		defer b.requests.Done()
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'") // the console sets its own
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "same-origin")
		if b.open.Load() > int64(b.most/2) {
			h.Set("Connection", "close") // idle connections must leave room for probes
		}
		next.ServeHTTP(w, r)
	})
}

// begin counts a request. It returns false if the listener is closed.
func (b *web) begin() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.closed {
		b.requests.Add(1)
	}
	return !b.mu.closed
}

func (b *web) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		b.open.Add(1)
	case http.StateClosed, http.StateHijacked:
		b.open.Add(-1)
	}
}

// closeWeb ends all requests, and waits for them.
func (s *Server) closeWeb() error {
	s.web.mu.Lock()
	s.web.mu.closed = true
	s.web.mu.Unlock()
	s.web.cancel(s.stoppingFault())
	ended := make(chan struct{})
	go func() {
		s.web.requests.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(answerPatience):
	}
	err := s.ops.Close()
	<-ended
	return err
}

func (s *Server) stoppingFault() *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; ask another", s.config.Name)
}
