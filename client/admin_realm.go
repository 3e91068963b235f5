package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// DeleteOption is an option of ApplyRealm and ChangeDurable.
type DeleteOption struct{}

// AllowDelete lets ApplyRealm or ChangeDurable delete messages. Without it, such a call changes nothing, and
// fails with ErrWouldDelete.
func AllowDelete() DeleteOption { return DeleteOption{} }

func (DeleteOption) applyTo(r *applyRequest) { r.allowDelete = true }

func (DeleteOption) applySubscribe(*subscribeConfig) {} // only ChangeDurable looks for it

// KeepMessages names the default of ApplyRealm, which deletes messages only with [AllowDelete].
func KeepMessages() ApplyOption { return applyOption(func(*applyRequest) {}) }

// AllowOpen lets ApplyRealm remove the section security, so that everyone who can connect may do
// everything. Without this option, ApplyRealm refuses such a definition with ErrWouldOpen.
func AllowOpen() ApplyOption {
	return applyOption(func(r *applyRequest) { r.AllowOpen = true })
}

// EditOption configures ApplyRealm, ChangeCoreServers and RemoveServer while the realm has an edit lock.
type EditOption struct {
	Owner      string
	IgnoreLock bool
}

// AsOwner makes a change in the name of an owner of the edit lock: see LockRealm.
func AsOwner(owner string) EditOption { return EditOption{Owner: owner} }

// IgnoreLock makes a change although another owner holds the edit lock. The lock remains.
func IgnoreLock() EditOption { return EditOption{IgnoreLock: true} }

func (o EditOption) applyTo(r *applyRequest) {
	if o.IgnoreLock {
		r.IgnoreLock = true
	} else {
		r.Owner = o.Owner
	}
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
	does := route.Repeats
	if request.Check {
		does = route.Once
	}
	call := route.RPC(perdurepb.AdminClient.ApplyRealmKeeping, request.ApplyRealmRequest)
	if request.allowDelete {
		call = route.RPC(perdurepb.AdminClient.ApplyRealm, request.ApplyRealmRequest)
	}
	r, err := route.Ask(ctx, a.c.router, "apply realm", does, call)
	if err != nil {
		return nil, err
	}
	return &Plan{Revision: r.Revision, Changes: clienterr.ChangesOf(r.Changes), Warnings: clienterr.ProblemsOf(r.Warnings), Unfinished: r.Unfinished}, nil
}

// Endpoint is an endpoint that EnsureEndpoint creates.
type Endpoint struct {
	Name  string
	Store string // that it leads to; empty: one with the name of the endpoint
	// Cluster gets the store if it does not exist. Empty: it must exist.
	Cluster string
	// Definition describes a store that is created: the keys of a store in the realm definition,
	// without its name, such as "retention: {time: 24h}". It does not change a store that exists.
	Definition string
	// Templates say which durables clients can create. The default is a standard and a shared one.
	Templates      []string
	DefaultDurable string
	// Subjects are the patterns of the subjects that lead to the endpoint: see Client.PublishTo.
	Subjects []string
}

// EnsureEndpoint adds an endpoint to the realm definition, and its store if that is missing. The rest of
// the definition stays as it is, with its comments. EnsureEndpoint reports whether the endpoint did not
// exist before. If it exists with other properties, the error is ErrInvalidArgument. Many callers do
// not conflict: the servers merge their changes.
//
// Of the options, NoWait and those about the edit lock are useful here.
func (a *Admin) EnsureEndpoint(ctx context.Context, e Endpoint, opts ...ApplyOption) (created bool, err error) {
	edit := &applyRequest{ApplyRealmRequest: &perdurepb.ApplyRealmRequest{}}
	for _, o := range opts {
		o.applyTo(edit)
	}
	if edit.Check {
		return false, clienterr.Refusal(ErrInvalidArgument, nil, "EnsureEndpoint cannot depend on a revision")
	}
	r, err := route.Ask(ctx, a.c.router, "create endpoint", route.Repeats, route.RPC(perdurepb.AdminClient.EnsureEndpoint, &perdurepb.EnsureEndpointRequest{
		Name: e.Name, Store: e.Store, Cluster: e.Cluster, Templates: e.Templates, DefaultDurable: e.DefaultDurable, Definition: e.Definition,
		NoWait: edit.NoWait, Owner: edit.Owner, IgnoreLock: edit.IgnoreLock, Subjects: e.Subjects,
	}))
	return r.GetCreated(), err
}
