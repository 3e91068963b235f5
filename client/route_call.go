package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// adminCall sends one request to a server. No method of an exported type names it, for the reason that treeOf gives.
type adminCall[R any] func(context.Context, perdurepb.AdminClient) (R, error)

// rpc returns the call of a method, such as perdurepb.AdminClient.GetRealm, with a request.
func rpc[Q, R any](method func(perdurepb.AdminClient, context.Context, Q, ...grpc.CallOption) (R, error), request Q) adminCall[R] {
	return func(ctx context.Context, admin perdurepb.AdminClient) (R, error) { return method(admin, ctx, request) }
}

// within limits how long each server may take.
func (call adminCall[R]) within(d time.Duration) adminCall[R] {
	return func(ctx context.Context, admin perdurepb.AdminClient) (R, error) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return call(ctx, admin)
	}
}

// effect says whether a call changes the realm and may be repeated. It decides
// which error to return when no answer came.
type effect uint8

const (
	reads    effect = iota // may be repeated, and has no outcome
	repeats                // changes, but may be repeated
	once                   // changes, and must not be repeated
	promotes               // as repeats; a server that the client has left will do
)

// ask calls one server after the other until one gives a definite answer. It
// follows hints to the leader at once. If no answer came to a change that may have
// been carried out, it returns ErrOutcomeUnknown.
func ask[R any](ctx context.Context, r *router, what string, does effect, call adminCall[R]) (R, error) {
	return askWith(ctx, r, what, does, retryFor(r.cfg.retry), call)
}

// askWith is ask for long calls, which move the start of the retry duration while they make progress.
func askWith[R any](ctx context.Context, r *router, what string, does effect, tries *retries, call adminCall[R]) (R, error) {
	r.orient(ctx)
	var none R
	servers := func() []string {
		if does == reads {
			return r.readers(r.inOrder())
		}
		return r.inOrder()
	}
	doubtful := false
	var before error // the error of the last round
	var failed faults
	fail := func(err error) (R, error) {
		if doubtful {
			err = unknown(err)
		}
		return none, during(err, "%s", what)
	}
	for {
		round := askRound{silent: map[string]error{}, named: map[string]*Leader{}}
		for queue := servers(); len(queue) > 0; {
			address := queue[0]
			queue = queue[1:]
			if round.silent[address] != nil {
				continue
			}
			if does != promotes && round.named[address] == nil {
				if err := r.admit(ctx, address); err != nil {
					round.note(err, nil)
					continue
				}
			}
			answer, sent, err := askAt(ctx, r, address, call)
			if err == nil {
				r.prefer(address)
				return answer, nil
			}
			if does != reads && sent && (ctx.Err() != nil || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)) {
				doubtful = true
			}
			switch {
			case ctx.Err() != nil:
				return fail(endOf(ctx, telling(err, telling(round.trouble, before))))
			case !isRetryable(err), doubtful && does == once:
				return fail(err)
			}
			if hint := round.failed(address, err); hint != "" {
				queue = slices.Insert(queue, 0, hint)
			}
		}
		if err := failed.last(round.trouble, isFault(round.trouble)); err != nil {
			return fail(err)
		}
		if !tries.wait(ctx) {
			return fail(endOf(ctx, round.trouble))
		}
		before = round.trouble
	}
}

// askRound is the result of asking every server once.
type askRound struct {
	hints   int
	named   map[string]*Leader // the servers to ask, as other servers named them
	silent  map[string]error   // servers that could not be reached
	trouble error              // the most informative error
}

// maxHints bounds the hints that are followed in a round.
const maxHints = 3

// failed records a failure that another server may not have, and returns which server
// to ask next, if that is known. A hint to another server is not an error in itself,
// but that server's answer may be one.
func (r *askRound) failed(address string, err error) (next string) {
	if errors.Is(err, ErrUnavailable) {
		r.silent[address] = err
		r.note(err, r.named[address])
		return ""
	}
	var e *Error
	hint := leaderHint(err)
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
func (r *askRound) note(err error, named *Leader) {
	if named != nil && named.Server != "" {
		err = unanswered(named.Server, err)
	}
	var kept *noAnswer
	if r.trouble == nil || isFault(err) || errors.Is(r.trouble, ErrUnavailable) && (named != nil || !errors.Is(err, ErrUnavailable)) && !(errors.As(r.trouble, &kept) && errors.Is(err, ErrUnavailable)) {
		r.trouble = err
	}
}

// noAnswer is the cause of an *Error when the server to ask does not answer.
type noAnswer struct{ why error }

func (e *noAnswer) Error() string { return e.why.Error() }
func (e *noAnswer) Unwrap() error { return e.why }

// unanswered names the server that could not be reached.
func unanswered(server string, why error) error {
	text := why.Error()
	var e *Error
	if errors.As(why, &e) {
		text = e.Message
	}
	return &Error{
		Reason: "UNAVAILABLE", Retryable: true, wrapped: &noAnswer{why},
		Message: fmt.Sprintf("server %s does not answer: %s", server, text),
	}
}

// askAt calls one server. sent is false only if the request certainly did not reach
// it.
func askAt[R any](ctx context.Context, r *router, address string, call adminCall[R]) (answer R, sent bool, err error) {
	p, err := r.connected(ctx, address)
	if err != nil {
		return answer, false, err
	}
	answer, err = call(ctx, perdurepb.NewAdminClient(p))
	return answer, true, fromCall(ctx, address, err)
}

// connected waits until a server can be reached, for as long as one try may take.
func (r *router) connected(ctx context.Context, address string) (*path, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	p, err := r.path(ctx, address)
	if err != nil || p.relayed() || p.target.await(ctx, 2) { // the first failure may be from long ago
		return p, err
	}
	return nil, &Error{Reason: "UNAVAILABLE", Retryable: true, Message: fmt.Sprintf("server %s does not take connections%s", address, r.whyNot(address))}
}
