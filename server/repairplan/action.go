package repairplan

import (
	"fmt"

	"github.com/perdure/perdure/realm/catalog"
)

// Kind is what an action does. Its comment names the facts in which the shell records the outcome.
type Kind string

// The actions that end a repair, until the next pass begins it again.
const (
	Done Kind = "done"
	Wait Kind = "wait"
)

// The actions of [Return].
const (
	Supersede     Kind = "supersede"       // record that the ended log no longer counts as whole: Ended, and a newer view
	AskForReplica Kind = "ask for replica" // ask the leader, and start the new replica: Refused, if that fails
	AskMembers    Kind = "ask members"     // ask the servers of the cluster: Rounds, or Members
	AskRetired    Kind = "ask retired"     // ask them whether the group has replaced the replica: Retired
	EndReplica    Kind = "end replica"     // end it for good; its log stays
	FormAgain     Kind = "form again"      // run a Forming
)

// The actions of [Forming].
const (
	CheckView    Kind = "check view"    // ask the realm's leader whether the view is the newest: Newest
	EndReplicas  Kind = "end replicas"  // end those of Seats for good, and then ask the servers: Members
	SetAside     Kind = "set aside"     // all servers save what their logs have behind a damaged entry, and after Entry: SetAside
	AskFinal     Kind = "ask final"     // ask the voters for the state that they saved at their shutdown: Finals
	SaveState    Kind = "save state"    // the server of Seat saves its state. With Doubt, a later leader may have replaced those after Entry: Saved
	AskBeginning Kind = "ask beginning" // look for the state with which the present epoch began: Beginning
	CopyState    Kind = "copy state"    // another server copies the State of Seat: Copied, CopyError
	BeginEpoch   Kind = "begin epoch"   // propose Epoch to the realm. Its state is that of Seat, unless that is 0
)

// The actions of [Resize]. It also uses AskMembers.
const (
	TellGroup    Kind = "tell group"    // tell the replica the seats of the view, under Revision: Told
	ReadStatus   Kind = "read status"   // of the replica: Status, Fits, Voters
	AskSites     Kind = "ask sites"     // ask the servers of both sites: Switches, Members
	ApplyLog     Kind = "apply log"     // wait until the leader has applied all that its log has now: Applied, Fits
	RecordResize Kind = "record resize" // tell the realm, which ends the services that leave
)

// Action is the next step of a repair.
type Action struct {
	Kind     Kind
	Why      string // of Wait and EndReplica, for people
	Operator bool   // the wait does not end without one
	Soon     bool   // the wait may end before the next regular pass

	Seat     uint64
	Seats    []uint64
	Entry    uint64
	Doubt    bool
	Revision uint64
	State    State
	Epoch    *catalog.FormAgain
}

func waitf(format string, args ...any) Action {
	return Action{Kind: Wait, Why: fmt.Sprintf(format, args...)}
}
