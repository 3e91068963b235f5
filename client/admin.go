package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Admin reads and changes the realm, and suspends, saves and loads clusters. Requests go to any
// server, or to the leader where only the leader can answer. Temporary failures, such as a missing
// leader during an election, are retried until the client's retry duration is over or the context
// ends.
type Admin struct{ c *Client }

// Admin returns the client's administrative interface.
func (c *Client) Admin() *Admin { return &Admin{c} }

// Realm is a revision of the realm definition.
type Realm struct {
	Revision  uint64 `json:"revision"`
	Document  []byte `json:"document"`
	AppliedAt string `json:"applied_at"`
	File      string `json:"file"` // the name that ApplyRealm was given
	// Lock is the edit lock of the realm, or nil.
	Lock *RealmLock `json:"lock,omitempty"`
}

// Change is one difference between two definitions.
type Change struct {
	Path     string `json:"path"`
	Action   string `json:"action"` // create, update or delete
	Detail   string `json:"detail"`
	Destroys bool   `json:"destroys"` // stored messages are deleted
	// Holds has these messages. PlanRealm sets it, and ErrWouldDelete.
	Holds *Held `json:"holds,omitempty"`
}

// Plan lists what applying a definition would change, or has changed.
type Plan struct {
	// Revision is the current revision in a plan, and the new revision after
	// ApplyRealm.
	Revision uint64    `json:"revision"`
	Changes  []Change  `json:"changes"`
	Warnings []Problem `json:"warnings"`
	// Unfinished has the clusters that still work with an earlier revision after ApplyRealm. The warnings say why.
	Unfinished []string `json:"unfinished,omitempty"`
	// Unadministered has the clusters on which the definition does not give administer to the caller. Only PlanRealm sets it.
	Unadministered []string `json:"-"`
	// LockedOut is the caller's user, if that could not change the realm under the definition. Only PlanRealm sets it.
	LockedOut string `json:"-"`
}

// GetRealm returns the given revision of the realm definition. Revision 0 means the
// newest.
func (a *Admin) GetRealm(ctx context.Context, revision uint64) (*Realm, error) {
	r, err := ask(ctx, a.c.router, "get realm", reads, rpc(perdurepb.AdminClient.GetRealm, &perdurepb.GetRealmRequest{Revision: revision}))
	if err != nil {
		return nil, err
	}
	return &Realm{Revision: r.Revision, Document: r.Document, AppliedAt: r.AppliedAt, File: r.File, Lock: lockOf(r.Lock)}, nil
}

// PlanRealm returns what applying a definition would change, and changes nothing. Each deletion
// says how many messages it would delete.
// If the definition is invalid, the error is ErrRealmInvalid, and the Error's
// Problems list everything that is wrong. file is the name that error messages use
// for the document.
func (a *Admin) PlanRealm(ctx context.Context, document []byte, file string) (*Plan, error) {
	call := rpc(perdurepb.AdminClient.PlanRealm, &perdurepb.PlanRealmRequest{Document: document, File: file})
	r, err := ask(ctx, a.c.router, "plan realm", reads, call)
	if err != nil {
		return nil, err
	}
	return &Plan{
		Revision: r.Revision, Changes: changesOf(r.Changes), Warnings: problemsOf(r.Warnings), Unadministered: r.Unadministered,
		LockedOut: r.LockedOut,
	}, nil
}

// ApplyOption configures ApplyRealm.
type ApplyOption interface {
	applyTo(*applyRequest)
}

type applyRequest struct {
	*perdurepb.ApplyRealmRequest
	allowDelete bool
}

type applyOption func(*applyRequest)

func (f applyOption) applyTo(r *applyRequest) { f(r) }

// IfRevision applies the definition only if the newest revision is the given one;
// otherwise the error is ErrRevisionConflict. Revision 0 means that no definition
// has been applied yet.
func IfRevision(revision uint64) ApplyOption {
	return applyOption(func(r *applyRequest) { r.Check, r.ExpectedRevision = true, revision })
}

// NoWait makes ApplyRealm return as soon as the realm has changed, without waiting
// until every cluster has applied the change.
func NoWait() ApplyOption {
	return applyOption(func(r *applyRequest) { r.NoWait = true })
}

// ApplyRealm replaces the whole realm definition. Stores and durables that the new definition omits
// are deleted. If that or a tighter rule would delete messages, or a leader does not answer to count them,
// the error is ErrWouldDelete, and its Deletes say what would be deleted. The option AllowDelete allows that.
// A definition that omits the section security of the realm needs the option AllowOpen.
//
// ApplyRealm returns when every affected cluster has applied the change. Shortly before ctx ends,
// it returns with a warning for each cluster that has not. If an affected cluster is suspended, it
// returns an error. If the connection breaks, ApplyRealm sends the definition again, which changes
// nothing more; with IfRevision it returns ErrOutcomeUnknown instead.
func (a *Admin) ApplyRealm(ctx context.Context, document []byte, file string, opts ...ApplyOption) (*Plan, error) {
	request := &applyRequest{ApplyRealmRequest: &perdurepb.ApplyRealmRequest{Document: document, File: file}}
	for _, o := range opts {
		o.applyTo(request)
	}
	does := repeats
	if request.Check {
		does = once
	}
	call := rpc(perdurepb.AdminClient.ApplyRealmKeeping, request.ApplyRealmRequest)
	if request.allowDelete {
		call = rpc(perdurepb.AdminClient.ApplyRealm, request.ApplyRealmRequest)
	}
	r, err := ask(ctx, a.c.router, "apply realm", does, call)
	if err != nil {
		return nil, err
	}
	return &Plan{Revision: r.Revision, Changes: changesOf(r.Changes), Warnings: problemsOf(r.Warnings), Unfinished: r.Unfinished}, nil
}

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
func (a *Admin) SuspendCluster(ctx context.Context, cluster string) (*Suspension, error) {
	r, err := ask(ctx, a.c.router, "suspend cluster", repeats, rpc(perdurepb.AdminClient.SuspendCluster, &perdurepb.SuspendClusterRequest{Cluster: cluster}))
	if err != nil {
		return nil, err
	}
	return &Suspension{Recalled: r.Recalled}, nil
}

// ResumeCluster ends the suspension of a cluster. Waiting publishers and
// subscribers continue by themselves.
func (a *Admin) ResumeCluster(ctx context.Context, cluster string) error {
	_, err := ask(ctx, a.c.router, "resume cluster", repeats, rpc(perdurepb.AdminClient.ResumeCluster, &perdurepb.ResumeClusterRequest{Cluster: cluster}))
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
func (a *Admin) LeadCluster(ctx context.Context, cluster, service string) (*Leadership, error) {
	request := &perdurepb.LeadClusterRequest{Cluster: cluster, Service: service}
	r, err := ask(ctx, a.c.router, "lead cluster", repeats, rpc(perdurepb.AdminClient.LeadCluster, request))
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
func (a *Admin) ForceQuorum(ctx context.Context, cluster string, missing []string, confirm bool) (*ForcedQuorum, error) {
	r, err := ask(ctx, a.c.router, "force quorum", repeats,
		rpc(perdurepb.AdminClient.ForceQuorum, &perdurepb.ForceQuorumRequest{Cluster: cluster, Missing: missing, Confirm: confirm}))
	if err != nil {
		return nil, err
	}
	out := &ForcedQuorum{Source: r.GetSource(), Forced: r.GetForced()}
	for _, m := range r.GetMembers() {
		out.Members = append(out.Members, QuorumMember{Name: m.GetName(), Server: m.GetServer(), State: m.GetState(), LastTerm: m.GetLastTerm(), LastIndex: m.GetLastIndex()})
	}
	return out, nil
}

// StopServer stops a server as SIGTERM does: the server hands over leadership and
// ends. StopServer returns when the server begins to stop.
func (a *Admin) StopServer(ctx context.Context, server string) error {
	_, err := ask(ctx, a.c.router, "stop server", repeats, rpc(perdurepb.AdminClient.StopServer, &perdurepb.StopServerRequest{Server: server}))
	return err
}

func changesOf(pbs []*perdurepb.Change) []Change {
	var changes []Change
	for _, c := range pbs {
		changes = append(changes, Change{Path: c.Path, Action: c.Action, Detail: c.Detail, Destroys: c.Destroys, Holds: heldOf(c)})
	}
	return changes
}
