package amqpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// Tools change users, permissions and virtual hosts one by one, and often ten at once. The realm definition stays the only owner of all three.
//
// So each change reads the newest definition, edits it, and applies it on the condition of that revision. The invariant: no change overwrites another.
// For example, Terraform creates two users through two servers. The realm refuses the second revision, and that server edits the new definition again.
// The requests at one server take turns, so that they do not refuse each other.

// author names the revisions of the API in the history of the realm.
const author = "management API"

// changesRealm reports whether the route may edit the realm definition.
func (r *route) changesRealm() bool {
	return !strings.HasPrefix(r.pattern, "GET ") && slices.Contains(r.needs, realm.MayWriteRealm) || r.pattern == "PUT /vhosts/{name}"
}

// provision runs a change in the request's turn, and writes it to the audit log. Its client is open.
func (c *call) provision(action, name string, change func() (any, error)) (any, error) {
	if c.host.Definition().Security == nil {
		return nil, refusef(http.StatusMethodNotAllowed,
			"the realm has no section security, so the API changes no users, permissions or virtual hosts; use perdure realm edit")
	}
	if err := c.host.AwaitsData(); err != nil { // a new revision would end the wait
		return nil, failedf("%s", httpjson.Describe(err).Message)
	}
	select {
	case c.editing <- struct{}{}:
		defer func() { <-c.editing }()
	case <-c.ctx.Done():
		return nil, failedf("nothing was changed: other changes of the realm have taken too long; try again")
	}
	if err := c.hold(editBytes); err != nil {
		return nil, err
	}
	if _, err := c.client(); err != nil {
		return nil, err
	}
	answer, err := change()
	if own, ok := errors.AsType[*refusal](err); ok {
		c.host.RecordFailure(c.who, action, name, strings.ToUpper(own.kind()))
	} else {
		c.host.Record(c.who, action, name, err)
	}
	return answer, err
}

// newest returns the newest definition, and its text after an edit. That is nil if the edit changes nothing.
func (c *call) newest(edit func(*realm.Realm) error) (now *admin.Realm, edited []byte, err error) {
	if err := c.currentRealm(); err != nil {
		return nil, nil, err
	}
	now, err = admin.New(c.own).GetRealm(c.ctx, 0)
	if err != nil {
		return nil, nil, err
	}
	edited, err = realm.EditAccess(author, now.Document, func(r *realm.Realm) error {
		if r.Security == nil {
			return refusef(http.StatusConflict, "nothing was changed: the realm has just lost its section security")
		}
		return edit(r)
	})
	_, conflict := errors.AsType[*rabbit.ConflictError](err)
	_, refused := errors.AsType[*refusal](err)
	switch {
	case err == nil, refused:
	case errors.Is(err, rabbit.ErrMissing):
		err = errNotFound
	case conflict:
		err = refusef(http.StatusConflict, "%v", err)
	default:
		err = invalidf("nothing was changed: %.1000s", err)
	}
	return now, edited, err
}

// edit applies an edit to the newest definition. It may call edit several times.
func (c *call) edit(edit func(*realm.Realm) error, options ...client.ApplyOption) error {
	for {
		now, edited, err := c.newest(edit)
		if err != nil || edited == nil {
			return err
		}
		// A cluster without a leader must not delay a revocation.
		_, err = c.apply(edited, author, append(options, client.IfRevision(now.Revision), client.NoWait())...)
		if !errors.Is(err, client.ErrRevisionConflict) {
			return err
		}
	}
}

func (c *call) apply(document []byte, file string, options ...client.ApplyOption) (*client.Plan, error) {
	ctx, cancel := context.WithTimeout(c.ctx, requestTime)
	defer cancel()
	plan, err := c.own.Admin().ApplyRealm(ctx, document, file, options...)
	if e, ok := errors.AsType[*client.Error](err); ok && len(e.Problems) > 0 {
		return nil, refusef(http.StatusConflict, "nothing was changed: %s: %s", e.Problems[0].Path, e.Problems[0].Message)
	}
	if err == nil {
		_ = c.currentRealm() // otherwise this server learns of the change a moment later
	}
	return plan, httpjson.Doubtful(err)
}

// currentRealm waits until this server's definition has each change that was confirmed before.
func (c *call) currentRealm() error {
	if err := c.host.AwaitDefinition(c.ctx); err != nil {
		return failedf("%s", httpjson.Describe(err).Message)
	}
	return nil
}

// putStatus returns the answer to a PUT.
func putStatus(existed bool) int {
	if existed {
		return http.StatusNoContent
	}
	return http.StatusCreated
}
