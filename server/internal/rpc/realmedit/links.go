package realmedit

import (
	"context"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// pauseTimeout is how long PauseLink waits for the sources of a link. A site that is cut off follows later.
const pauseTimeout = 3 * time.Second

// PauseLink implements perdurepb.AdminServer.
func (ed *Editor) PauseLink(ctx context.Context, m *perdurepb.PauseLinkRequest) (*perdurepb.PauseLinkResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	// A realm with a link is at a level that has the command. Without one, a core server may not know it.
	if v := ed.Realm.View(); v.Link(m.GetLink()) == nil {
		names := make([]string, len(v.Links))
		for i := range v.Links {
			names[i] = v.Links[i].Name
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_LINK, "no link %q in the realm's revision %v%s",
			m.GetLink(), usertext.Revision(v.Revision), fault.Suggest(m.GetLink(), names))
	}
	r, err := ed.Realm.Submit(ctx, catalog.PauseLink{Name: m.GetLink(), Paused: m.GetPaused()}.Encode(), true)
	if f := realmnode.ChangeFault(ctx, r, err, "the link was not changed, or it is not known whether it was"); f != nil {
		return nil, f
	}
	kind, done := eventlog.LinkResumed, "resumed"
	if m.GetPaused() {
		kind, done = eventlog.LinkPaused, "paused"
	}
	if !r.Unchanged {
		ed.Process.Logger.Info("an operator paused or resumed a link", "link", m.GetLink(), "paused", m.GetPaused())
		ed.Process.Events.Add(kind, "", "link %s was %s%s", m.GetLink(), done, guard.By(ctx))
	}
	warnings := ed.awaitSources(ctx, m)
	if !m.GetPaused() && ed.Held(m.GetLink()) {
		warnings = append(warnings, "a backup has paused it too; it continues when that has copied its clusters, or 30 seconds after the backup's death")
	}
	return &perdurepb.PauseLinkResponse{Warnings: warnings}, nil
}

// awaitSources waits until the leaders of the sources know that a link is paused or resumed, because they obey their own
// views. It returns a warning for each cluster that does not know it in time.
func (ed *Editor) awaitSources(ctx context.Context, m *perdurepb.PauseLinkRequest) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	ctx, cancel = process.BeforeDeadline(ctx)
	defer cancel()
	v, changed := ed.Realm.Watch()
	for v.Link(m.GetLink()) != nil && v.Link(m.GetLink()).Paused != m.GetPaused() {
		select {
		case <-changed:
			v, changed = ed.Realm.Watch()
		case <-ctx.Done():
			return []string{fmt.Sprintf("the realm has recorded it, but server %s has not seen that yet; see perdure link ls", ed.Process.Name)}
		}
	}
	late := map[uint64]bool{}
	if link := v.Link(m.GetLink()); link != nil { // a definition may have deleted it meanwhile
		for i := range link.Pairs {
			late[link.Pairs[i].From.ClusterID] = true
		}
	}
	for {
		for id, st := range ed.Services.AskLeaders(ctx, v, func(c *catalog.ClusterView) bool { return late[c.ID] }) {
			if slices.Compare(st.Known[:], []uint64{v.Revision, v.Changes}) >= 0 {
				delete(late, id)
			}
		}
		if len(late) == 0 || !process.Pause(ctx, realmnode.Retry) {
			break
		}
	}
	for i := range v.Clusters {
		if c := &v.Clusters[i]; late[c.ID] {
			warnings = append(warnings, fmt.Sprintf("cluster %s has not heard of it yet; it follows when it has a leader that reaches the core servers", c.Name))
		}
	}
	return warnings
}
