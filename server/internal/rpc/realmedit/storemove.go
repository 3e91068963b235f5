package realmedit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// A store moves when it gets another storage class or another cluster: see package transfer. This file
// refuses the definitions with which the copy could never end, or would lose its source.

// refusesMoves returns why stores cannot move now, or nil if they can, or if none does.
func (ed *Editor) refusesMoves(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	moves := realm.StoreMoves(v.Realm, next)
	if f := ed.disturbsMove(ctx, v, next); f != nil || len(moves) == 0 {
		return f
	}
	parts, why := partsOfMoves(v, next, moves)
	if why == "" {
		why = ed.lacksMemory(ctx, v, next, parts)
	}
	if why == "" {
		why = ed.unready(ctx, v, parts, moves)
	}
	if why == "" {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_NOT_SUSPENDED, "store %s moves to %s, and is copied for that: %s", moves[0].Store, moves[0].To, why)
}

// partsOfMoves returns the existing parts that stores leave or enter, or what else in the definition
// prevents the moves. For a new part, the first part of its cluster stands in.
func partsOfMoves(v *catalog.View, next *realm.Realm, moves []realm.StoreMove) (parts []*catalog.ClusterView, why string) {
	stores, clusters, relinked, left := storesOf(next), clustersOf(next), realm.Relinked(v.Realm, next), map[string]bool{}
	for _, m := range moves {
		left[m.From] = true
	}
	for _, m := range moves {
		from, to, whole := v.Cluster(m.From), v.Cluster(m.To), clusters[m.To].Defined()
		if to == nil && whole != from.Defined() {
			if to = v.Cluster(whole); to == nil {
				return nil, fmt.Sprintf("cluster %s is new; apply a definition in which it does not have store %s first", whole, m.Store)
			}
		}
		switch {
		case !sameDurables(from.StoreByName(m.Store), stores[m.Store]):
			return nil, fmt.Sprintf("store %s also gets or loses durables, or their matchers change; change these before or after that", m.Store)
		case relinked[m.Store]:
			return nil, fmt.Sprintf("the links of store %s change, too; change these before or after that", m.Store)
		case left[m.To]:
			return nil, fmt.Sprintf("another store leaves %s at the same time; change one after the other", m.To)
		}
		for _, c := range []*catalog.ClusterView{from, to} {
			if c != nil && !slices.Contains(parts, c) {
				parts = append(parts, c)
			}
		}
	}
	for _, d := range realm.Deletions(v.Realm, next) {
		if slices.Contains(parts, v.Cluster(d.Cluster)) {
			return nil, fmt.Sprintf("the definition also deletes %s; apply that before, on its own", d.Path)
		}
	}
	for _, name := range realm.Resizes(v.Realm, next) {
		if c := v.Cluster(name); slices.Contains(parts, c) {
			return nil, fmt.Sprintf("the services or the durability of cluster %s change, too; change these before or after that", c.Defined())
		}
	}
	return parts, ""
}

// unready returns why the leaders of some parts cannot begin the moves, or "".
func (ed *Editor) unready(ctx context.Context, v *catalog.View, parts []*catalog.ClusterView, moves []realm.StoreMove) string {
	var names []string
	for _, c := range parts {
		if !slices.Contains(names, c.Defined()) {
			names = append(names, c.Defined())
		}
	}
	each := func(verb string) string {
		return "perdure cluster " + verb + " " + strings.Join(names, " and perdure cluster "+verb+" ")
	}
	leaders := ed.settledLeaders(ctx, v, parts)
	for _, c := range parts {
		switch st, ok := leaders[c.ID]; {
		case !ok:
			return c.Name + " has no leader that answers"
		case !st.Suspended:
			return fmt.Sprintf("run %s, then apply the definition, and run %s", each("suspend"), each("resume"))
		case st.Revision < v.Revision:
			return fmt.Sprintf("%s has not adopted revision %v yet, because it is suspended; "+
				"run perdure cluster resume %s, suspend it again, and apply the definition then",
				c.Name, usertext.Revision(v.Revision), c.Defined())
		}
	}
	for _, m := range moves { // the copy of a durable that the definition cannot adopt would not fit
		for _, note := range leaders[v.Cluster(m.From).ID].Unplaced {
			if strings.Contains(note, " of store "+m.Store+" ") {
				return note
			}
		}
	}
	return ""
}

// leadersTimeout covers an election, and the moment in which the new leader learns its revision.
const leadersTimeout = 4 * time.Second

// settledLeaders asks the leaders of some parts. It waits for a leadership that is moving.
func (ed *Editor) settledLeaders(ctx context.Context, v *catalog.View, parts []*catalog.ClusterView) map[uint64]hosted.ClusterState {
	for end := time.Now().Add(leadersTimeout); ; {
		leaders := ed.Services.AskLeaders(ctx, v, func(c *catalog.ClusterView) bool { return slices.Contains(parts, c) })
		moving := slices.ContainsFunc(parts, func(c *catalog.ClusterView) bool {
			st, ok := leaders[c.ID]
			return !ok || st.Suspended && st.Revision < v.Revision
		})
		if !moving || time.Now().After(end) || !process.Pause(ctx, realmnode.Retry) {
			return leaders
		}
	}
}

// disturbsMove refuses a definition that concerns a store whose last move is not complete. The definition
// may delete such a store: that is how an operator gives up a move.
func (ed *Editor) disturbsMove(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	if len(v.Moving()) == 0 {
		return nil
	}
	stores, clusters, relinked := storesOf(next), clustersOf(next), realm.Relinked(v.Realm, next)
	deletes := map[string]bool{} // parts
	for _, d := range realm.Deletions(v.Realm, next) {
		// A suspended part that has not adopted the store yet would never do so, and could never be resumed.
		if _, st := v.StoreNamed(d.Store); st == nil || !st.Moving || stores[d.Store] != nil {
			deletes[d.Cluster] = true
		}
	}
	survey := ed.Transfer.Survey()
	for _, at := range v.Moving() {
		c, st, from := at.Cluster, at.Store, v.ClusterByID(at.Store.MovedFrom)
		is, home := stores[st.Name], clusters[c.Name]
		if is == nil || home != nil && home.Store(st.Name) != nil && clusters[from.Name] != nil && sameDurables(st, is) && !relinked[st.Name] && !deletes[c.Name] {
			continue
		}
		if !survey.NeedsOldCopy(ctx, c, st) {
			continue
		}
		if old, _ := ed.Transfer.AskMover(ctx, from, transfer.MoveQuestion{What: transfer.MoveSeal, Store: st.MovedID, Revision: st.CreatedRevision}); !old.Gone {
			return fault.Newf(perdurepb.Reason_REASON_LOADING, "store %s is still being copied from %s to %s; see perdure status, and apply the definition again after that", st.Name, from.Name, c.Name)
		}
	}
	return nil
}

func sameDurables(was *catalog.StoreView, is *realm.Store) bool {
	return slices.EqualFunc(was.Durables, is.Durables, func(a catalog.DurableView, b realm.Durable) bool { return a.Name == b.Name && a.Matcher == b.Matcher })
}

// unarrived returns the deletions whose messages are not known, because a store has not arrived where they
// are counted. It has a text for each.
func (ed *Editor) unarrived(ctx context.Context, v *catalog.View, deletions []realm.Deletion) map[realm.Deletion]string {
	found := map[realm.Deletion]string{}
	survey := ed.Transfer.Survey()
	for _, at := range v.Moving() {
		concerns := func(d realm.Deletion) bool {
			return d.Store == at.Store.Name || d.Store == "" && d.Cluster == at.Cluster.Name
		}
		if !slices.ContainsFunc(deletions, concerns) {
			continue
		}
		if arrived, _ := survey.HasArrived(ctx, at.Cluster, at.Store); arrived {
			continue
		}
		for _, d := range deletions {
			if concerns(d) {
				found[d] = "store " + at.Store.Name + " may still be on its way to " + at.Cluster.Name
			}
		}
	}
	return found
}

// movesLater returns a warning if a definition cannot be applied now, because stores move.
func (ed *Editor) movesLater(ctx context.Context, v *catalog.View, next *realm.Realm) []realm.Problem {
	f := ed.refusesMoves(ctx, v, next)
	if f == nil {
		return nil
	}
	return []realm.Problem{{Path: "clusters", Warning: true, Message: "it cannot be applied now: " + f.Text}}
}
