package hosted

import (
	"errors"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/findings"
)

// The state of a service follows from several of its fields, and the status, the readiness and the refusals must agree on it.
// So only Phase reads it from those fields. Its reason is for people: no decision depends on that text.
//
// For example, a service whose disk was emptied is Lost, then CatchingUp with its new replica, and then Running.

// Phase is the state of a service on its server.
type Phase int

// The phases.
const (
	Waiting    Phase = iota // it has not started yet
	Running                 // it is the member of its group that it is to be
	CatchingUp              // it runs with a new replica, which is not that member yet
	Lost                    // it may have forgotten something, and waits for a new replica
	Fenced                  // it is lost, and only an operator can bring it back
	Stopped                 // an error has ended it, or has kept it from starting
)

// Need is what a lost service waits for.
type Need struct {
	Text     string
	Operator bool // it cannot return without one
}

// Phase returns the phase of a service, and the reason unless it is Running. h is nil for a service that the server has not made yet.
func (h *Member) Phase() (phase Phase, reason string) {
	switch {
	case h == nil:
		return Waiting, ""
	case h.Lost():
		return h.lostPhase()
	case h.Err != nil:
		return Stopped, h.Err.Error()
	case h.Group == nil:
		return Waiting, h.Waiting
	case !h.Running():
		return Stopped, h.Group.Err().Error()
	case h.Joined():
		return Running, ""
	case h.Reader.Load():
		return CatchingUp, "it has a new replica, which copies the data"
	}
	return CatchingUp, "it has a new replica, which gets its vote when it has caught up"
}

// Lost reports whether the service is Lost or Fenced.
func (h *Member) Lost() bool { return h.Group == nil && errors.Is(h.Err, cluster.ErrMayHaveForgotten) }

func (h *Member) lostPhase() (Phase, string) {
	need := h.Needs.Load()
	if need == nil {
		need = &Need{Text: "asks for a new replica"}
	}
	reason := need.Text + ": " + h.Err.Error()
	if need.Operator {
		return Fenced, findings.NoReturn + reason
	}
	return Lost, reason
}

// Unready returns why a service is not ready, or "" if it is.
func Unready(h *Member) string {
	if h == nil {
		return "is about to start"
	}
	phase, reason := h.Phase()
	switch phase {
	case Waiting:
		return "does not run yet; " + reason
	case Lost, Fenced, Stopped:
		return reason
	}
	leader, _ := h.Group.Leader()
	switch reader := h.Reader.Load(); {
	case leader == 0:
		return "no leader"
	case phase == CatchingUp && reader:
		return "copies the data of its cluster"
	case phase == CatchingUp:
		return "catches up, and has no vote yet"
	case reader:
	case !h.Settled.Load() && h.Replica != h.Seat:
		return "has its vote back, and the others learn that now"
	case !h.Group.CaughtUp():
		return "catches up with its leader"
	}
	return ""
}
