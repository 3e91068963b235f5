package inproc

import (
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/audit"
)

// RecordChange is [Host.Record] for a change that programs may make at any rate. The server adds the user to r.
func (h *Host) RecordChange(who access.Principal, r audit.Record) { h.guard.RecordChange(who, r) }

// AddEvent adds an event about a store.
func (h *Host) AddEvent(kind eventlog.Kind, store, text string) {
	cluster := ""
	if v := h.realm.View(); v != nil {
		if c, _ := v.StoreNamed(store); c != nil {
			cluster = c.Name
		}
	}
	h.process.Events.Add(kind, cluster, "%s", text)
}
