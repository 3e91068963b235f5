package realmedit

import (
	"context"
	"fmt"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/transfer"
	"github.com/perdure/perdure/store"
)

// refusesMoves returns why stores cannot get another storage class now, or nil if they can, or if none
// does.
func (ed *Editor) refusesMoves(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	moves, stores := realm.ClassMoves(v.Realm, next), storesOf(next)
	moved, left := map[string]bool{}, map[string]bool{} // stores, and the parts that they leave
	for _, m := range moves {
		moved[m.Store], left[m.From] = true, true
	}
	if f := ed.disturbsMove(ctx, v, stores, moved); f != nil || len(moves) == 0 {
		return f
	}
	refuse := func(format string, args ...any) *fault.Fault {
		f := fault.Newf(perdurepb.Reason_REASON_NOT_SUSPENDED, format, args...)
		f.Text = fmt.Sprintf("store %s gets another storage class, and is copied for that: %s", moves[0].Store, f.Text)
		return f
	}
	var parts []*catalog.ClusterView
	for _, m := range moves {
		if !sameDurables(v.Cluster(m.From).StoreByName(m.Store), stores[m.Store]) {
			return refuse("store %s also gets or loses durables; change these before or after that", m.Store)
		}
		if left[m.To] {
			return refuse("another store leaves %s at the same time; change one after the other", m.To)
		}
		for _, name := range []string{m.From, m.To} {
			if c := v.Cluster(name); c != nil && !slices.Contains(parts, c) {
				parts = append(parts, c)
			}
		}
	}
	for _, d := range realm.Deletions(v.Realm, next) {
		if c := v.Cluster(d.Cluster); slices.Contains(parts, c) {
			return refuse("the definition also deletes %s; apply that before, on its own", d.Path)
		}
	}
	whole := parts[0].Defined()
	for _, name := range realm.Resizes(v.Realm, next) {
		if slices.Contains(parts, v.Cluster(name)) {
			return refuse("the services or the durability of cluster %s change, too; change these before or after that", whole)
		}
	}
	if f := ed.Peers.LackLevel(ctx, uint32(store.LevelSeal), parts[0].ReplicaServers(), "giving store "+moves[0].Store+" another storage class"); f != nil {
		return f
	}
	leaders := ed.Services.AskLeaders(ctx, v, func(c *catalog.ClusterView) bool { return slices.Contains(parts, c) })
	for _, c := range parts {
		switch st, ok := leaders[c.ID]; {
		case !ok:
			return refuse("%s has no leader that answers", c.Name)
		case !st.Suspended:
			return refuse("run perdure cluster suspend %s, then apply the definition, and run perdure cluster resume %[1]s", whole)
		case st.Revision < v.Revision:
			return refuse("%s has not adopted revision %d yet, because it is suspended; run perdure cluster resume %s, suspend it again, and apply the definition then", c.Name, v.Revision, whole)
		}
	}
	return nil
}

// disturbsMove refuses a definition that changes the class or the durables of a store whose last move is
// not complete. The old part would delete data that has arrived nowhere, or the copy would not fit.
func (ed *Editor) disturbsMove(ctx context.Context, v *catalog.View, next map[string]*realm.Store, moved map[string]bool) *fault.Fault {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		for _, st := range c.Stores {
			is := next[st.Name]
			if is == nil || v.ClusterByID(st.MovedFrom) == nil || sameDurables(&st, is) && !moved[st.Name] {
				continue
			}
			if a, _ := ed.Transfer.AskMover(ctx, c, transfer.MoveQuestion{What: transfer.MoveArrived, Store: st.ID}); a.Arrived {
				continue
			}
			if old, _ := ed.Transfer.AskMover(ctx, v.ClusterByID(st.MovedFrom), transfer.MoveQuestion{What: transfer.MoveSeal, Store: st.MovedID, Revision: st.CreatedRevision}); !old.Gone {
				return stillCopied(st.Name)
			}
		}
	}
	return nil
}

func sameDurables(was *catalog.StoreView, is *realm.Store) bool {
	return slices.EqualFunc(was.Durables, is.Durables, func(a catalog.DurableView, b realm.Durable) bool { return a.Name == b.Name })
}

func stillCopied(store string) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_LOADING, "store %s is still being copied, because its storage class changed; apply the definition again after that", store)
}

// movesLater returns a warning if a definition cannot be applied now, because stores get another storage
// class.
func (ed *Editor) movesLater(ctx context.Context, v *catalog.View, next *realm.Realm) []realm.Problem {
	f := ed.refusesMoves(ctx, v, next)
	if f == nil {
		return nil
	}
	return []realm.Problem{{Path: "clusters", Warning: true, Message: "it cannot be applied now: " + f.Text}}
}
