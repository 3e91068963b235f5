package realmedit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Many programs may add endpoints at the same time. So a server merges the requests that it has into
// one revision. If another server is faster, the server merges them into the newer definition.

// endpointFile is the name of a definition that a server wrote.
const endpointFile = "perdure endpoint create"

// ensuring are the endpoints that clients of this server want. The zero value has none.
type ensuring struct {
	mu      sync.Mutex
	waiting []*ensured
	turn    chan struct{} // capacity 1: held by the request that carries out all of them
	draft   *realm.Draft  // that was applied last, or nil; the holder of turn owns it
}

// ensured is a request for an endpoint.
type ensured struct {
	request  *perdurepb.EnsureEndpointRequest
	addition *realm.Addition
	may      func() error  // checks its client again; another one may carry it out
	done     chan struct{} // closed when the result is known
	response *perdurepb.EnsureEndpointResponse
	err      error
}

func (e *ensured) end(r *perdurepb.EnsureEndpointResponse, err error) {
	e.response, e.err = r, err
	close(e.done)
}

// EnsureEndpoint implements perdurepb.AdminServer.
func (ed *Editor) EnsureEndpoint(ctx context.Context, m *perdurepb.EnsureEndpointRequest) (*perdurepb.EnsureEndpointResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	for _, name := range []string{m.GetName(), cmp.Or(m.GetStore(), m.GetName())} {
		if err := realm.ValidName(name); err != nil {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "%v", err)
		}
	}
	e := &ensured{request: m, may: func() error { return guard.StillMay(ctx) }, done: make(chan struct{}), addition: &realm.Addition{
		Endpoint: realm.Endpoint{Name: m.GetName(), Store: cmp.Or(m.GetStore(), m.GetName()), Templates: m.GetTemplates(), DefaultDurable: m.GetDefaultDurable(), Subjects: m.GetSubjects()},
		Cluster:  m.GetCluster(), Definition: m.GetDefinition(),
	}}
	turn := ed.ensuring.add(e)
	defer ed.ensuring.remove(e)
	select {
	case <-e.done:
	case <-ctx.Done():
		return nil, fault.Of(context.Cause(ctx))
	case turn <- struct{}{}:
		defer func() { <-turn }()
		select {
		case <-e.done: // the request before has done this one, too
		default:
			ed.ensure(ctx, e)
		}
	}
	return e.response, e.err
}

func (q *ensuring) add(e *ensured) (turn chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.turn == nil {
		q.turn = make(chan struct{}, 1)
	}
	q.waiting = append(q.waiting, e)
	return q.turn
}

func (q *ensuring) remove(e *ensured) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(o *ensured) bool { return o == e })
}

// like returns the requests that can be carried out together with e, which is among them.
func (q *ensuring) like(e *ensured) []*ensured {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(q.waiting), func(o *ensured) bool {
		select {
		case <-o.done:
			return true
		default:
		}
		m := o.request
		return m.GetOwner() != e.request.GetOwner() || m.GetIgnoreLock() != e.request.GetIgnoreLock() || m.GetNoWait() != e.request.GetNoWait()
	})
}

// ensure carries out a request, and with it all others that can be in the same revision. If it fails
// for a reason that may not concern the others, these try again by themselves.
func (ed *Editor) ensure(ctx context.Context, own *ensured) {
	for {
		v, changed := ed.Realm.Watch()
		current, ok := v.At(0)
		if !ok || v.Realm == nil {
			own.end(nil, fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "there is no realm definition yet; apply one with perdure realm apply FILE"))
			return
		}
		var list []*ensured
		var additions []*realm.Addition
		for _, e := range ed.ensuring.like(own) {
			lacks, err := v.Realm.Lacks(e.addition)
			switch refused := e.may(); {
			case refused != nil:
				e.end(nil, refused)
			case err != nil:
				e.end(nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%v", err))
			case !lacks:
				e.end(&perdurepb.EnsureEndpointResponse{Revision: v.Revision, KnowsSubjects: true}, nil)
			case slices.ContainsFunc(additions, func(a *realm.Addition) bool { return a.Name == e.addition.Name }):
				// Another client wants the same name. It is compared when the realm has that endpoint.
			default:
				if len(e.addition.Templates) == 0 {
					e.addition.Templates = []string{realm.BuiltinStandard, realm.BuiltinShared}
				}
				e.addition.SafeDefaults = v.Level >= catalog.LevelSafe
				list, additions = append(list, e), append(additions, e.addition)
			}
		}
		select {
		case <-own.done:
			return
		default:
		}
		present, err := ed.ensuring.draftOf(current.Document)
		if err != nil {
			own.end(nil, notExtended(err))
			return
		}
		next, err := present.Extend(additions)
		if err != nil && len(list) > 1 {
			// One of them is wrong. Each gets its own answer.
			list, additions = list[:1], additions[:1]
			next, err = present.Extend(additions)
		}
		if err != nil {
			list[0].end(nil, notExtended(err))
			continue
		}
		r, err := ed.apply(ctx, &perdurepb.ApplyRealmRequest{
			File: endpointFile, ExpectedRevision: v.Revision, Check: true,
			NoWait: own.request.GetNoWait(), Owner: own.request.GetOwner(), IgnoreLock: own.request.GetIgnoreLock(),
		}, candidate{read: next.Realm, document: next.Document}, false)
		f := (*fault.Fault)(nil)
		switch {
		case err == nil:
			ed.ensuring.draft = next
			for _, e := range list {
				e.end(&perdurepb.EnsureEndpointResponse{Revision: r.GetRevision(), Created: true, Warnings: r.GetWarnings(), KnowsSubjects: true}, nil)
			}
		case errors.As(err, &f) && f.Reason == perdurepb.Reason_REASON_REVISION_CONFLICT && ctx.Err() == nil:
			select {
			case <-changed: // this server has not seen the newest revision yet
			case <-time.After(realmnode.Retry):
			case <-ctx.Done():
			}
		default:
			own.end(nil, err)
			return
		}
	}
}

// draftOf returns the draft of a stored document. After an endpoint was added here, it reads nothing.
func (q *ensuring) draftOf(document []byte) (*realm.Draft, error) {
	if q.draft != nil && bytes.Equal(q.draft.Document, document) {
		return q.draft, nil
	}
	q.draft = nil
	return realm.NewDraft(endpointFile, document)
}

// notExtended returns the fault for a definition that cannot have an endpoint.
func notExtended(err error) *fault.Fault {
	f := fault.Newf(perdurepb.Reason_REASON_REALM_INVALID, "nothing was changed: %v", err)
	if wrong := (*realm.Problems)(nil); errors.As(err, &wrong) {
		f.Problems = translate.Problems(*wrong)
	}
	return f
}
