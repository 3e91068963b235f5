package client

import (
	"context"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// statsTimeout is how long Stats waits for a single server.
const statsTimeout = time.Second

// StatsRequest selects what [Admin.Stats] returns.
type StatsRequest struct {
	// Store limits the answer to one store. Empty means all.
	Store string
	// Durables is the largest number of durables that are listed for each store, up to 1,000. The
	// leader chooses those with the most pending messages and recent deliveries.
	Durables int
	// Sum asks for one store without a name in each cluster: the sum of its stores, without their durables.
	// It has no effect beside Store.
	Sum bool
	// Earlier is a previous answer. With it, Stats computes the rates since then.
	Earlier *Stats
}

// Stats has the counters of all clusters, as their leaders report them.
type Stats struct {
	Clusters []ClusterStats `json:"clusters"`
}

// ClusterStats has the counters of a cluster. If no leader answered, only Name is set.
type ClusterStats struct {
	Name   string `json:"name"`
	Leader string `json:"leader"` // the name of its server
	Term   uint64 `json:"term"`
	// Origin identifies the counting. Counters of two answers are comparable only if it is equal.
	Origin string `json:"origin"`
	// Stamp is when the leader read the counters, since its process began.
	Stamp     time.Duration `json:"stamp"`
	Suspended bool          `json:"suspended"`
	Services  []ServiceLag  `json:"services"`
	Stores    []StoreStats  `json:"stores"`
}

// ServiceLag says how much of the leader's log a service lacks.
type ServiceLag struct {
	Name    string `json:"name"`
	Server  string `json:"server"`
	Entries uint64 `json:"entries"`
	Bytes   uint64 `json:"bytes"`
}

// StoreStats has the counters of a store. Its Flow is that of all its durables, listed or not.
type StoreStats struct {
	Name           string `json:"name"`
	Messages       uint64 `json:"messages"` // at present
	Bytes          uint64 `json:"bytes"`
	Published      uint64 `json:"published"` // a counter of messages
	PublishedBytes uint64 `json:"published_bytes"`
	// Unwanted counts the published messages that the store has dropped. It includes UnwantedFromLinks.
	Unwanted          uint64 `json:"unwanted"`
	UnwantedFromLinks uint64 `json:"unwanted_from_links"`
	Flow
	DurableCount uint64         `json:"durable_count"`
	Durables     []DurableStats `json:"durables"`
}

// DurableStats has the counters of a durable.
type DurableStats struct {
	Name string `json:"name"`
	Type string `json:"type"`
	Flow
}

// Flow describes the messages of one durable or of several.
type Flow struct {
	Pending     uint64        `json:"pending"`
	Unacked     uint64        `json:"unacked"`
	Subscribers uint64        `json:"subscribers"`
	OldestAge   time.Duration `json:"oldest_age"` // of the oldest pending message
	// Delayed is how many of the pending messages wait for their delivery time, a back-off or the delay
	// of a nack. OldestDueAge is the longest time for which one of the others has been due.
	Delayed      uint64        `json:"delayed"`
	OldestDueAge time.Duration `json:"oldest_due_age"`

	// These only grow while [ClusterStats.Origin] stays the same.
	Delivered    uint64 `json:"delivered"`
	Acknowledged uint64 `json:"acknowledged"`
	Redelivered  uint64 `json:"redelivered"`
	DeadLetters  uint64 `json:"dead_letters"`
	Expired      uint64 `json:"expired"`

	// Rates is nil if [StatsRequest.Earlier] has no comparable counters, as after a failover.
	Rates *Rates `json:"rates,omitempty"`
}

// Rates are messages or bytes per second. Only stores have the first two.
type Rates struct {
	Published      float64 `json:"published"`
	PublishedBytes float64 `json:"published_bytes"`
	Delivered      float64 `json:"delivered"`
	Acknowledged   float64 `json:"acknowledged"`
	Redelivered    float64 `json:"redelivered"`
}

// Stats asks the leaders of all clusters for their counters. It waits one second at most for
// each server. It costs the servers less than Status, and its answer is bounded.
func (a *Admin) Stats(ctx context.Context, r StatsRequest) (*Stats, error) {
	request := &perdurepb.StatsRequest{Store: r.Store, Durables: uint32(min(max(r.Durables, 0), 1<<20)), Sum: r.Sum}
	call := route.RPC(perdurepb.AdminClient.Stats, request).Within(statsTimeout)
	first, err := route.Ask(ctx, a.c.router, "stats", route.Reads, call)
	if err != nil {
		return nil, err
	}
	others := make([]*perdurepb.StatsResponse, len(first.Servers))
	var asking sync.WaitGroup
	for i, server := range first.Servers {
		if server.Client != "" && server.Name != first.Server && server.Up {
			asking.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, statsTimeout)
				defer cancel()
				others[i], _, _ = route.AskAt(ctx, a.c.router, server.Client, call) // without an answer, its clusters have no leader
			})
		}
	}
	asking.Wait()
	stats := &Stats{Clusters: []ClusterStats{}}
	for _, c := range newestLeaders(first, others) {
		stats.Clusters = append(stats.Clusters, clusterStatsOf(c))
	}
	stats.ratesSince(r.Earlier)
	return stats, nil
}

// newestLeaders returns, for each cluster that the first server knows, the answer with the highest term.
func newestLeaders(first *perdurepb.StatsResponse, others []*perdurepb.StatsResponse) []*perdurepb.ClusterStats {
	clusters := slices.Clone(first.Clusters)
	at := map[string]int{}
	for i, c := range clusters {
		at[c.Name] = i
	}
	for _, other := range others {
		for _, c := range other.GetClusters() {
			if i, ok := at[c.Name]; ok && c.Term > clusters[i].Term {
				clusters[i] = c
			}
		}
	}
	return clusters
}

func clusterStatsOf(m *perdurepb.ClusterStats) ClusterStats {
	c := ClusterStats{
		Name: m.Name, Leader: m.Leader, Term: m.Term, Origin: m.Origin, Stamp: time.Duration(m.Stamp), Suspended: m.Suspended,
		Services: []ServiceLag{}, Stores: []StoreStats{},
	}
	for _, s := range m.Services {
		c.Services = append(c.Services, ServiceLag{s.Name, s.Server, s.Entries, s.Bytes})
	}
	for _, s := range m.Stores {
		store := StoreStats{
			Name: s.Name, Messages: s.Messages, Bytes: s.Bytes, Published: s.Published, PublishedBytes: s.PublishedBytes,
			Flow: flowOf(s.Flow), DurableCount: s.DurableCount, Durables: []DurableStats{}, Unwanted: s.Unwanted, UnwantedFromLinks: s.UnwantedFromLinks,
		}
		for _, d := range s.Durables {
			store.Durables = append(store.Durables, DurableStats{d.Name, d.Type, flowOf(d.Flow)})
		}
		c.Stores = append(c.Stores, store)
	}
	return c
}

func flowOf(m *perdurepb.Flow) Flow {
	due := m.GetOldestDueAge()
	if due == 0 && m.GetDelayed() == 0 { // servers of release 0.6 count every message as due
		due = m.GetOldestAge()
	}
	return Flow{
		Delayed: m.GetDelayed(), OldestDueAge: time.Duration(due),
		Pending: m.GetPending(), Unacked: m.GetUnacked(), Subscribers: m.GetSubscribers(), OldestAge: time.Duration(m.GetOldestAge()),
		Delivered: m.GetDelivered(), Acknowledged: m.GetAcknowledged(), Redelivered: m.GetRedelivered(),
		DeadLetters: m.GetDeadLetters(), Expired: m.GetExpired(),
	}
}

// ratesSince sets the rates of all stores and durables that have comparable counters in earlier.
func (s *Stats) ratesSince(earlier *Stats) {
	if earlier == nil {
		return
	}
	before := byName(earlier.Clusters, func(c *ClusterStats) string { return c.Name })
	for _, c := range s.Clusters {
		was := before[c.Name]
		if was == nil || was.Origin != c.Origin || was.Stamp >= c.Stamp {
			continue
		}
		stores := byName(was.Stores, func(s *StoreStats) string { return s.Name })
		for i := range c.Stores {
			if old := stores[c.Stores[i].Name]; old != nil {
				c.Stores[i].ratesSince(old, c.Stamp-was.Stamp)
			}
		}
	}
}

func (s *StoreStats) ratesSince(was *StoreStats, span time.Duration) {
	s.Rates = s.since(&was.Flow, span)
	s.Rates.Published, s.Rates.PublishedBytes = perSecond(was.Published, s.Published, span), perSecond(was.PublishedBytes, s.PublishedBytes, span)
	before := byName(was.Durables, func(d *DurableStats) string { return d.Name })
	for i := range s.Durables {
		if d := &s.Durables[i]; before[d.Name] != nil {
			d.Rates = d.since(&before[d.Name].Flow, span)
		}
	}
}

func (f *Flow) since(was *Flow, span time.Duration) *Rates {
	return &Rates{
		Delivered:    perSecond(was.Delivered, f.Delivered, span),
		Acknowledged: perSecond(was.Acknowledged, f.Acknowledged, span),
		Redelivered:  perSecond(was.Redelivered, f.Redelivered, span),
	}
}

// perSecond returns the rate of a counter. A counter that fell belongs to a new durable or store of the same name.
func perSecond(was, is uint64, span time.Duration) float64 {
	if is < was {
		was = 0
	}
	return float64(is-was) / span.Seconds()
}

func byName[T any](list []T, name func(*T) string) map[string]*T {
	named := make(map[string]*T, len(list))
	for i := range list {
		named[name(&list[i])] = &list[i]
	}
	return named
}
