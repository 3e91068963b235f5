package admin

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// Suspension is the result of SuspendCluster.
type Suspension struct {
	// Recalled is how many messages were taken back from subscribers that had not
	// acknowledged them when suspend_grace was over. This does not raise their
	// delivery counts.
	Recalled uint64 `json:"recalled"`
}

// SuspendCluster suspends a cluster until ResumeCluster is called. A suspended
// cluster keeps all its data, delivers nothing, and refuses publishers and new
// subscribers with ErrSuspended. SuspendCluster returns when every delivered message
// is acknowledged or taken back, which takes up to the cluster's suspend_grace. It
// may be called again.
func (a *Client) SuspendCluster(ctx context.Context, cluster string) (*Suspension, error) {
	r, err := route.Ask(ctx, a.router, "suspend cluster", route.Repeats,
		route.RPC(perdurepb.AdminClient.SuspendCluster, &perdurepb.SuspendClusterRequest{Cluster: cluster}))
	if err != nil {
		return nil, err
	}
	return &Suspension{Recalled: r.Recalled}, nil
}

// ResumeCluster ends the suspension of a cluster. Waiting publishers and
// subscribers continue by themselves.
func (a *Client) ResumeCluster(ctx context.Context, cluster string) error {
	_, err := route.Ask(ctx, a.router, "resume cluster", route.Repeats,
		route.RPC(perdurepb.AdminClient.ResumeCluster, &perdurepb.ResumeClusterRequest{Cluster: cluster}))
	return err
}

// Leadership is the result of LeadCluster.
type Leadership struct {
	// Server hosts the service that leads now.
	Server string `json:"server"`
	// Preferred is another service, which the realm definition prefers. It gets the
	// leadership back when it has been up to date for 30 s. Empty if there is none.
	Preferred string `json:"preferred,omitempty"`
}

// LeadCluster moves the leadership of a cluster to one of its services. Clients continue
// with the new leader, as they do when a server stops. If the service cannot lead now, the
// error is ErrCannotLead, and leadership stays where it is.
func (a *Client) LeadCluster(ctx context.Context, cluster, service string) (*Leadership, error) {
	request := &perdurepb.LeadClusterRequest{Cluster: cluster, Service: service}
	r, err := route.Ask(ctx, a.router, "lead cluster", route.Repeats, route.RPC(perdurepb.AdminClient.LeadCluster, request))
	if err != nil {
		return nil, err
	}
	return &Leadership{Server: r.Server, Preferred: r.Preferred}, nil
}

// QuorumMember is a service of a cluster, or a core server of the realm group, as
// ForceQuorum found it.
type QuorumMember struct {
	Name   string `json:"name"`
	Server string `json:"server"`
	// State is "has its data", "may have forgotten" or "missing".
	State string `json:"state"`
	// LastTerm and LastIndex are of the last entry in its log. The most advanced log has
	// the highest term and, among those, the highest index.
	LastTerm  uint64 `json:"last_term"`
	LastIndex uint64 `json:"last_index"`
}

// ForcedQuorum says what ForceQuorum did, or would do.
type ForcedQuorum struct {
	Members []QuorumMember `json:"members"`
	// Source is the member with whose data the group continues. It is empty if none has
	// any.
	Source string `json:"source"`
	Forced bool   `json:"forced"`
}

// ForceQuorum forms a cluster again that has lost its majority, from the services that
// answer. An empty name stands for the realm group. The caller must name all services that
// are gone. Messages that only these had are lost, also confirmed ones. Without confirm,
// ForceQuorum changes nothing and says what would happen. It returns ErrForceRefused if the
// cluster needs no forced quorum.
func (a *Client) ForceQuorum(ctx context.Context, cluster string, missing []string, confirm bool) (*ForcedQuorum, error) {
	r, err := route.Ask(ctx, a.router, "force quorum", route.Repeats,
		route.RPC(perdurepb.AdminClient.ForceQuorum, &perdurepb.ForceQuorumRequest{Cluster: cluster, Missing: missing, Confirm: confirm}))
	if err != nil {
		return nil, err
	}
	out := &ForcedQuorum{Source: r.GetSource(), Forced: r.GetForced()}
	for _, m := range r.GetMembers() {
		out.Members = append(out.Members, QuorumMember{Name: m.GetName(), Server: m.GetServer(), State: m.GetState(), LastTerm: m.GetLastTerm(), LastIndex: m.GetLastIndex()})
	}
	return out, nil
}

// Switched is the result of SetReadOnly.
type Switched struct {
	// Until is when a window of the realm definition ends the state. It is zero if none does.
	Until time.Time `json:"until,omitzero"`
	// Warnings name clusters that have not applied the state yet. If something was made
	// read-write, they also say which parts around it or within it are read-only.
	Warnings []string `json:"warnings,omitempty"`
}

// SetReadOnly makes a store of a cluster read-only or read-write. Without a store, it means the
// whole cluster, and without a cluster the whole realm. A store accepts messages only if its
// cluster and the realm are read-write, too. If the realm definition has windows for the
// same part, the state ends at the next switch of a window.
//
// Something read-only refuses new messages, new durables and definitions that change it, with
// ErrReadOnly. Delivery and acknowledgements continue. SetReadOnly returns when the clusters
// have applied the state, and may be called again.
func (a *Client) SetReadOnly(ctx context.Context, cluster, store string, readOnly bool) (*Switched, error) {
	r, err := route.Ask(ctx, a.router, "set read-only", route.Repeats,
		route.RPC(perdurepb.AdminClient.SetReadOnly, &perdurepb.SetReadOnlyRequest{Cluster: cluster, Store: store, ReadOnly: readOnly}))
	if err != nil {
		return nil, err
	}
	return &Switched{Until: timeOf(r.Until), Warnings: r.Warnings}, nil
}
