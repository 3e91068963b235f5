package realmnode

import (
	"context"
	"errors"
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
)

// CommandsAtOnce bounds the commands of one call.
const CommandsAtOnce = 1024

// errNoRealmLeader means that no core server leads the realm, so the command had no
// effect.
var errNoRealmLeader = errors.New("the realm group has no leader")

// Submit sends a command to the realm group's leader and returns its result. It retries
// until ctx ends as long as the command had no effect. Commands other than Apply are
// repeatable, and are also retried if their outcome is unknown. For Apply it returns
// the unknown outcome.
func (n *Node) Submit(ctx context.Context, command []byte, repeatable bool) (catalog.Result, error) {
	results, err := n.SubmitAll(ctx, [][]byte{command}, repeatable)
	if err != nil {
		return catalog.Result{}, err
	}
	return results[0], nil
}

// SubmitAll is submit for several commands in one call. Its error may concern only some
// of them, so several commands must all be repeatable.
func (n *Node) SubmitAll(ctx context.Context, commands [][]byte, repeatable bool) ([]catalog.Result, error) {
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
		if !process.Pause(ctx, Retry) {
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
func (n *Node) try(ctx context.Context, attempt int, commands [][]byte) ([]catalog.Result, error) {
	g, addr, err := n.leader(attempt)
	if err != nil {
		return nil, err
	}
	if g == nil {
		return n.remote(ctx, addr, commands)
	}
	results := make([]catalog.Result, len(commands))
	for i, o := range submit.All[catalog.Result](ctx, g, n.guarded(commands)) {
		if o.Err != nil {
			return nil, o.Err
		}
		results[i] = o.Result
	}
	return results, nil
}

// strandedAfter is after how many attempts a core server that knows no leader asks another one.
// The leader may not reach this server, because that has not registered a new address yet.
const strandedAfter = 40

// leader returns the realm group if this server leads it, and otherwise the address to
// ask.
func (n *Node) leader(attempt int) (g *cluster.Group, addr string, err error) {
	if g := n.Group(); g != nil {
		if g.Leads() {
			return g, "", nil
		}
		leader, _ := g.Leader()
		for _, c := range n.others() {
			if leader != 0 && c.ID == leader {
				return nil, c.Addr, nil
			}
		}
		if n.IsCore() && attempt%strandedAfter < strandedAfter-1 {
			return nil, "", errNoRealmLeader
		}
	}
	places := n.places()
	if len(places) == 0 {
		return nil, "", errNoRealmLeader
	}
	if n.Group() != nil && n.IsCore() {
		attempt /= strandedAfter
	}
	return nil, places[attempt%len(places)].Addr, nil
}

// answered is a result in an answer to another server.
type answered struct {
	Result   catalog.Result `json:"result"`
	Definite string         `json:"definite,omitempty"` // why the command had no effect
}

func (n *Node) remote(ctx context.Context, addr string, commands [][]byte) ([]catalog.Result, error) {

	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	answers, err := commandsCall.AskAt(ctx, n.Peers, addr, commands)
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
func (n *Node) onCommands(ctx context.Context, commands [][]byte) ([]answered, error) {
	if len(commands) > CommandsAtOnce {
		return nil, fmt.Errorf("%d commands in one call, at most %d", len(commands), CommandsAtOnce)
	}
	answers := make([]answered, len(commands))
	g := n.Group()
	if g == nil || !g.Leads() {
		for i := range answers {
			answers[i].Definite = "server " + n.Process.Name + " does not lead the realm"
		}
		return answers, nil
	}
	for i, o := range submit.All[catalog.Result](ctx, g, n.guarded(commands)) {
		switch {
		case o.Err == nil:
			answers[i].Result = o.Result
		case nothingHappened(o.Err):
			answers[i].Definite = o.Err.Error()
		default:
			return nil, o.Err
		}
	}
	return answers, nil
}

// Fault translates the result of a realm command into an error for the client.
func Fault(r catalog.Result) *fault.Fault {
	f := &fault.Fault{Text: r.Detail}
	switch r.Code {
	case catalog.Conflict:
		f.Reason = perdurepb.Reason_REASON_REVISION_CONFLICT
	case catalog.Invalid:
		f.Reason = perdurepb.Reason_REASON_REALM_INVALID
		f.Problems = translate.Problems(r.Problems)
		if f.Text == "" {
			f.Text = fmt.Sprintf("the realm definition has %s; nothing was changed", usertext.Count(len(r.Problems), "problem"))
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

// ChangeFault returns the error for a client whose change of the realm has the result r, or nil. unknown says
// that the outcome is not known.
func ChangeFault(ctx context.Context, r catalog.Result, err error, unknown string) *fault.Fault {
	switch {
	case err != nil && ctx.Err() != nil:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s: %v", unknown, err)
	case err != nil:
		return fault.Of(err)
	case r.Code != catalog.OK:
		return Fault(r)
	}
	return nil
}

// authorize is guard.StillMay with a view that a majority has confirmed. A server asks it before it changes
// the realm for a client: the realm may have got its permissions while this server was cut off.
func (n *Node) authorize(ctx context.Context) (confirmed bool, err error) {
	if !guard.ForClient(ctx) {
		return true, nil
	}
	confirmed = n.Confirm(ctx) == nil
	return confirmed, guard.StillMay(ctx)
}

// The leader of the realm group makes all changes respect the edit lock, so it does not matter which
// server a client asks, and of which version that is. A change that the leader has proposed
// before it applies the lock counts as earlier.

// guarded returns commands that respect the edit lock, if there is one.
func (n *Node) guarded(commands [][]byte) [][]byte {
	if v := n.View(); v == nil || v.Lock == nil {
		return commands
	}
	out := make([][]byte, len(commands))
	for i, c := range commands {
		out[i] = catalog.Guarded(c, "", false)
	}
	return out
}

// change is a request that changes the realm.
type change interface {
	GetOwner() string
	GetIgnoreLock() bool
}

// SubmitAs is submit for a change that a client asked for. It tells the realm who that is, if there
// is an edit lock.
func (n *Node) SubmitAs(ctx context.Context, m change, command []byte, repeatable bool) (catalog.Result, error) {
	guarded := func() []byte { return catalog.Guarded(command, m.GetOwner(), m.GetIgnoreLock()) } // it decodes the command
	if v := n.View(); v != nil && v.Lock != nil {
		return n.Submit(ctx, guarded(), repeatable)
	}
	r, err := n.Submit(ctx, command, repeatable)
	if err == nil && r.Code == catalog.Locked && (m.GetIgnoreLock() || r.Owner == m.GetOwner()) {
		return n.Submit(ctx, guarded(), repeatable) // this server has not seen the lock yet
	}
	return r, err
}
