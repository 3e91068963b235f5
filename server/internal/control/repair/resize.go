package repair

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// ErrLate means that a service has no data, and never had a first replica: it joined a
// cluster that existed before.
var ErrLate error = lateError{}

type lateError struct{}

func (lateError) Error() string { return "the service has no data yet" }

func (lateError) Is(target error) bool { return target == cluster.ErrMayHaveForgotten }

// resizeAll tells the groups which services they shall have, and the realm when they have them.
func (rp *Repairer) resizeAll(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	switches := sync.OnceValue(func() map[uint64]hosted.Answers { // a cut-off site delays the pass only once
		var asked []*catalog.ClusterView
		for _, h := range list {
			if c := v.ClusterByID(h.Cluster); c.Switching && !slices.Contains(asked, c) {
				asked = append(asked, c)
			}
		}
		return rp.Services.AskSites(ctx, asked)
	})
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if c.Resizing == 0 || !h.Leads() {
			h.Changing.Store(nil)
			h.Stall.End()
		}
		if h.Running() {
			rp.runResize(ctx, c, h, switches)
		}
	}
}

// runResize carries out a [repairplan.Resize]. switches returns what the sites know of the switches.
func (rp *Repairer) runResize(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, switches func() map[uint64]hosted.Answers) {
	r := &repairplan.Resize{Cluster: c, Told: h.Resizing.Load(), Leads: h.Leads()}
	for {
		told := r.Told == c.Resizing
		switch a := r.Next(); a.Kind {
		case repairplan.TellGroup:
			h.Group.SetMembers(hosted.Members(c), a.Revision, catalog.Seats(c.Services), catalog.Seats(c.Readers)...)
			h.Resizing.Store(c.Resizing)
			r = &repairplan.Resize{Cluster: c, Told: c.Resizing, Leads: h.Leads()}
		case repairplan.ReadStatus:
			st, err := h.Group.Status(ctx)
			if err != nil {
				return
			}
			r.Status, r.Fits, r.Voters = &st, h.Group.Fits(ctx), h.Group.Voters()
			if told {
				now := time.Now()
				stage, awaits := repairplan.Progress(c, &st, now)
				h.Stall.Note(now, stage, awaits)
				h.Changing.Store(repairplan.DurabilityChange(c, &st))
			}
		case repairplan.AskMembers:
			r.Members = rp.Services.AskMembers(ctx, c)
		case repairplan.AskSites:
			if told {
				noteSites(r, rp.Services.AskSites(ctx, []*catalog.ClusterView{c})[c.ID])
			} else {
				noteSites(r, switches()[c.ID])
			}
		case repairplan.ApplyLog:
			r.Fits, r.Applied = appliesLog(ctx, c, h) && h.Group.Fits(ctx), true
		case repairplan.RecordResize:
			rp.recordResize(ctx, c)
			return
		case repairplan.Wait:
			if !told && r.Leads {
				h.Stall.Note(time.Now(), fmt.Sprint(c.Resizing), a.Why)
			}
			if a.Soon {
				time.AfterFunc(realmnode.SettleEvery, rp.WakeReconciler.Send)
			}
			return
		default:
			return
		}
	}
}

func noteSites(r *repairplan.Resize, answers hosted.Answers) {
	r.Switches, r.Members = map[uint64]uint64{}, repairplan.Members{}
	for server, st := range answers {
		r.Switches[server] = st.Switch
	}
	for _, svc := range r.Cluster.Services {
		r.Members[svc.ReplicaID], _ = answers.Member(&svc)
	}
}

// appliesLog reports whether a leader, in its present term, applies all entries that it has now.
func appliesLog(ctx context.Context, c *catalog.ClusterView, h *hosted.Member) bool {
	before, err := h.Group.Status(ctx)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.Tuning.ElectionTimeout)
	defer cancel()
	for h.Group.Confirm(ctx) == nil {
		now, err := h.Group.Status(ctx)
		if err != nil || now.Term != before.Term || !h.Group.Leads() {
			break
		}
		if now.Applied >= before.Last {
			return true
		}
	}
	return false
}

func (rp *Repairer) recordResize(ctx context.Context, c *catalog.ClusterView) {
	result, err := rp.Realm.Submit(ctx, catalog.Resized{Cluster: c.ID, Revision: c.Resizing}.Encode(), true)
	if err != nil || result.Code != catalog.OK {
		rp.Process.Logger.Warn("the realm does not know yet that the cluster has its new services", "cluster", c.Name, "result", result.String(), "err", err)
		return
	}
	rp.Process.Logger.Info("the cluster has its new services", "cluster", c.Name, "revision", c.Resizing)
	if c.Switching {
		rp.Process.Events.Add(eventlog.Resized, c.Name, "cluster %s has its votes in site %s", c.Name, c.Active)
	} else {
		rp.Process.Events.Add(eventlog.Resized, c.Name, "cluster %s has the services of revision %v", c.Name, usertext.Revision(c.Resizing))
	}
}

// watchCore notes how far a change of the core servers is. The realm is small, so the whole
// change counts as one step.
func (rp *Repairer) watchCore(v *catalog.View) {
	if !v.CoreChanging {
		rp.coreStall.End()
		return
	}
	rp.coreStall.Note(time.Now(), fmt.Sprint(v.CoreRevision), "perdure realm core shows which server is missing; start it, or name other core servers")
}

// CoreProblems returns the text for the status if a change of the core servers stalls.
func (rp *Repairer) CoreProblems() []string {
	return rp.coreStall.Problems(time.Now(), "the core servers")
}
