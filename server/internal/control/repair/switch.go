package repair

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// A switch of sites is a resize with two further rules.
//
// A promotion continues a cluster as it is if the newest view in the site says that the cluster is active there. So
// no vote may move before a majority of each site has the switch on disk. Only then does a service tell its group.
//
// An operator may switch back before any vote has moved. That needs no answer of the other site, which may be gone.
// But then the log does not record the new revision, and a later leader could still obey the one before. So the
// switch back ends only when all voters have been told.

// tellSwitches tells the groups their seats, as far as they may switch now. It returns the answers about the
// clusters for which it had to ask.
func (rp *Repairer) tellSwitches(ctx context.Context, v *catalog.View, list []*hosted.Member) map[uint64]hosted.Answers {
	var asked []*catalog.ClusterView
	var untold []*hosted.Member
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if !c.Switching || !h.Running() || h.Resizing.Load() == c.Resizing {
			continue
		}
		if st, err := h.Group.Status(ctx); err == nil && hasVotes(c, &st) {
			tell(h, c)
			continue
		}
		if untold = append(untold, h); !slices.Contains(asked, c) {
			asked = append(asked, c)
		}
	}
	if len(untold) == 0 {
		return nil
	}
	answers := rp.Services.AskSites(ctx, asked)
	for _, h := range untold {
		if c := v.ClusterByID(h.Cluster); unsaved(c, answers[c.ID]) == "" {
			tell(h, c)
		}
	}
	return answers
}

// hasVotes reports whether the votes of a group are where the view wants them.
func hasVotes(c *catalog.ClusterView, st *cluster.Status) bool {
	voters := 0
	for _, seat := range st.Seats {
		if c.Votes(seat.ID) && seat.Learner == 0 {
			voters++
		}
	}
	return !st.Joint && voters == len(c.Services)
}

// unsaved says which servers a switch waits for, or returns "" if a majority of each site has it on disk.
func unsaved(c *catalog.ClusterView, answers hosted.Answers) string {
	for _, site := range []string{c.Active, c.StandbySite} {
		lacking, majority := hosted.Lacking(c.In(site), func(svc *catalog.ServiceView) bool { return answers[svc.ServerID].Switch == c.Resizing })
		if !majority {
			servers := make([]string, len(lacking))
			for i, svc := range lacking {
				servers[i] = svc.ServerName
			}
			return fmt.Sprintf("the switch needs a majority of site %s, and these servers do not know of it: %s; start them, or run perdure site switch %s",
				site, strings.Join(servers, ", "), c.StandbySite)
		}
	}
	return ""
}

// awaitSaved lets the reconciler ask again about a switch that a service may not tell its group yet.
func (rp *Repairer) awaitSaved(h *hosted.Member, c *catalog.ClusterView, answers hosted.Answers) {
	if h.Group.Leads() {
		h.Stall.Note(time.Now(), fmt.Sprint(c.Resizing), unsaved(c, answers))
	} else {
		h.Stall.End()
	}
	// If too few servers answer, the next regular pass is soon enough.
	answered := func(svc *catalog.ServiceView) bool { _, ok := answers[svc.ServerID]; return ok }
	_, active := hosted.Lacking(c.Services, answered)
	if _, standby := hosted.Lacking(c.Standbys(), answered); active && standby {
		time.AfterFunc(realmnode.SettleEvery, rp.WakeReconciler.Send)
	}
}

// switched reports whether the votes of a cluster are in its active site for good. h leads the cluster, and st is
// its status.
func (rp *Repairer) switched(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, st *cluster.Status) bool {
	if !h.Group.Fits(ctx) {
		return false
	}
	answers, voters := rp.Services.AskSites(ctx, []*catalog.ClusterView{c})[c.ID], slices.Sorted(slices.Values(h.Group.Voters()))
	logged := st.Revision >= c.Resizing
	lacking, majority := hosted.Lacking(c.Services, func(svc *catalog.ServiceView) bool {
		m, _ := answers.Member(svc)
		return slices.Equal(m.Voters, voters) && (logged || m.Told == c.Resizing)
	})
	if logged {
		return majority // the old voters stay as learners, so a voter that is down learns it later
	}
	if len(lacking) > 0 {
		return false
	}
	// No voter proposes an earlier change from now on. One that is in the log already must take effect first.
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
			return h.Group.Fits(ctx)
		}
	}
	return false
}
