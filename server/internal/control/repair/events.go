package repair

import (
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// NoteUnstarted makes an event of a service that does not start.
func (rp *Repairer) NoteUnstarted(h *hosted.Member, cluster string) {
	if !h.Lost() {
		rp.Process.Events.Add(eventlog.ServiceFailed, cluster, "service %s of cluster %s does not start: %s", h.Name, cluster, fault.Plain(h.Err))
	} else if _, known := rp.reportedFenced.LoadOrStore([2]uint64{h.Cluster, h.Seat}, true); !known {
		rp.Process.Events.Add(eventlog.ServiceFenced, cluster, "service %s of cluster %s needs a new replica: %s", h.Name, cluster, fault.Plain(h.Err))
	}
}

// noteRejoined makes an event of a service that was fenced and takes part again.
func (rp *Repairer) noteRejoined(h *hosted.Member, cluster string) {
	if _, was := rp.reportedFenced.LoadAndDelete([2]uint64{h.Cluster, h.Seat}); was {
		rp.Process.Events.Add(eventlog.ServiceJoined, cluster, "service %s of cluster %s has caught up, and votes again", h.Name, cluster)
	}
}
