package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/findings"
)

// lostTimeout is that time for a core server to which another one has lost its connection. It may only be cut off.
const lostTimeout = 400 * time.Millisecond

// Status describes the realm, either as one server sees it or merged from the
// answers of all.
type Status struct {
	Realm    string          `json:"realm"`
	RealmID  string          `json:"realm_id"`
	Revision uint64          `json:"revision"`
	Server   string          `json:"server,omitempty"` // the server that answered; empty if merged
	Version  string          `json:"version,omitempty"`
	Servers  []ServerStatus  `json:"servers"`
	Clusters []ClusterStatus `json:"clusters"`
	ReadOnly *ReadOnly       `json:"read_only,omitempty"` // nil if the realm itself is read-write
	Links    []LinkStatus    `json:"links,omitempty"`

	// BuildRevision is the commit from which the answering server was built, if the server knows it.
	BuildRevision string `json:"build_revision,omitempty"`
	// Level says which corrections of replicated behaviour are in force in the realm group. See
	// perdure realm upgrade.
	Level uint32 `json:"level"`
	// NewestLevel is the highest level that the answering server knows. If merged, it is the
	// highest level that all answering servers know.
	NewestLevel uint32 `json:"newest_level"`
	// LevelWaits says what the newest level brings, and for which step it waits. It is empty if the realm has that level.
	LevelWaits string `json:"level_waits,omitempty"`
	// HeldLevel is the lowest level that comes only by perdure realm upgrade, or 0.
	HeldLevel uint32 `json:"held_level,omitempty"`
	// Promotion is the number of the newest promotion of a site, or 0.
	Promotion uint64 `json:"promotion,omitempty"`
	// SetAside are states of clusters that the definition lacks.
	SetAside []SetAsideState `json:"set_aside,omitempty"`
	// Warnings are about the realm as a whole.
	Warnings []string `json:"warnings,omitempty"`
	// Problems are those of Warnings that an operator should remedy now.
	Problems []string `json:"problems,omitempty"`
	// Findings has Warnings and Problems with their kinds.
	Findings []Finding `json:"findings,omitempty"`

	Process *ProcessStatus `json:"process,omitempty"` // of the server that answered
}

// ServerStatus describes a server.
type ServerStatus struct {
	ID     uint64 `json:"id"`
	Name   string `json:"name"`
	Client string `json:"client"`
	Peer   string `json:"peer"`
	Ops    string `json:"ops"`
	Up     bool   `json:"up"`
	Core   bool   `json:"core"`
	Region string `json:"region,omitempty"`
	Site   string `json:"site,omitempty"`
	// Problem says why a core server takes no part in the realm group, which keeps the
	// realm definition. Only the server itself knows it.
	Problem string `json:"problem,omitempty"`

	// SiteCore says that the server keeps the realm while its site is the active one.
	SiteCore bool `json:"site_core,omitempty"`
	// NoRealmLeader says that a core server of a realm with sites knows no leader of the realm. Only the server itself knows it.
	NoRealmLeader bool `json:"no_realm_leader,omitempty"`
	// AwaitsPromotion is the site whose unfinished promotion has stopped the server. Only the server itself knows it.
	AwaitsPromotion string `json:"awaits_promotion,omitempty"`

	// Version, BuildRevision and NewestLevel are as in Status. They are empty if the server itself
	// did not answer.
	Version       string `json:"version,omitempty"`
	BuildRevision string `json:"build_revision,omitempty"`
	NewestLevel   uint32 `json:"newest_level,omitempty"`

	Process *ProcessStatus `json:"process,omitempty"` // nil if the server itself did not answer
}

// ProcessStatus has the counters of a server's process since it started.
type ProcessStatus struct {
	Incarnation      uint64        `json:"incarnation"` // differs after a restart, when all counters start at 0
	Uptime           time.Duration `json:"uptime"`
	Fsyncs           uint64        `json:"fsyncs"`            // of the log engines
	AllocatedObjects uint64        `json:"allocated_objects"` // on the heap
	AllocatedBytes   uint64        `json:"allocated_bytes"`
	GCCycles         uint64        `json:"gc_cycles"`
	Goroutines       uint64        `json:"goroutines"` // at present

	// These are present values, and 0 if the server does not know them. MemoryLimitBytes is the limit of the
	// process's control group, or the memory of the machine. The disk is that of the data directory.
	MemoryBytes      uint64 `json:"memory_bytes,omitempty"`
	MemoryLimitBytes uint64 `json:"memory_limit_bytes,omitempty"`
	DiskBytes        uint64 `json:"disk_bytes,omitempty"`
	DiskFreeBytes    uint64 `json:"disk_free_bytes,omitempty"`
}

// ClusterStatus describes a cluster.
type ClusterStatus struct {
	ID   uint64 `json:"id"`
	Name string `json:"name"`
	// PartOf is the cluster whose stores of another storage class these are. The status has an entry
	// for each storage class of a cluster; the first one has the name of the cluster.
	PartOf     string          `json:"part_of,omitempty"`
	Durability string          `json:"durability"`
	Leader     string          `json:"leader"`
	Epoch      uint64          `json:"epoch"`
	Term       uint64          `json:"term"`
	Services   []ServiceStatus `json:"services"`
	Stores     []StoreStatus   `json:"stores"`
	Warnings   []string        `json:"warnings,omitempty"`
	// Problems are those of Warnings that somebody should remedy now.
	Problems []string `json:"problems,omitempty"`
	// Findings has Warnings and Problems with their kinds.
	Findings  []Finding `json:"findings,omitempty"`
	Suspended bool      `json:"suspended"`
	// ReadOnly is nil if the cluster itself is read-write. The realm or a store may be
	// read-only all the same.
	ReadOnly *ReadOnly `json:"read_only,omitempty"`
	// Resizing says that services join or leave the cluster, as the newest definition says.
	Resizing bool `json:"resizing,omitempty"`
	// OldStates are files of earlier epochs, from which the cluster was formed again.
	OldStates []OldState `json:"old_states,omitempty"`
	// Level says which corrections of replicated behaviour are in force. See perdure realm upgrade.
	Level uint32 `json:"level"`
	// LevelWaits says what needs a higher level, and for which servers or step that level waits.
	LevelWaits string `json:"level_waits,omitempty"`
	// Sites is nil if the cluster has no standby site.
	Sites *ClusterSites `json:"sites,omitempty"`
	// Forming says that a cluster with sites has a new group, which has not begun yet. Until then it cannot switch.
	Forming bool `json:"forming,omitempty"`
	// Loaded says that the cluster has loaded a saved state at some time, as in a restore. Only a leader of this version tells it.
	Loaded bool `json:"-"`
}

// OldState is a state file that a server keeps from an earlier epoch of a cluster. Only
// perdure cluster discard deletes it.
type OldState struct {
	Server   string `json:"server"`
	File     string `json:"file"` // in the state directory of the server
	Bytes    uint64 `json:"bytes"`
	Messages uint64 `json:"messages"`
	// SetAside says that the file may have messages that the cluster has lost. Otherwise an
	// epoch of the cluster began with it.
	SetAside bool `json:"set_aside,omitempty"`
	// Lossless says that a promotion has set the file aside, and has lost no confirmed message of it.
	Lossless bool `json:"lossless,omitempty"`
	// InLog says that the server could not write the file, and keeps the data in its log. File is then only a name for DiscardState.
	InLog bool `json:"in_log,omitempty"`
}

// SetAsideState is a state file with stores that the definition lacks.
type SetAsideState struct {
	OldState
	Cluster string   `json:"cluster"`
	Stores  []string `json:"stores,omitempty"`
}

// ServiceStatus describes one replica.
type ServiceStatus struct {
	Name       string `json:"name"`
	Server     string `json:"server"`
	State      string `json:"state"` // leader, follower, candidate, fenced, rejoining, stopped, waiting, outdated or unknown
	Applied    uint64 `json:"applied"`
	LagEntries uint64 `json:"lag_entries"` // that the service has not applied, of those that the leader has committed
	StateHash  string `json:"state_hash"`  // of applied, in hex
	Detail     string `json:"detail,omitempty"`
	LastIndex  uint64 `json:"last_index"`
	Commit     uint64 `json:"commit"`
	// Matched is the last entry that the cluster's leader knows the service to have.
	Matched uint64 `json:"matched,omitempty"`
	// Reader says that the service is a read replica, which has no vote.
	Reader bool `json:"reader,omitempty"`
	// Standby says that it is a read replica which gets a vote when its site becomes the active one.
	Standby bool `json:"standby,omitempty"`
	// InMemory says that it is a read replica that keeps nothing on disk.
	InMemory bool `json:"in_memory,omitempty"`
	// NoLead says that it has weight 0: it votes, and hands the leadership on.
	NoLead bool `json:"no_lead,omitempty"`
	// HasCopy says that a service of a cluster with sites runs no replica, and that its server has a copy of the data.
	HasCopy bool `json:"has_copy,omitempty"`
	// Switched is the entry at which stores of the cluster became read-only or read-write
	// last. It is 0 if that never happened, and the same for all services that have applied it.
	Switched uint64 `json:"switched,omitempty"`
	// Returning says more about a service that is fenced or rejoining, if there is more to say.
	Returning *Returning `json:"returning,omitempty"`
}

// Returning says how a service comes back to its cluster with a new replica.
type Returning struct {
	// WaitsFor are the servers that the service needs, and that do not answer or must be
	// upgraded first.
	WaitsFor []string `json:"waits_for,omitempty"`
	// ArrivedBytes is how much of a snapshot the new replica has received so far.
	ArrivedBytes uint64 `json:"arrived_bytes,omitempty"`
}

// Voters returns the services that have a vote, which are all but the read replicas.
func (c *ClusterStatus) Voters() []ServiceStatus {
	return slices.DeleteFunc(slices.Clone(c.Services), func(s ServiceStatus) bool { return s.Reader })
}

// Request returns the name with which requests, such as a save, name only this part of a
// cluster. The name of the first of several parts stands for the whole cluster.
func (s *Status) Request(part *ClusterStatus) string {
	if part.PartOf == "" && slices.ContainsFunc(s.Clusters, func(c ClusterStatus) bool { return c.PartOf == part.Name }) {
		return part.Name + "/" + part.Durability
	}
	return part.Name
}

// Running reports whether the replica runs: as leader, follower or candidate.
func (s *ServiceStatus) Running() bool {
	return s.State == "leader" || s.State == "follower" || s.State == "candidate"
}

// StoreStatus describes a store.
type StoreStatus struct {
	Name     string          `json:"name"`
	Messages uint64          `json:"messages"`
	Bytes    uint64          `json:"bytes"`
	FirstID  uint64          `json:"first_id"`
	LastID   uint64          `json:"last_id"`
	Durables []DurableStatus `json:"durables"`
	ReadOnly *ReadOnly       `json:"read_only,omitempty"` // nil if messages can be published
	// DeadLetters is how many letters a dead-letter store holds. NewestLetterAge is the time since the last
	// of them arrived.
	DeadLetters     uint64        `json:"dead_letters,omitempty"`
	NewestLetterAge time.Duration `json:"newest_letter_age,omitempty"`
}

// DurableStatus describes a durable.
type DurableStatus struct {
	Name        string `json:"name"`
	Type        string `json:"type"`
	Pending     uint64 `json:"pending"`
	Unacked     uint64 `json:"unacked"`
	Delayed     uint64 `json:"delayed,omitempty"` // of Pending: they wait for their time
	Subscribers uint64 `json:"subscribers"`
	Matcher     string `json:"matcher,omitempty"`
	// Dynamic says that a subscriber created the durable and the realm definition does
	// not list it.
	Dynamic bool    `json:"dynamic,omitempty"`
	Dropped Dropped `json:"dropped,omitzero"`
	// Failed is how many pending messages are not delivered again, and are not in the dead-letter
	// store yet. FailedWhy says what prevents that. The leader tries again.
	Failed    uint64 `json:"failed,omitempty"`
	FailedWhy string `json:"failed_why,omitempty"`
	// MaxDeliveries is that rule, as it is in force.
	MaxDeliveries int `json:"-"`
	// Paused says that nothing is delivered until ResumeDurable is called.
	Paused bool `json:"paused,omitempty"`
	// NonPersistentMissed is how many non-persistent messages its subscribers had no room for, since
	// the leader leads.
	NonPersistentMissed uint64    `json:"nonpersistent_missed,omitempty"`
	StuckKeys           StuckKeys `json:"stuck_keys,omitzero"`
	// OldestDueAge is as in [Flow].
	OldestDueAge time.Duration `json:"oldest_due_age,omitempty"`
}

// Dropped counts the messages that left a durable without an acknowledgement, by reason.
type Dropped struct {
	Expired    uint64 `json:"expired,omitempty"`    // not acknowledged in time
	Discarded  uint64 `json:"discarded,omitempty"`  // beyond a limit
	Purged     uint64 `json:"purged,omitempty"`     // deleted by an operator
	Failed     uint64 `json:"failed,omitempty"`     // rejected, or too many failed deliveries
	Superseded uint64 `json:"superseded,omitempty"` // replaced by a newer message with the same key
}

func droppedOf(by map[string]uint64) Dropped {
	return Dropped{by["expired"], by["discarded"], by["purged"], by["failed"], by["superseded"]}
}

// Status asks every server of the realm and merges the answers. It describes each
// service as its own server does, and stores as the leader does. A server that does
// not answer within two seconds counts as down, and the state of its services as
// unknown. A core server to which another core server has lost its connection
// gets only 400 ms, and no relay.
func (a *Admin) Status(ctx context.Context) (*Status, error) {
	all, err := a.StatusEach(ctx)
	if err != nil {
		return nil, err
	}
	return merge(all), nil
}

// BriefStatus is Status for programs that ask often, in realms with many stores. Only leaders describe stores,
// so a cluster without a leader has none. That also holds for the pairs of links. With omitIdle, leaders leave out the stores,
// durables and pairs that have no messages.
func (a *Admin) BriefStatus(ctx context.Context, omitIdle bool) (*Status, error) {
	all, err := a.statusEach(ctx, &perdurepb.StatusRequest{LedOnly: true, OmitIdle: omitIdle})
	if err != nil {
		return nil, err
	}
	return merge(all), nil
}

// StatusEach asks every server of the realm and returns the answers by server name.
// It waits for them as [Admin.Status] does.
func (a *Admin) StatusEach(ctx context.Context) (map[string]*Status, error) {
	return a.statusEach(ctx, &perdurepb.StatusRequest{})
}

// Processes asks every server of the realm for the counters of its process. A
// server that does not answer within two seconds has a nil entry. Processes costs
// the servers far less than Status.
func (a *Admin) Processes(ctx context.Context) (map[string]*ProcessStatus, error) {
	all, err := a.statusEach(ctx, &perdurepb.StatusRequest{ProcessOnly: true})
	if err != nil {
		return nil, err
	}
	processes := map[string]*ProcessStatus{}
	for _, s := range merge(all).Servers {
		processes[s.Name] = s.Process
	}
	return processes, nil
}

func (a *Admin) statusEach(ctx context.Context, request *perdurepb.StatusRequest) (map[string]*Status, error) {
	first, err := route.Ask(ctx, a.c.router, "status", route.Reads, route.RPC(perdurepb.AdminClient.Status, request).Within(route.StatusTimeout))
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	answers := map[string]*Status{first.Server: statusOf(first)}
	var asking sync.WaitGroup
	core := map[string]bool{} // core servers are all connected to each other
	for _, server := range first.Servers {
		core[server.Name] = server.Core
	}
	for _, server := range first.Servers {
		lost := !server.Up && server.Core && core[first.Server]
		if server.Client == "" || server.Name == first.Server {
			continue
		}
		asking.Go(func() {
			askFor := a.statusAt
			if lost {
				askFor = a.statusOfLost
			}
			s, err := askFor(ctx, server.Client, request)
			if err != nil || lost && s.RealmID != first.RealmId { // another realm may have that address now
				return // it counts as down
			}
			mu.Lock()
			answers[s.Server] = s
			mu.Unlock()
		})
	}
	asking.Wait()
	return answers, nil
}

// statusOfLost is statusAt for a server that is probably down. A refused connection costs no time.
func (a *Admin) statusOfLost(ctx context.Context, address string, request *perdurepb.StatusRequest) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	to, err := a.c.router.Conn(address)
	if err != nil {
		return nil, err
	}
	if !a.c.router.MayDial(to.Address) || !to.Soon(ctx) {
		return nil, ErrUnavailable
	}
	return a.statusAt(ctx, address, request)
}

// StatusAt asks the server at an address, once.
func (a *Admin) StatusAt(ctx context.Context, address string) (*Status, error) {
	return a.statusAt(ctx, address, &perdurepb.StatusRequest{})
}

func (a *Admin) statusAt(ctx context.Context, address string, request *perdurepb.StatusRequest) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, route.StatusTimeout)
	defer cancel()
	r, _, err := route.AskAt(ctx, a.c.router, address, route.RPC(perdurepb.AdminClient.Status, request))
	if err != nil {
		return nil, clienterr.During(err, "status of %s", address)
	}
	return statusOf(r), nil
}

// merge merges the answers of several servers.
func merge(answers map[string]*Status) *Status {
	merged := &Status{Links: mergeLinks(answers)}
	servers := map[string]ServerStatus{}
	clusters := map[string][]*ClusterStatus{} // by name
	said := map[*ClusterStatus]*Status{}
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		s := answers[name]
		if merged.Realm == "" || s.NewestLevel < merged.NewestLevel {
			merged.NewestLevel = s.NewestLevel
		}
		if s.Level > merged.Level || s.Level == merged.Level && merged.LevelWaits == "" { // a lower level is outdated
			merged.LevelWaits, merged.HeldLevel = s.LevelWaits, s.HeldLevel
		}
		merged.Level, merged.Promotion = max(merged.Level, s.Level), max(merged.Promotion, s.Promotion)
		merged.SetAside = append(merged.SetAside, s.SetAside...)
		merged.Warnings, merged.Problems = appendNew(merged.Warnings, s.Warnings), appendNew(merged.Problems, s.Problems)
		merged.Findings = mergeFindings(merged.Findings, s.Findings)
		if merged.Realm == "" || s.Revision > merged.Revision {
			merged.Realm, merged.RealmID, merged.Revision, merged.ReadOnly = s.Realm, s.RealmID, s.Revision, s.ReadOnly
		}
		for _, server := range s.Servers {
			if _, known := servers[server.Name]; !known || server.Name == s.Server {
				server.Up = answers[server.Name] != nil
				servers[server.Name] = server
			}
		}
		for i := range s.Clusters {
			c := &s.Clusters[i]
			clusters[c.Name] = append(clusters[c.Name], c)
			said[c] = s
		}
	}
	missed := missedPromotion(answers, merged.Promotion)
	merged.Problems, merged.Warnings = slices.Concat(missed, merged.Problems), slices.Concat(missed, merged.Warnings)
	for i, text := range missed {
		merged.Findings = slices.Insert(merged.Findings, i, Finding{Kind: findings.Sites, Text: text, Problem: true})
	}
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		server := servers[name]
		if own := answers[name]; own != nil {
			server.Process = own.Process
		}
		merged.Servers = append(merged.Servers, server)
	}
	slices.SortStableFunc(merged.Servers, func(a, b ServerStatus) int { return cmp.Compare(a.ID, b.ID) })
	for _, name := range slices.Sorted(maps.Keys(clusters)) {
		merged.Clusters = append(merged.Clusters, mergeCurrent(clusters[name], said))
	}
	slices.SortStableFunc(merged.Clusters, func(a, b ClusterStatus) int { return cmp.Compare(a.ID, b.ID) })
	return merged
}

// mergeCurrent is mergeCluster without the servers that have missed a promotion: their logs have another history.
func mergeCurrent(views []*ClusterStatus, said map[*ClusterStatus]*Status) ClusterStatus {
	newest := slices.MaxFunc(views, func(a, b *ClusterStatus) int { return cmp.Compare(said[a].Promotion, said[b].Promotion) })
	outdated := func(v *ClusterStatus) bool { return newest.Sites != nil && said[v].Promotion < said[newest].Promotion }
	c := mergeCluster(slices.DeleteFunc(slices.Clone(views), outdated), said)
	for i := range c.Services {
		svc := &c.Services[i]
		if slices.ContainsFunc(views, func(v *ClusterStatus) bool { return outdated(v) && said[v].Server == svc.Server }) {
			svc.State, svc.Detail, svc.LagEntries = "outdated", "its server has missed the newest promotion", 0
		}
	}
	return c
}

// mergeCluster merges the descriptions of one cluster by several servers. The
// leader is the one named by the server that knows the highest term and a leader in
// it.
func mergeCluster(views []*ClusterStatus, said map[*ClusterStatus]*Status) ClusterStatus {
	best := slices.MaxFunc(views, func(a, b *ClusterStatus) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(min(1, len(a.Leader)), min(1, len(b.Leader))))
	})
	c := *best
	c.Services = slices.Clone(best.Services)
	c.Warnings, c.Problems, c.Findings, c.OldStates = nil, nil, nil, nil
	for i := range c.Services {
		service := &c.Services[i]
		answered := false
		for _, v := range views {
			if said[v].Server != service.Server {
				continue
			}
			for _, own := range v.Services {
				if own.Name == service.Name {
					*service, answered = own, true
				}
			}
		}
		if !answered {
			service.StateHash = ""
			if service.State != "fenced" {
				service.State = "unknown"
			}
		}
	}
	applied := func(v *ClusterStatus) (n uint64) {
		for _, s := range v.Services {
			if s.Server == said[v].Server {
				n = max(n, s.Applied)
			}
		}
		return n
	}
	told := slices.MaxFunc(views, func(a, b *ClusterStatus) int {
		if lead := btoi(said[a].Server == c.Leader) - btoi(said[b].Server == c.Leader); lead != 0 {
			return lead
		}
		return cmp.Or(cmp.Compare(min(1, len(a.Stores)), min(1, len(b.Stores))), cmp.Compare(applied(a), applied(b)))
	})
	c.Stores, c.Suspended, c.LevelWaits, c.Loaded = told.Stores, told.Suspended, told.LevelWaits, told.Loaded
	for _, v := range views {
		c.OldStates = append(c.OldStates, v.OldStates...)
		c.Warnings, c.Problems = appendNew(c.Warnings, v.Warnings), appendNew(c.Problems, v.Problems)
		c.Findings = mergeFindings(c.Findings, v.Findings)
		c.Level = max(c.Level, v.Level)
		if v.Sites != nil && v.Sites.Leader != "" && v.Term == c.Term {
			c.Sites = v.Sites
		}
	}
	measureLag(&c, views, said)
	return c
}

// appendNew appends the texts that list lacks.
func appendNew(list, texts []string) []string {
	for _, text := range texts {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}

// measureLag measures how far the services are behind the leader. It does not rely on the
// lag that a service reports: an isolated service knows of no new entries, and reports 0.
func measureLag(c *ClusterStatus, views []*ClusterStatus, said map[*ClusterStatus]*Status) {
	var commit uint64 // of the leader or, if it does not answer, of the service that knows most
	matched := map[string]uint64{}
	for _, v := range views {
		for _, s := range v.Services {
			if s.Server != said[v].Server {
				continue
			}
			if s.State == "leader" && v.Term == c.Term {
				commit = s.Commit
				for _, other := range v.Services {
					matched[other.Name] = other.Matched
				}
				break
			}
			if len(matched) == 0 {
				commit = max(commit, s.Commit)
			}
		}
	}
	for i := range c.Services {
		s := &c.Services[i]
		s.Matched = matched[s.Name]
		has := s.Applied
		switch s.State {
		case "unknown":
			has = s.Matched
		case "rejoining":
			has = max(s.Applied, s.LastIndex) // count only entries that it has not received
		}
		if s.Running() || s.State == "rejoining" || s.State == "unknown" && s.Matched > 0 {
			s.LagEntries = commit - min(has, commit)
		}
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func statusOf(r *perdurepb.StatusResponse) *Status {
	s := &Status{
		Realm: r.Realm, RealmID: r.RealmId, Revision: r.Revision, Server: r.Server, Version: r.Version,
		Servers: []ServerStatus{}, Clusters: []ClusterStatus{}, ReadOnly: readOnlyOf(r.ReadOnly),
		BuildRevision: r.BuildRevision, Level: r.Level, NewestLevel: r.NewestLevel, LevelWaits: r.LevelWaits, HeldLevel: r.HeldLevel,
		Warnings: r.Warnings, Problems: r.Problems, Findings: findingsOf(r.Findings), Promotion: r.Promotion,
	}
	for _, p := range r.Links {
		s.Links = append(s.Links, linkOf(p, r.Server))
	}
	for _, f := range r.SetAside {
		s.SetAside = append(s.SetAside, SetAsideState{OldState: oldStateOf(f, r.Server), Cluster: f.Cluster, Stores: f.Stores})
	}
	for _, p := range r.Servers {
		server := ServerStatus{
			ID: p.Id, Name: p.Name, Client: p.Client, Peer: p.Peer, Ops: p.Ops, Up: p.Up, Core: p.Core, Region: p.Region, Site: p.Site, Problem: p.Problem,
			SiteCore: p.SiteCore, NoRealmLeader: p.NoRealmLeader, AwaitsPromotion: p.AwaitsPromotion,
		}
		if p.Name == r.Server {
			server.Version, server.BuildRevision, server.NewestLevel = r.Version, r.BuildRevision, r.NewestLevel
		}
		s.Servers = append(s.Servers, server)
	}
	for _, p := range r.Clusters {
		s.Clusters = append(s.Clusters, clusterOf(p, r.Server))
	}
	if p := r.Process; p != nil {
		s.Process = &ProcessStatus{
			Incarnation: p.Incarnation, Uptime: time.Duration(p.UptimeMs) * time.Millisecond, Fsyncs: p.Fsyncs,
			AllocatedObjects: p.AllocatedObjects, AllocatedBytes: p.AllocatedBytes, GCCycles: p.GcCycles, Goroutines: p.Goroutines,
			MemoryBytes: p.MemoryBytes, MemoryLimitBytes: p.MemoryLimitBytes, DiskBytes: p.DiskBytes, DiskFreeBytes: p.DiskFreeBytes,
		}
	}
	return s
}

func oldStateOf(f *perdurepb.OldState, server string) OldState {
	return OldState{Server: server, File: f.File, Bytes: f.Bytes, Messages: f.Messages, SetAside: f.SetAside, Lossless: f.Lossless, InLog: f.InLog}
}

func clusterOf(p *perdurepb.ClusterStatus, server string) ClusterStatus {
	c := ClusterStatus{
		ID: p.Id, Name: p.Name, PartOf: p.PartOf, Durability: durabilityOf(p.Durability).String(), Leader: p.Leader,
		Epoch: p.Epoch, Term: p.Term, Services: []ServiceStatus{}, Stores: []StoreStatus{}, Warnings: p.Warnings,
		Suspended: p.Suspended, Loaded: p.Loaded, Resizing: p.Resizing, Problems: p.Problems, ReadOnly: readOnlyOf(p.ReadOnly),
		Level: p.Level, LevelWaits: p.LevelWaits, Sites: clusterSitesOf(p.Sites), Forming: p.Forming, Findings: findingsOf(p.Findings),
	}
	for _, f := range p.OldStates {
		c.OldStates = append(c.OldStates, oldStateOf(f, server))
	}
	for _, v := range p.Services {
		var returning *Returning
		if len(v.WaitsFor) > 0 || v.ArrivedBytes > 0 {
			returning = &Returning{WaitsFor: v.WaitsFor, ArrivedBytes: v.ArrivedBytes}
		}
		c.Services = append(c.Services, ServiceStatus{
			Name: v.Name, Server: v.Server, State: strings.ToLower(v.State), Applied: v.Applied, LagEntries: v.LagEntries,
			StateHash: v.StateHash, Detail: v.Detail, LastIndex: v.LastIndex, Commit: v.Commit, Matched: v.Matched,
			Reader: v.Reader, Standby: v.Standby, InMemory: v.InMemory, NoLead: v.NoLead, Returning: returning, Switched: v.Switched, HasCopy: v.HasCopy,
		})
	}
	for _, v := range p.Stores {
		store := StoreStatus{
			Name: v.Name, Messages: v.Messages, Bytes: v.Bytes, FirstID: v.FirstId, LastID: v.LastId, Durables: []DurableStatus{}, ReadOnly: readOnlyOf(v.ReadOnly),
			DeadLetters: v.DeadLetters, NewestLetterAge: time.Duration(v.NewestLetterAge),
		}
		for _, d := range v.Durables {
			store.Durables = append(store.Durables, DurableStatus{
				Name: d.Name, Type: d.Type, Pending: d.Pending, Unacked: d.Unacked, Subscribers: d.Subscribers, Matcher: d.Matcher, Dynamic: d.Dynamic, Paused: d.Paused,
				Dropped: droppedOf(d.Dropped), Delayed: d.Delayed, OldestDueAge: time.Duration(d.OldestDueAge),
				MaxDeliveries: int(d.MaxDeliveries), Failed: d.Failed, FailedWhy: d.FailedWhy,
				NonPersistentMissed: d.NonpersistentMissed, StuckKeys: stuckKeysOf(d.StuckKeys),
			})
		}
		c.Stores = append(c.Stores, store)
	}
	return c
}
