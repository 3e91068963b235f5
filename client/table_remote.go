package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

const (
	// DefaultTableSilence is how long a table server may be silent before it counts as failed.
	DefaultTableSilence = 3 * time.Second

	// tableAvoid is how long queries try a server last after it has failed.
	tableAvoid = 10 * time.Second
	// tableWindow bounds the unread bytes of a remote query. Beyond it, the server stops sending.
	tableWindow = 1 << 20
	// tableHops bounds the front ends that a query passes. It ends a loop of front ends.
	tableHops = 3
)

// RemoteTableOption configures a RemoteTable. A TableStrategy and the result of WithRetry are such
// options, too.
type RemoteTableOption interface{ applyRemoteTable(*RemoteTable) }

type remoteTableOption func(*RemoteTable)

func (f remoteTableOption) applyRemoteTable(r *RemoteTable) { f(r) }
func (o RetryOption) applyRemoteTable(r *RemoteTable)       { r.retry = o.duration }
func (s TableStrategy) applyRemoteTable(r *RemoteTable)     { r.strategy = s }

// TableStrategy says which server gets a query. Servers that have failed recently always come last.
type TableStrategy string

// The strategies.
const (
	FirstServer TableStrategy = "first"        // the first one of the list; the default
	RoundRobin  TableStrategy = "round-robin"  // each in turn
	LeastLoaded TableStrategy = "least-loaded" // the one with the fewest open queries of this RemoteTable
)

// TableTLS connects to table servers with TLS, unless config is nil.
func TableTLS(config *tls.Config) RemoteTableOption {
	return remoteTableOption(func(r *RemoteTable) { r.tls = config })
}

// TableSilence sets how long a server may be silent before it counts as failed: at least 500 ms.
func TableSilence(d time.Duration) RemoteTableOption {
	return remoteTableOption(func(r *RemoteTable) { r.silence = d })
}

// TableLogger logs the failures of servers.
func TableLogger(log *slog.Logger) RemoteTableOption {
	return remoteTableOption(func(r *RemoteTable) { r.logger = log })
}

// RemoteTable queries table servers or front ends that all have the same table. Its methods may be
// called concurrently. Each query has its own connection, so there is nothing to close.
type RemoteTable struct {
	addresses      []string
	strategy       TableStrategy
	tls            *tls.Config
	retry, silence time.Duration
	logger         *slog.Logger

	mu struct {
		sync.Mutex
		table  *tablepb.Begin // of the first snapshot; all servers must have that table
		turn   int            // the index of the address after the one that was chosen last
		open   map[string]int // queries, by address
		failed map[string]time.Time
	}
}

// NewRemoteTable returns the table of some servers, such as "127.0.0.1:7500,127.0.0.1:7501". It
// does not connect yet. By default, a query looks for a server without a time limit.
func NewRemoteTable(addrs string, opts ...RemoteTableOption) (*RemoteTable, error) {
	r := &RemoteTable{strategy: FirstServer, retry: RetryForever, silence: DefaultTableSilence, logger: slog.New(slog.DiscardHandler)}
	r.mu.open, r.mu.failed = map[string]int{}, map[string]time.Time{}
	for _, o := range opts {
		o.applyRemoteTable(r)
	}
	for a := range strings.SplitSeq(addrs, ",") {
		if a = strings.TrimSpace(a); a != "" && !slices.Contains(r.addresses, a) {
			r.addresses = append(r.addresses, a)
		}
	}
	if err := r.validate(); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *RemoteTable) validate() error {
	var errs []error
	if len(r.addresses) == 0 {
		errs = append(errs, errors.New("no address given: name at least one table server as HOST:PORT"))
	}
	for _, a := range r.addresses {
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			errs = append(errs, fmt.Errorf("address %q: want HOST:PORT, as in 127.0.0.1:7500", a))
		}
	}
	if !slices.Contains([]TableStrategy{FirstServer, RoundRobin, LeastLoaded}, r.strategy) {
		errs = append(errs, fmt.Errorf("strategy %q: it is first, round-robin or least-loaded", r.strategy))
	}
	if r.silence < 2*tableHeartbeat {
		errs = append(errs, fmt.Errorf("silence of %v: it must be at least %v", r.silence, 2*tableHeartbeat))
	}
	if r.retry < RetryForever {
		errs = append(errs, badRetry(r.retry))
	}
	return invalidOptions(errs)
}

// Query is Table.Query at one of the servers. If that server fails or is silent, the query moves to
// another one. Then a new snapshot begins, even if the last one has not ended. It includes every
// change that the query has yielded, unless the store was replaced.
//
// If no server answers within the time of WithRetry, the error is ErrUnavailable.
func (r *RemoteTable) Query(ctx context.Context, matcher string) iter.Seq2[TableEvent, error] {
	return tableEvents(ctx, matcher, func(_ *message.Matcher, send frameSink) error {
		return (&remoteQuery{r: r, matcher: matcher, send: send}).run(ctx, r.retry)
	})
}

// answer implements TableSource. It gives up when all servers have failed, so that the client can try
// another front end.
func (r *RemoteTable) answer(ctx context.Context, m *tablepb.QueryRequest, _ *message.Matcher, send frameSink) error {
	if m.Hops >= tableHops {
		return tableUnavailable("the query has passed %d front ends; they may form a loop", tableHops)
	}
	q := &remoteQuery{r: r, matcher: m.Matcher, hops: m.Hops + 1, lineage: m.Lineage, seen: m.AtLeast, send: send}
	return q.run(ctx, RetryNever)
}

// choose returns the best server that is not in tried, and counts a query there. There must be one.
func (r *RemoteTable) choose(tried []string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	order := slices.Clone(r.addresses)
	switch r.strategy {
	case RoundRobin:
		order = slices.Concat(order[r.mu.turn:], order[:r.mu.turn])
	case LeastLoaded:
		slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(r.mu.open[a], r.mu.open[b]) })
	}
	order = slices.DeleteFunc(order, func(a string) bool { return slices.Contains(tried, a) })
	best := slices.MinFunc(order, func(a, b string) int { return r.mu.failed[a].Compare(r.mu.failed[b]) })
	if i := slices.IndexFunc(order, func(a string) bool { return time.Since(r.mu.failed[a]) > tableAvoid }); i >= 0 {
		best = order[i]
	}
	r.mu.turn = slices.Index(r.addresses, best) + 1
	r.mu.open[best]++
	return best
}

// leave ends a query at a server. failure is nil unless the server has failed.
func (r *RemoteTable) leave(address string, failure error) {
	r.mu.Lock()
	r.mu.open[address]--
	known := time.Since(r.mu.failed[address]) <= tableAvoid
	if failure != nil {
		r.mu.failed[address] = time.Now()
	}
	r.mu.Unlock()
	if failure != nil && !known {
		r.logger.Warn("table server failed", "server", address, "err", tableReason(failure))
	}
}

// admit returns an error if a snapshot belongs to another table than the first snapshot did.
func (r *RemoteTable) admit(begin *tablepb.Begin) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.table = cmp.Or(r.mu.table, begin)
	return sameTable(begin, r.mu.table)
}

// stream passes the frames of one server to send, without heartbeats, until an error occurs.
func (r *RemoteTable) stream(ctx context.Context, address string, request *tablepb.QueryRequest, send frameSink) error {
	cc, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(tableCredentials(r.tls)), grpc.WithNoProxy(),
		grpc.WithStaticStreamWindowSize(tableWindow), grpc.WithStaticConnWindowSize(tableWindow))
	if err != nil {
		return err
	}
	defer cc.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(r.silence, func() { cancel(fmt.Errorf("it was silent for %v", r.silence)) })
	defer watchdog.Stop()
	stream, err := tablepb.NewTableClient(cc).Query(ctx, request, grpc.MaxCallRecvMsgSize(route.MaxFrame))
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	for {
		watchdog.Reset(r.silence)
		f, err := stream.Recv()
		watchdog.Stop() // a slow reader is not the server's fault
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if f.Begin == nil && len(f.Rows) == 0 && !f.End {
			continue
		}
		if err := send(f); err != nil {
			return err
		}
	}
}

func tableCredentials(config *tls.Config) credentials.TransportCredentials {
	if config == nil {
		return insecure.NewCredentials()
	}
	return credentials.NewTLS(config)
}

// tableReason returns the text of an error, without codes and the words of gRPC.
func tableReason(err error) string {
	var own *Error
	if errors.As(err, &own) {
		return own.Message
	}
	text := status.Convert(err).Message()
	if rest, found := strings.CutPrefix(text, `connection error: desc = "`); found {
		text = strings.TrimPrefix(strings.TrimSuffix(rest, `"`), "transport: ")
	}
	if strings.HasPrefix(text, "error reading server preface") || strings.HasPrefix(text, "write tcp ") {
		text += "; the server may require TLS, or another certificate"
	}
	return strings.TrimPrefix(text, "Error while dialing: ")
}

// remoteQuery is a query that moves between servers. The caller's goroutine owns it.
type remoteQuery struct {
	r       *RemoteTable
	matcher string
	hops    uint32
	send    frameSink

	lineage, seen uint64 // the highest id that send has got, and its lineage
	served        bool   // the present server has completed a snapshot
	over          error  // of send or of the context
}

// run moves the query from server to server. It gives up if none has served it for the time retry.
func (q *remoteQuery) run(ctx context.Context, retry time.Duration) error {
	var brief route.Restarts
	for lost := time.Now(); ; {
		began := time.Now()
		reasons := q.round(ctx)
		switch {
		case q.over != nil:
			return q.over
		case q.served:
			lost = time.Now()
		case retry != RetryForever && time.Since(lost) >= retry:
			return tableUnavailable("no table server answers; tried %s", strings.Join(reasons, ", "))
		}
		brief.Pause(ctx, time.Since(began))
	}
}

// round tries each server, until one has served the query for some time. It returns why they failed.
func (q *remoteQuery) round(ctx context.Context) (reasons []string) {
	var tried []string
	for q.served = false; !q.served && len(tried) < len(q.r.addresses); {
		address := q.r.choose(tried)
		err := q.r.stream(ctx, address, &tablepb.QueryRequest{Matcher: q.matcher, Lineage: q.lineage, AtLeast: q.seen, Hops: q.hops}, q.take)
		if q.over = cmp.Or(q.over, context.Cause(ctx)); q.over != nil {
			q.r.leave(address, nil)
			return nil
		}
		q.r.leave(address, err)
		tried, reasons = append(tried, address), append(reasons, address+" ("+tableReason(err)+")")
	}
	return reasons
}

// take checks a frame, and passes it on.
func (q *remoteQuery) take(f *tablepb.Frame) error {
	if f.Begin != nil {
		if err := q.r.admit(f.Begin); err != nil {
			return err
		}
		if f.Begin.Lineage != q.lineage {
			q.lineage, q.seen = f.Begin.Lineage, 0
		}
	}
	// Positions would not do: tables of last values with the same rows may differ in them.
	for _, row := range f.Rows {
		q.seen = max(q.seen, row.Id)
	}
	q.served = q.served || f.End
	q.over = q.send(f)
	return q.over
}
