package clustercmd

import (
	"cmp"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
)

// StatusView is the output of `status -o json`. Its keys are stable. It omits other facts that the
// client knows.
type StatusView struct {
	Realm    string              `json:"realm"`
	Revision uint64              `json:"revision"`
	Servers  []ServerStatusView  `json:"servers"`
	Clusters []ClusterStatusView `json:"clusters"`
	Links    []client.LinkStatus `json:"links,omitempty"`
	ReadOnly *client.ReadOnly    `json:"read_only,omitempty"` // nil if the realm itself is read-write
	Level    uint32              `json:"level"`               // of the realm group
	// LevelWaits says what the newest level brings, and for which step it waits.
	LevelWaits string `json:"level_waits,omitempty"`
	// HeldLevel is the lowest level that comes only by realm upgrade, or 0.
	HeldLevel uint32 `json:"held_level,omitempty"`
	// Promotion is the number of the newest promotion of a site.
	Promotion uint64 `json:"promotion,omitempty"`
	// SetAside are files with messages of clusters that the definition lacks.
	SetAside []client.SetAsideState `json:"set_aside,omitempty"`
	Warnings []string               `json:"warnings,omitempty"` // about the realm as a whole
	Findings []client.Finding       `json:"findings,omitempty"` // the warnings with their kinds
}

// ServerStatusView is a server in the output of `status -o json`.
type ServerStatusView struct {
	Name   string `json:"name"`
	Client string `json:"client"`
	Peer   string `json:"peer"`
	Ops    string `json:"ops"`
	Up     bool   `json:"up"`
	Region string `json:"region,omitempty"`
	Site   string `json:"site,omitempty"`
	// Problem says why a core server takes no part in keeping the realm definition.
	Problem string `json:"problem,omitempty"`
	// Version is empty if the server did not answer. NewestLevel is the highest level that it knows.
	Version       string `json:"version,omitempty"`
	BuildRevision string `json:"build_revision,omitempty"`
	NewestLevel   uint32 `json:"newest_level,omitempty"`

	Process *ProcessView `json:"process,omitempty"` // nil if the server did not answer
}

// ProcessView has the counters of a server's process since its start.
type ProcessView struct {
	Uptime           float64 `json:"uptime_s"`
	Fsyncs           uint64  `json:"fsyncs"`
	AllocatedObjects uint64  `json:"allocated_objects"`
	AllocatedBytes   uint64  `json:"allocated_bytes"`
	GCCycles         uint64  `json:"gc_cycles"`
	Goroutines       uint64  `json:"goroutines"`
}

// ClusterStatusView is a cluster in the output of `status -o json`.
type ClusterStatusView struct {
	Name       string              `json:"name"`
	PartOf     string              `json:"part_of,omitempty"` // the cluster that has these stores of another storage class
	Durability string              `json:"durability"`
	Leader     string              `json:"leader"`
	Epoch      uint64              `json:"epoch"`
	Term       uint64              `json:"term"`
	Suspended  bool                `json:"suspended"`
	ReadOnly   *client.ReadOnly    `json:"read_only,omitempty"` // nil if the cluster itself is read-write
	Services   []ServiceStatusView `json:"services"`
	Stores     []StoreStatusView   `json:"stores"`
	Warnings   []string            `json:"warnings,omitempty"`
	Findings   []client.Finding    `json:"findings,omitempty"`
	// Unavailable says why the cluster has no leader, and what to do.
	Unavailable []string `json:"unavailable,omitempty"`
	Level       uint32   `json:"level"`
	// LevelWaits says what needs a higher level, and for which servers or step that level waits.
	LevelWaits string `json:"level_waits,omitempty"`
	// Sites is nil if the cluster has no standby site.
	Sites *client.ClusterSites `json:"sites,omitempty"`
}

// ServiceStatusView is a service in the output of `status -o json`.
type ServiceStatusView struct {
	Name       string `json:"name"`
	Server     string `json:"server"`
	State      string `json:"state"`
	Applied    uint64 `json:"applied"`
	LagEntries uint64 `json:"lag_entries"`
	StateHash  string `json:"state_hash"`
	Detail     string `json:"detail,omitempty"`
	// Reader says that it is a read replica, which has no vote.
	Reader bool `json:"reader,omitempty"`
	// InMemory says that it is a read replica that keeps nothing on disk.
	InMemory bool `json:"in_memory,omitempty"`
	// NoLead says that it has weight 0: it votes, and hands the leadership on.
	NoLead bool `json:"no_lead,omitempty"`
	// ArrivedBytes is how much of a snapshot a rejoining service has received.
	ArrivedBytes uint64 `json:"arrived_bytes,omitempty"`
	// WaitsFor are the servers that a fenced or rejoining service needs.
	WaitsFor []string `json:"waits_for,omitempty"`
	// Switched is the entry at which stores became read-only or read-write last.
	Switched uint64 `json:"switched,omitempty"`
	// Standby says that it is a read replica in the standby site.
	Standby bool `json:"standby,omitempty"`
}

// detail returns the detail of a service for the table.
func (s *ServiceStatusView) detail(led bool) string {
	list := []string{}
	switch {
	case s.Standby:
		list = append(list, "standby")
	case s.InMemory:
		list = append(list, "read replica in memory")
	case s.Reader:
		list = append(list, "read replica")
	case s.NoLead:
		list = append(list, "weight 0, does not lead")
	}
	if s.State == "rejoining" && (led || s.LagEntries > 0) {
		list = append(list, health.ToCome(s.LagEntries, s.ArrivedBytes))
	}
	if len(s.WaitsFor) > 0 {
		list = append(list, "waits for servers that do not answer or must be upgraded: "+strings.Join(s.WaitsFor, ", "))
	}
	if s.Detail != "" {
		list = append(list, s.Detail)
	}
	return strings.Join(list, "; ")
}

// StoreStatusView is a store in the output of `status -o json`.
type StoreStatusView struct {
	Name     string              `json:"name"`
	Messages uint64              `json:"messages"`
	Bytes    uint64              `json:"bytes"`
	FirstID  uint64              `json:"first_id"`
	LastID   uint64              `json:"last_id"`
	Durables []DurableStatusView `json:"durables"`
	ReadOnly *client.ReadOnly    `json:"read_only,omitempty"` // nil if messages can be published
}

// DurableStatusView is a durable in the output of `status -o json`.
type DurableStatusView struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Pending uint64 `json:"pending"`
	Unacked uint64 `json:"unacked"`
	Delayed uint64 `json:"delayed,omitempty"`

	Subscribers uint64 `json:"subscribers"`
	Paused      bool   `json:"paused,omitempty"`

	// State is empty if the cluster has no leader. OldestDue is how long the oldest message has been due.
	State     health.State `json:"state,omitempty"`
	OldestDue float64      `json:"oldest_due_s,omitempty"`

	Dropped             client.Dropped `json:"dropped,omitzero"`
	Failed              uint64         `json:"failed,omitempty"`
	FailedWhy           string         `json:"failed_why,omitempty"`
	NonPersistentMissed uint64         `json:"nonpersistent_missed,omitempty"`

	StuckKeys client.StuckKeys `json:"stuck_keys,omitzero"`

	matcher string // only in the table
}

func durableViewOf(c *client.ClusterStatus, d *client.DurableStatus) DurableStatusView {
	b := health.BacklogOf(d, c.Suspended)
	v := DurableStatusView{
		Name: d.Name, Type: d.Type, Pending: d.Pending, Unacked: d.Unacked, Delayed: d.Delayed, Subscribers: d.Subscribers, Paused: d.Paused,
		OldestDue: b.Age.Seconds(), Dropped: d.Dropped, Failed: d.Failed, FailedWhy: d.FailedWhy, NonPersistentMissed: d.NonPersistentMissed,
		StuckKeys: d.StuckKeys, matcher: d.Matcher,
	}
	if c.Leader != "" { // only a leader knows the subscribers
		v.State = b.State()
	}
	return v
}

// viewOf returns the stable part of a status. Lists can be empty, but not null in JSON.
func viewOf(s *client.Status) StatusView {
	v := StatusView{Realm: s.Realm, Revision: s.Revision, Servers: []ServerStatusView{}, Clusters: []ClusterStatusView{}, ReadOnly: s.ReadOnly}
	v.Level, v.LevelWaits, v.HeldLevel = s.Level, s.LevelWaits, s.HeldLevel
	v.Links, v.SetAside, v.Warnings, v.Promotion = s.Links, s.SetAside, s.Warnings, s.Promotion
	v.Findings = s.Findings
	for _, x := range s.Servers {
		server := ServerStatusView{Name: x.Name, Client: x.Client, Peer: x.Peer, Ops: x.Ops, Up: x.Up, Region: x.Region, Site: x.Site, Problem: x.Problem}
		server.Version, server.BuildRevision, server.NewestLevel = x.Version, x.BuildRevision, x.NewestLevel
		if y := x.Process; y != nil {
			server.Process = &ProcessView{
				y.Uptime.Seconds(), y.Fsyncs, y.AllocatedObjects, y.AllocatedBytes, y.GCCycles, y.Goroutines,
			}
		}
		v.Servers = append(v.Servers, server)
	}
	judged := health.Judge(s).Clusters
	for i, x := range s.Clusters {
		c := ClusterStatusView{
			Name: x.Name, PartOf: x.PartOf, Durability: x.Durability, Leader: x.Leader, Epoch: x.Epoch, Term: x.Term, Suspended: x.Suspended, ReadOnly: x.ReadOnly,
			Services: []ServiceStatusView{}, Stores: []StoreStatusView{}, Warnings: x.Warnings, Level: x.Level, LevelWaits: x.LevelWaits, Sites: x.Sites,
			Findings: x.Findings,
		}
		if h := judged[i]; h.Leader == "" {
			for _, problem := range h.Problems {
				c.Unavailable = append(c.Unavailable, problem.String())
			}
		} else if x.Sites != nil && x.Sites.Waiting {
			c.Unavailable = []string{h.Problems[0].String()} // the way out
		}
		for _, y := range x.Services {
			returning := cmp.Or(y.Returning, &client.Returning{})
			c.Services = append(c.Services, ServiceStatusView{y.Name, y.Server, y.State, y.Applied, y.LagEntries, y.StateHash, y.Detail, y.Reader, y.InMemory, y.NoLead, returning.ArrivedBytes, returning.WaitsFor, y.Switched, y.Standby})
		}
		for _, y := range x.Stores {
			store := StoreStatusView{y.Name, y.Messages, y.Bytes, y.FirstID, y.LastID, []DurableStatusView{}, y.ReadOnly}
			for _, z := range y.Durables {
				store.Durables = append(store.Durables, durableViewOf(&x, &z))
			}
			c.Stores = append(c.Stores, store)
		}
		v.Clusters = append(v.Clusters, c)
	}
	return v
}
