package client

import (
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// unavailableAfter is how long no leader has to answer until a store counts as unavailable.
// Elections are usually shorter.
const unavailableAfter = time.Second

// outlook is what the client has told the program about clusters and stores. It makes events
// of the differences to what the leaders say now. It does no I/O.
type outlook struct {
	clusters  map[uint64]*clusterOutlook // by id
	endpoints map[string]*endpointOutlook
}

type clusterOutlook struct {
	leader    string
	term      uint64
	epoch     uint32
	suspended bool
}

type endpointOutlook struct {
	cluster, store string // as far as they are known
	id             uint64 // of the cluster
	leader         string // address that answered last
	silent         time.Time
	unavailable    bool
	epoch          uint32
	readOnly       bool
}

func newOutlook() *outlook {
	return &outlook{clusters: map[uint64]*clusterOutlook{}, endpoints: map[string]*endpointOutlook{}}
}

func (o *outlook) of(endpoint string) *endpointOutlook {
	e := o.endpoints[endpoint]
	if e == nil {
		e = &endpointOutlook{}
		o.endpoints[endpoint] = e
	}
	return e
}

// missing takes note that no leader has answered for an endpoint.
func (o *outlook) missing(endpoint string, now time.Time, why error) []Event {
	e := o.of(endpoint)
	if e.silent.IsZero() {
		e.silent = now
	}
	if e.unavailable || now.Sub(e.silent) < unavailableAfter {
		return nil
	}
	e.unavailable = true
	return []Event{{
		Name: EventUnavailable, Reason: ReasonUnavailable, Endpoint: endpoint, Store: e.store, Cluster: e.cluster,
		Message: sentence(why, "endpoint %q is unavailable", endpoint),
	}}
}

// answered takes what the leader says about the store of an endpoint. Servers of earlier
// versions do not tell their state, only who leads.
func (o *outlook) answered(endpoint string, r *perdurepb.ResolveResponse) (events []Event) {
	state, leader := r.GetState(), r.GetLeader()
	c := o.clusters[r.ClusterId]
	if c == nil {
		c = &clusterOutlook{leader: leader.Server}
		o.clusters[r.ClusterId] = c
	}
	if state == nil {
		state = &perdurepb.StoreState{Term: c.term, Epoch: c.epoch, Suspended: c.suspended, ReadOnly: o.of(endpoint).readOnly}
	}
	if state.Epoch < c.epoch || state.Epoch == c.epoch && state.Term < c.term {
		return nil // it was deposed, and does not know it yet
	}
	c.term, c.epoch = state.Term, state.Epoch
	add := func(name, reason, format string, args ...any) {
		events = append(events, Event{Name: name, Reason: reason, Cluster: r.Cluster, Server: leader.Server, Message: fmt.Sprintf(format, args...)})
	}
	if leader.Server != c.leader {
		add(EventLeaderChanged, "", "server %s leads cluster %q now; before, server %s did", leader.Server, r.Cluster, c.leader)
		c.leader = leader.Server
	}
	if state.Suspended != c.suspended {
		if c.suspended = state.Suspended; c.suspended {
			add(EventSuspended, "", "cluster %q is suspended", r.Cluster)
		} else {
			add(EventResumed, "", "cluster %q was resumed", r.Cluster)
		}
	}
	before := len(events)
	o.of(endpoint).answered(r, state, add)
	for i := before; i < len(events); i++ {
		events[i].Endpoint, events[i].Store = endpoint, r.Store
	}
	return events
}

// answered adds the events about the store of the endpoint.
func (e *endpointOutlook) answered(r *perdurepb.ResolveResponse, state *perdurepb.StoreState, add func(name, reason, format string, args ...any)) {
	if e.cluster == "" || e.id != r.ClusterId {
		e.epoch = state.Epoch
	}
	switch {
	case state.Epoch > e.epoch+state.LosslessEpochs:
		add(EventAvailable, ReasonAvailableAfterDataLoss, "store %q is available, but its cluster was formed again: messages may be lost", r.Store)
	case e.unavailable:
		add(EventAvailable, ReasonAvailable, "store %q is available again", r.Store)
	}
	e.cluster, e.id, e.store = r.Cluster, r.ClusterId, r.Store
	e.leader, e.epoch = r.GetLeader().GetAddress(), state.Epoch
	e.silent, e.unavailable = time.Time{}, false
	if state.ReadOnly != e.readOnly {
		if e.readOnly = state.ReadOnly; e.readOnly {
			add(EventReadOnly, "", "store %q accepts no messages: %s", r.Store, state.ReadOnlyWhy)
		} else {
			add(EventReadWrite, "", "store %q accepts messages again", r.Store)
		}
	}
}
