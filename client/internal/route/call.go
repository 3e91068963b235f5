package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// Call sends one request to a server. No method of an exported type names it, for the reason that treeOf gives.
type Call[R any] func(context.Context, perdurepb.AdminClient) (R, error)

// RPC returns the call of a method, such as perdurepb.AdminClient.GetRealm, with a request.
func RPC[Q, R any](method func(perdurepb.AdminClient, context.Context, Q, ...grpc.CallOption) (R, error), request Q) Call[R] {
	return func(ctx context.Context, admin perdurepb.AdminClient) (R, error) { return method(admin, ctx, request) }
}

// Within limits how long each server may take.
func (call Call[R]) Within(d time.Duration) Call[R] {
	return func(ctx context.Context, admin perdurepb.AdminClient) (R, error) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return call(ctx, admin)
	}
}

// Effect says whether a call changes the realm and may be repeated. It decides
// which error to return when no answer came.
type Effect uint8

const (
	Reads    Effect = iota // may be repeated, and has no outcome
	Repeats                // changes, but may be repeated
	Once                   // changes, and must not be repeated
	Promotes               // as repeats; a server that the client has left will do
)

// Ask calls one server after the other until one gives a definite answer. It
// follows hints to the leader at once. If no answer came to a change that may have
// been carried out, it returns ErrOutcomeUnknown.
func Ask[R any](ctx context.Context, r *Router, what string, does Effect, call Call[R]) (R, error) {
	return AskWith(ctx, r, what, does, RetryFor(r.Config.Retry), call)
}

// AskWith is ask for long calls, which move the start of the retry duration while they make progress.
func AskWith[R any](ctx context.Context, r *Router, what string, does Effect, tries *Retries, call Call[R]) (R, error) {
	r.orient(ctx)
	var none R
	servers := func() []string {
		if does == Reads {
			return r.Readers(r.InOrder())
		}
		return r.InOrder()
	}
	doubtful := false
	var before error // the error of the last round
	var failed faults
	fail := func(err error) (R, error) {
		if doubtful {
			err = clienterr.Unknown(err)
		}
		return none, clienterr.During(err, "%s", what)
	}
	for {
		round := askRound{silent: map[string]error{}, named: map[string]*clienterr.Leader{}}
		for queue := servers(); len(queue) > 0; {
			address := queue[0]
			queue = queue[1:]
			if round.silent[address] != nil {
				continue
			}
			if does != Promotes && round.named[address] == nil {
				if err := r.admit(ctx, address); err != nil {
					round.note(err, nil)
					continue
				}
			}
			answer, sent, err := AskAt(ctx, r, address, call)
			if err == nil {
				r.prefer(address)
				return answer, nil
			}
			if does != Reads && sent && (ctx.Err() != nil || errors.Is(err, clienterr.ErrUnavailable) || errors.Is(err, clienterr.ErrOutcomeUnknown)) {
				doubtful = true
			}
			switch {
			case ctx.Err() != nil:
				return fail(EndOf(ctx, telling(err, telling(round.trouble, before))))
			case !clienterr.IsRetryable(err), doubtful && does == Once:
				return fail(err)
			}
			if hint := round.failed(address, err); hint != "" {
				queue = slices.Insert(queue, 0, hint)
			}
		}
		if err := failed.last(round.trouble, isFault(round.trouble)); err != nil {
			return fail(err)
		}
		if !tries.Wait(ctx) {
			return fail(EndOf(ctx, round.trouble))
		}
		before = round.trouble
	}
}

// askRound is the result of asking every server once.
type askRound struct {
	hints   int
	named   map[string]*clienterr.Leader // the servers to ask, as other servers named them
	silent  map[string]error             // servers that could not be reached
	trouble error                        // the most informative error
}

// maxHints bounds the hints that are followed in a round.
const maxHints = 3

// failed records a failure that another server may not have, and returns which server
// to ask next, if that is known. A hint to another server is not an error in itself,
// but that server's answer may be one.
func (r *askRound) failed(address string, err error) (next string) {
	if errors.Is(err, clienterr.ErrUnavailable) {
		r.silent[address] = err
		r.note(err, r.named[address])
		return ""
	}
	var e *clienterr.Error
	hint := clienterr.LeaderHint(err)
	if hint == "" || hint == address || !errors.As(err, &e) {
		r.note(err, nil)
		return ""
	}
	r.named[hint] = e.Leader
	switch silent := r.silent[hint]; {
	case silent != nil:
		r.note(silent, e.Leader)
		return ""
	case r.hints >= maxHints:
		r.note(err, nil)
		return ""
	}
	r.hints++
	return hint
}

// note keeps the most informative error. A server's fault comes first, then other answers, then that
// the server to ask does not answer, then that another server does not.
func (r *askRound) note(err error, named *clienterr.Leader) {
	if named != nil && named.Server != "" {
		err = Unanswered(named.Server, err)
	}
	silent := errors.Is(err, clienterr.ErrUnavailable)
	switch {
	case r.trouble == nil, isFault(err):
		r.trouble = err
	case !errors.Is(r.trouble, clienterr.ErrUnavailable): // it is an answer
	case !silent, named != nil && !errors.As(r.trouble, new(*NoAnswer)):
		r.trouble = err
	}
}

// NoAnswer is the cause of an *Error when the server to ask does not answer.
type NoAnswer struct{ why error }

func (e *NoAnswer) Error() string { return e.why.Error() }
func (e *NoAnswer) Unwrap() error { return e.why }

// Unanswered names the server that could not be reached.
func Unanswered(server string, why error) error {
	text := why.Error()
	var e *clienterr.Error
	if errors.As(why, &e) {
		text = e.Message
	}
	return clienterr.Temporary(clienterr.ErrUnavailable, &NoAnswer{why}, "server %s does not answer: %s", server, text)
}

// AskAt calls one server. sent is false only if the request certainly did not reach
// it.
func AskAt[R any](ctx context.Context, r *Router, address string, call Call[R]) (answer R, sent bool, err error) {
	p, err := r.Connected(ctx, address)
	if err != nil {
		return answer, false, err
	}
	answer, err = call(ctx, perdurepb.NewAdminClient(p))
	return answer, true, clienterr.FromCall(ctx, address, err)
}

// Connected waits until a server can be reached, for as long as one try may take.
func (r *Router) Connected(ctx context.Context, address string) (*Path, error) {
	ctx, cancel := context.WithTimeout(ctx, OpenTimeout)
	defer cancel()
	p, err := r.Path(ctx, address)
	if err != nil || p.Relayed() || p.target.await(ctx, 2) { // the first failure may be from long ago
		return p, err
	}
	return nil, &clienterr.Error{Reason: "UNAVAILABLE", Retryable: true, Message: fmt.Sprintf("server %s does not take connections%s", address, r.whyNot(address))}
}
