package realmcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// copiedData is what a new, moved or changed service copies from the leader of its cluster, or what
// the move of a store copies. More messages may come before that.
type copiedData struct {
	From     string `json:"from,omitempty"` // the server that leads, or the cluster that a store leaves
	To       string `json:"to"`             // the server of the service, or the cluster that a store enters
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	Unknown  string `json:"unknown,omitempty"` // why the data is not known
}

// String describes the copy.
func (d copiedData) String() string {
	to := usertext.Shown(d.To)
	switch {
	case d.Unknown != "":
		return "copies data to " + to + "; it is not known how much: " + d.Unknown
	case d.From == d.To:
		return fmt.Sprintf("copies about %s on %s", cli.BytesText(d.Bytes), to)
	}
	return fmt.Sprintf("copies about %s from %s to %s", cli.BytesText(d.Bytes), usertext.Shown(d.From), to)
}

// mayCopy reports whether a plan changes services in clusters that exist, or the place of a store.
func mayCopy(plan *client.Plan) bool {
	return slices.ContainsFunc(plan.Changes, func(c client.Change) bool {
		moves := strings.HasPrefix(c.Detail, "cluster: ") || strings.HasPrefix(c.Detail, "durability: ")
		return strings.Contains(c.Path, ".services[") || moves && strings.Contains(c.Path, ".stores[")
	})
}

// copiesOf returns what each service and each move copies when next replaces old, by the path of its change. s is
// nil if there is no status; why is the reason.
func copiesOf(old, next *realm.Realm, s *client.Status, why string) map[string]copiedData {
	found := map[string]copiedData{}
	old, next = old.Split(), next.Split()
	for _, c := range realm.Copies(old, next) {
		d := copiedData{To: c.Server, Unknown: why}
		if s != nil {
			var status *client.ClusterStatus
			if status, d.Unknown = ledStatus(s, c.Cluster); status != nil {
				d.From = status.Leader
				for _, store := range status.Stores {
					d.Messages, d.Bytes = d.Messages+store.Messages, d.Bytes+store.Bytes
				}
			}
		}
		if other, ok := found[c.Path]; ok { // of another part of the cluster
			d.Messages, d.Bytes, d.Unknown = d.Messages+other.Messages, d.Bytes+other.Bytes, cmp.Or(d.Unknown, other.Unknown)
		}
		found[c.Path] = d
	}
	for _, m := range realm.StoreMoves(old, next) {
		found[fmt.Sprintf("clusters[%s].stores[%s]", next.Cluster(m.To).Defined(), m.Store)] = movedData(m, s, why)
	}
	return found
}

// movedData returns what the move of a store copies. s and why are as for copiesOf.
func movedData(m realm.StoreMove, s *client.Status, why string) copiedData {
	d := copiedData{From: m.From, To: m.To, Unknown: why}
	if s == nil {
		return d
	}
	var status *client.ClusterStatus
	if status, d.Unknown = ledStatus(s, m.From); status == nil {
		return d
	}
	if i := slices.IndexFunc(status.Stores, func(s client.StoreStatus) bool { return s.Name == m.Store }); i >= 0 {
		d.Messages, d.Bytes = status.Stores[i].Messages, status.Stores[i].Bytes
	} else {
		d.Unknown = "the leader, " + status.Leader + ", does not list the store"
	}
	return d
}
