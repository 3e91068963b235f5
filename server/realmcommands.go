package server

import (
	"context"
	"errors"
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// commandsAtOnce bounds the commands of one call.
const commandsAtOnce = 1024

// errNoRealmLeader means that no core server leads the realm, so the command had no
// effect.
var errNoRealmLeader = errors.New("the realm group has no leader")

// submit sends a command to the realm group's leader and returns its result. It retries
// until ctx ends as long as the command had no effect. Commands other than Apply are
// repeatable, and are also retried if their outcome is unknown. For Apply it returns
// the unknown outcome.
func (n *realmNode) submit(ctx context.Context, command []byte, repeatable bool) (catalog.Result, error) {
	results, err := n.submitAll(ctx, [][]byte{command}, repeatable)
	if err != nil {
		return catalog.Result{}, err
	}
	return results[0], nil
}

// submitAll is submit for several commands in one call. Its error may concern only some
// of them, so several commands must all be repeatable.
func (n *realmNode) submitAll(ctx context.Context, commands [][]byte, repeatable bool) ([]catalog.Result, error) {
	for i := 0; ; i++ {
		confirmed, err := n.authorize(ctx)
		if err != nil {
			return nil, err
		}
		var results []catalog.Result
		if err = errNoRealmLeader; confirmed {
			results, err = n.try(ctx, i, commands)
		}
		if err == nil || !repeatable && !nothingHappened(err) {
			return results, err
		}
		if !pause(ctx, realmRetry) {
			return nil, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// nothingHappened reports whether err means that the command had no effect and never
// will.
func nothingHappened(err error) bool {
	return errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, errNoRealmLeader) || errors.Is(err, cluster.ErrStopped) ||
		errors.Is(err, peer.ErrNotSent)
}

// try submits the commands once: on this server, to the leader that it knows, or to the
// next core server in turn.
func (n *realmNode) try(ctx context.Context, attempt int, commands [][]byte) ([]catalog.Result, error) {
	g, addr, err := n.leader(attempt)
	if err != nil {
		return nil, err
	}
	if g == nil {
		return n.remote(ctx, addr, commands)
	}
	results := make([]catalog.Result, len(commands))
	for i, o := range proposeAll(ctx, g, n.guarded(commands)) {
		if o.err != nil {
			return nil, o.err
		}
		results[i] = o.result
	}
	return results, nil
}

// strandedAfter is after how many attempts a core server that knows no leader asks another one.
// The leader may not reach this server, because that has not registered a new address yet.
const strandedAfter = 40

// leader returns the realm group if this server leads it, and otherwise the address to
// ask.
func (n *realmNode) leader(attempt int) (g *cluster.Group[catalog.Result], addr string, err error) {
	if g := n.group(); g != nil {
		if g.Leads() {
			return g, "", nil
		}
		leader, _ := g.Leader()
		for _, c := range n.others() {
			if leader != 0 && c.ID == leader {
				return nil, c.Addr, nil
			}
		}
		if n.isCore() && attempt%strandedAfter < strandedAfter-1 {
			return nil, "", errNoRealmLeader
		}
	}
	places := n.places()
	if len(places) == 0 {
		return nil, "", errNoRealmLeader
	}
	if n.group() != nil && n.isCore() {
		attempt /= strandedAfter
	}
	return nil, places[attempt%len(places)].Addr, nil
}

// answered is a result in an answer to another server.
type answered struct {
	Result   catalog.Result `json:"result"`
	Definite string         `json:"definite,omitempty"` // why the command had no effect
}

func (n *realmNode) remote(ctx context.Context, addr string, commands [][]byte) ([]catalog.Result, error) {

	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	answers, err := commandsCall.askAt(ctx, n.server, addr, commands)
	if errors.Is(err, peer.ErrNotSent) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", cluster.ErrUnknownOutcome, err)
	}

	if len(answers) != len(commands) {
		return nil, fmt.Errorf("%d answers to %d commands", len(answers), len(commands))
	}
	results := make([]catalog.Result, len(answers))
	for i, a := range answers {
		if a.Definite != "" {
			return nil, fmt.Errorf("%w: %s", errNoRealmLeader, a.Definite)
		}
		results[i] = a.Result
	}
	return results, nil
}

// onCommands carries out commands for another server, if this one leads the realm.
func (n *realmNode) onCommands(ctx context.Context, commands [][]byte) ([]answered, error) {
	if len(commands) > commandsAtOnce {
		return nil, fmt.Errorf("%d commands in one call, at most %d", len(commands), commandsAtOnce)
	}
	answers := make([]answered, len(commands))
	g := n.group()
	if g == nil || !g.Leads() {
		for i := range answers {
			answers[i].Definite = "server " + n.server.config.Name + " does not lead the realm"
		}
		return answers, nil
	}
	for i, o := range proposeAll(ctx, g, n.guarded(commands)) {
		switch {
		case o.err == nil:
			answers[i].Result = o.result
		case nothingHappened(o.err):
			answers[i].Definite = o.err.Error()
		default:
			return nil, o.err
		}
	}
	return answers, nil
}

// realmFault translates the result of a realm command into an error for the client.
func realmFault(r catalog.Result) *fault.Fault {
	f := &fault.Fault{Text: r.Detail}
	switch r.Code {
	case catalog.Conflict:
		f.Reason = perdurepb.Reason_REASON_REVISION_CONFLICT
	case catalog.Invalid:
		f.Reason = perdurepb.Reason_REASON_REALM_INVALID
		f.Problems = problemsProto(r.Problems)
		if f.Text == "" {
			f.Text = fmt.Sprintf("the realm definition has %d problems; nothing was changed", len(r.Problems))
		}
	case catalog.Locked:
		f.Reason = perdurepb.Reason_REASON_REALM_LOCKED
		f.Text += ", so nothing was changed; the owner ends the lock with perdure realm unlock, and --ignore-lock overrides it"
	case catalog.ReadOnly:
		f.Reason = perdurepb.Reason_REASON_READ_ONLY
	default:
		f.Reason = perdurepb.Reason_REASON_INVALID_ARGUMENT
	}
	return f
}

// changeFault returns the error for a client whose change of the realm has the result r, or nil. unknown says
// that the outcome is not known.
func changeFault(ctx context.Context, r catalog.Result, err error, unknown string) *fault.Fault {
	switch {
	case err != nil && ctx.Err() != nil:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s: %v", unknown, err)
	case err != nil:
		return fault.Of(err)
	case r.Code != catalog.OK:
		return realmFault(r)
	}
	return nil
}
