package messaging

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
)

func liveness(t *route.Target) *streaming.Liveness {
	return streaming.NewLiveness(t.Cluster.Tuning.ClientHeartbeat, t.Cluster.Tuning.ClientTimeout)
}

// ending returns the error for a stream that the service ended.
func (msg *Messaging) ending(why perdurepb.Reason, what string) *fault.Fault {
	if why == perdurepb.Reason_REASON_NOT_LEADER && msg.Process.Stopping() {
		why = perdurepb.Reason_REASON_STOPPING
	}
	return fault.Newf(why, "%s ended: %s", what, endings[why])
}

var endings = map[perdurepb.Reason]string{
	perdurepb.Reason_REASON_NOT_LEADER:      "this server does not lead any more",
	perdurepb.Reason_REASON_STOPPING:        "this server is stopping",
	perdurepb.Reason_REASON_OUTCOME_UNKNOWN: "this server does not lead any more; what was on its way may or may not be stored",
	perdurepb.Reason_REASON_SUSPENDED:       "the cluster is suspended; perdure cluster resume ends that",
	perdurepb.Reason_REASON_FENCED:          "another member of the group is active",
	perdurepb.Reason_REASON_FORCE_CLOSED:    "a newer subscriber took the durable",
	perdurepb.Reason_REASON_DURABLE_DELETED: "the durable was deleted",
}
