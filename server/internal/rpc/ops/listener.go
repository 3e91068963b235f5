package ops

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/proxies"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/meter"
)

const (
	// transferTimeout is how long an operator may take to send a request, and to read an answer.
	// The admin API renews it before it writes, so it does not limit a long action.
	transferTimeout = 30 * time.Second
	// answerTimeout is how long a stopping server lets requests send their last answer.
	answerTimeout = time.Second

	// programsIdle is longer than the time for which the usual load balancers keep an unused connection. Google's keeps one for 600 s.
	programsIdle = 620 * time.Second
	// programsStreams bounds the requests of one connection with HTTP/2.
	programsStreams = 1024
	// programsWindow is what HTTP/2 reads ahead of one body. A request that waits leaves most of the connection's 1 MiB to its neighbours.
	programsWindow = 256 << 10
)

// Listener serves the requests of operators, or of programs.
type Listener struct {
	Most    int             // connections
	Proxies proxies.Trusted // may name the caller of a request; set it before Serve
	AnyHost func() bool     // reports whether CheckHost accepts every name now; it may be nil

	process  *process.Process
	meter    *meter.Meter
	server   *http.Server
	hosts    []string // the names under which browsers may reach a listener without TLS
	open     atomic.Int64
	cancel   context.CancelCauseFunc // of all requests
	requests sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool
	}
}

// New returns a Listener that accepts most connections. hosts are the names of this server.
func New(pr *process.Process, m *meter.Meter, most int, hosts []string) *Listener {
	return &Listener{Most: most, process: pr, meter: m, hosts: hosts}
}

// Serve passes the requests of operators on l to routes, until Close. It does not block.
func (b *Listener) Serve(l net.Listener, routes http.Handler) {
	b.server = &http.Server{Handler: b.wrap(routes), WriteTimeout: transferTimeout, IdleTimeout: time.Minute, ConnState: b.count}
	b.serve(listeners.NewBounded(l, b.Most, b.process.LimitLog(b.process.ClientLog.With("listener", "operators"))), "operators")
}

// ServePrograms is Serve for the data API. The caller bounds the connections of l. routes sets the deadlines for
// writing, and refuses requests when the server stops. No browser stores or sniffs an answer.
func (b *Listener) ServePrograms(l net.Listener, routes http.Handler) {
	b.server = &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if b.begin() {
				defer b.requests.Done()
			}
			x := beginExchange(w, r)
			x.unmarked = true
			defer x.close()
			routes.ServeHTTP(x, r)
		}),
		IdleTimeout: programsIdle, Protocols: new(http.Protocols),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: programsStreams, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: programsWindow, WriteByteTimeout: transferTimeout,
		},
	}
	b.server.Protocols.SetHTTP1(true)
	b.server.Protocols.SetUnencryptedHTTP2(true) // also with TLS, because l hides that from net/http
	b.serve(l, "http")
}

func (b *Listener) serve(l net.Listener, name string) {
	base, cancel := context.WithCancelCause(context.Background())
	s, logger := b.server, b.process.Logger.With("listener", name)
	b.cancel, s.Handler = cancel, b.findCallers(s.Handler)
	s.MaxHeaderBytes, s.ReadHeaderTimeout, s.ReadTimeout = streaming.MaxHeaderList, streaming.ConnectionTimeout, transferTimeout
	s.ErrorLog = slog.NewLogLogger(logger.Handler(), slog.LevelWarn)
	s.BaseContext = func(net.Listener) context.Context { return base }
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}
	b.process.Go(func() {
		if err := s.Serve(metered{l, b.meter}); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the listener has failed", "err", err)
		}
	})
}

// Close ends all requests, and waits for them.
func (b *Listener) Close() error {
	b.mu.Lock()
	b.mu.closed = true
	b.mu.Unlock()
	b.cancel(b.process.StoppingFault())
	ended := make(chan struct{})
	go func() {
		b.requests.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(answerTimeout):
	}
	err := b.server.Close()
	<-ended
	return err
}

// Noted has what the handler of a listener keeps with a connection.
type Noted struct{ Login, Gateway atomic.Value }

// Notes returns the notes of the connection of a request.
func Notes(r *http.Request) *Noted {
	if c, ok := r.Context().Value(connKey{}).(*connection); ok {
		return &c.notes
	}
	return new(Noted)
}

// Refuse answers a request outside the admin API that is not permitted.
func Refuse(w http.ResponseWriter, r *http.Request, err error) {
	f, status := fault.Of(err), http.StatusForbidden
	switch f.Reason {
	case perdurepb.Reason_REASON_UNAUTHENTICATED:
		status = http.StatusUnauthorized
	case perdurepb.Reason_REASON_THROTTLED:
		status = http.StatusTooManyRequests
	default:
		if f.Proto().GetRetryable() {
			status = http.StatusServiceUnavailable
		}
	}
	fault.Advise(w.Header(), r, status, f.Pause)
	http.Error(w, fmt.Sprintf("%s (%s)", f.Text, f.Reason.String()[len("REASON_"):]), status)
}

// wrap adds the headers that every answer has, and lets Close wait for the requests.
func (b *Listener) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !b.begin() {
			Reply(w, []string{"the server is stopping"})
			return
		}
		defer b.requests.Done()
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'") // the console sets its own
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "same-origin")
		if b.open.Load() > int64(b.Most/2) {
			h.Set("Connection", "close") // idle connections must leave room for probes
		}
		x := beginExchange(w, r)
		defer x.close()
		next.ServeHTTP(x, r)
	})
}

// begin counts a request. It returns false if the listener is closed.
func (b *Listener) begin() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.closed {
		b.requests.Add(1)
	}
	return !b.mu.closed
}

func (b *Listener) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		b.open.Add(1)
	case http.StateClosed, http.StateHijacked:
		b.open.Add(-1)
	}
}

// Reply answers a probe.
func Reply(w http.ResponseWriter, problems []string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if len(problems) == 0 {
		_, _ = fmt.Fprintln(w, "ok") // the operator's client may have disconnected
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = fmt.Fprintln(w, strings.Join(problems, "\n"))
}

// TLSOf returns the state of a request's connection, or nil if it has no TLS.
func TLSOf(r *http.Request) *tls.ConnectionState {
	if c, ok := r.Context().Value(connKey{}).(*connection); ok {
		return listeners.TLSOf(c.Conn)
	}
	return nil
}
