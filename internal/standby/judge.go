package standby

import (
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
)

// The states of a cluster with sites. docs/operate/sites.md explains them.
const (
	Waiting     = "waiting"
	Promoting   = "promoting"
	Switching   = "switching"
	NoLeader    = "no leader"
	Copying     = "copying"
	Async       = "async"
	Protected   = "protected"
	Released    = "released"
	Unprotected = "unprotected"
)

const unknown = "unknown"

// Judge sets State and Loses from the other fields.
func Judge(s *perdurepb.ClusterSites) { s.State, s.Loses = stateOf(s), lossOf(s) }

func stateOf(s *perdurepb.ClusterSites) string {
	switch {
	case s.Waiting:
		return Waiting
	case s.Beginning:
		return Promoting
	case s.Switching:
		return Switching
	case s.Leader == "":
		return NoLeader
	case s.Copying:
		return Copying
	case !s.Sync:
		return Async
	case s.Protected:
		return Protected
	case s.Released:
		return Released
	}
	return Unprotected
}

func lossOf(s *perdurepb.ClusterSites) string {
	switch {
	case s.Leader == "", s.Beginning, s.Switching:
		return unknown
	case s.Protected:
		return "nothing confirmed"
	case s.LagEntries == 0:
		return "what the cluster confirms from now on"
	}
	age, messages := time.Duration(s.LagMs/1000+1)*time.Second, usertext.Grouped(s.LagMessages)+" "+usertext.Plural(s.LagMessages, "message")
	if s.LagEstimated {
		return fmt.Sprintf("the changes of about the last %v, with about %s; it may be more", age, messages)
	}
	return fmt.Sprintf("the changes of the last %v, with at most %s", age, messages)
}

// Exposed reports whether a judged cluster has standby: sync, and confirms messages that its standby site lacks.
func Exposed(s *perdurepb.ClusterSites) bool {
	return s.Sync && (s.State == Copying || s.State == Unprotected || s.Released && !s.Waiting)
}

// UnlessReleased qualifies a plan that is lossless by the logs. The promoted site knows all releases up to a time, or
// cannot tell if that is 0. No site can tell a dead site from one that has released it behind a cut network.
func UnlessReleased(c *perdurepb.PromotedCluster, informed int64) {
	if c.UnlessReleasedAfter = informed; informed == 0 {
		c.Lossless = false
		c.Doubt = "this site has not heard the other one since its servers started, so it may have missed a release; " +
			"without one, it loses nothing confirmed"
	}
}

// JudgePlan sets Loses from the other fields.
func JudgePlan(c *perdurepb.PromotedCluster) {
	switch {
	case c.Continues && c.Lossless:
		c.Loses = "nothing"
	case c.Continues:
		c.Loses = unknown
	case c.Source == "":
		c.Loses = "everything"
	case c.Lossless && c.UnlessReleasedAfter != 0:
		c.Loses = "nothing confirmed, unless released after " + time.Unix(0, c.UnlessReleasedAfter).UTC().Format(time.DateTime) + " UTC"
	case c.Lossless:
		c.Loses = "nothing confirmed"
	case c.Sync && c.NeedsRelease == "":
		c.Loses = "at most all later changes"
	default:
		c.Loses = "all later changes"
	}
}
