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

// copiedData is what a new, moved or changed service copies from the leader of its cluster. More
// messages may come before it does.
type copiedData struct {
	From     string `json:"from,omitempty"` // the server that leads
	To       string `json:"to"`             // the server of the service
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

// changesServices reports whether a plan has changes of services in clusters that exist.
func changesServices(plan *client.Plan) bool {
	return slices.ContainsFunc(plan.Changes, func(c client.Change) bool { return strings.Contains(c.Path, ".services[") })
}

// copiesOf returns what each service copies when next replaces old, by the path of its change. s is
// nil if there is no status; why is the reason.
func copiesOf(old, next *realm.Realm, s *client.Status, why string) map[string]copiedData {
	found := map[string]copiedData{}
	for _, c := range realm.Copies(old.Split(), next.Split()) {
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
	return found
}
