package upkeep

import (
	"context"
	"log/slog"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// reportUnused tells the operator that durable_ttl has deleted a durable. The log has each deletion, even if events come too fast.
func (up *Upkeep) reportUnused(h *hosted.Member, d store.Unused) {
	name := ""
	if c := up.Realm.View().ClusterByID(h.Cluster); c != nil {
		name = c.Name
	}
	level := slog.LevelInfo
	if d.Messages > 0 {
		level = slog.LevelWarn
	}
	up.Process.Logger.Log(context.Background(), level, "durable_ttl has deleted an unused durable",
		"cluster", name, "store", d.Store, "durable", d.Name, "messages", d.Messages)
	up.Process.Events.Add(eventlog.DurableExpired, name, "durable %s of store %s is deleted with %s, because nobody has used it for its durable_ttl of %v",
		d.Name, d.Store, usertext.Count(d.Messages, "message"), time.Duration(d.TTL))
}
