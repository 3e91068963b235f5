package httpapi

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// defaultFile is the name of a definition in messages and in the history, unless the request gives one.
const defaultFile = "http-api"

// revision returns a revision of the realm definition. 0 means the newest, which is empty if none was applied.
func (c *call) revision(ctx context.Context, number uint64) (*admin.Realm, error) {
	found, err := c.admin.GetRealm(ctx, number)
	if number == 0 && errors.Is(err, client.ErrInvalidArgument) {
		return &admin.Realm{}, nil
	}
	return found, err
}

// shownRealm has the document as text.
type shownRealm struct {
	*admin.Realm
	Document string `json:"document"`
}

func getRealm(ctx context.Context, c *call) (_ *shownRealm, err error) {
	var revision uint64
	if text := c.name("revision"); c.r.PathValue("revision") != "" {
		if revision, err = strconv.ParseUint(text, 10, 64); err != nil || revision == 0 {
			return nil, httpjson.Invalid("%.40q is not a revision; revisions begin with 1", text)
		}
	}
	found, err := c.revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	return &shownRealm{found, string(found.Document)}, nil
}

type revisionList struct {
	Revisions []admin.RealmRevision `json:"revisions"`
}

func listRevisions(ctx context.Context, c *call) (revisionList, error) {
	list, err := c.admin.RealmHistory(ctx, c.Limit())
	return revisionList{httpjson.ListOf(list)}, err
}

func (c *call) file() string { return cmp.Or(c.Text("file"), defaultFile) }

// document returns the definition of a request as servers take it, and its problems. It is nil if the
// definition has errors.
func (c *call) document() (document []byte, problems []client.Problem) {
	r, document, err := realm.ReadOffline(c.file(), []byte(c.Text("document")))
	var found []realm.Problem
	var all *realm.Problems
	switch {
	case err == nil:
		found = r.Warnings()
	case errors.As(err, &all):
		document, found = nil, *all
	default:
		document, found = nil, []realm.Problem{{Path: "document", Message: httpjson.Plain(err)}}
	}
	for _, p := range found {
		problems = append(problems, client.Problem{Line: p.Line, Column: p.Column, Path: p.Path, Message: p.Message, Warning: p.Warning})
	}
	return document, httpjson.ListOf(problems)
}

// validDocument is document for routes that refuse a definition with errors.
func (c *call) validDocument() ([]byte, error) {
	document, problems := c.document()
	if document == nil {
		f := httpjson.Failuref("REALM_INVALID", "the definition is not valid; correct its problems")
		f.Problems = problems
		return nil, f
	}
	return document, nil
}

type validation struct {
	Problems []client.Problem `json:"problems"`
	Valid    bool             `json:"valid"`
}

func validateRealm(_ context.Context, c *call) (validation, error) {
	document, problems := c.document()
	return validation{problems, document != nil}, nil
}

func planRealm(ctx context.Context, c *call) (*client.Plan, error) {
	document, err := c.validDocument()
	if err != nil {
		return nil, err
	}
	return shownPlan(c.admin.PlanRealm(ctx, document, c.file()))
}

func applyRealm(ctx context.Context, c *call) (*client.Plan, error) {
	document, err := c.validDocument()
	if err != nil {
		return nil, err
	}
	options := []client.ApplyOption{client.AsOwner(c.Text("owner"))}
	if c.Has("expected_revision") {
		options = append(options, client.IfRevision(uint64(httpjson.Value[int](c.Params, "expected_revision"))))
	}
	if c.Flag("allow_delete") {
		options = append(options, client.AllowDelete())
	}
	if c.Flag("allow_open") {
		options = append(options, client.AllowOpen())
	}
	if c.Flag("ignore_lock") {
		options = append(options, client.IgnoreLock())
	}
	return shownPlan(c.admin.ApplyRealm(ctx, document, c.file(), options...))
}

func shownPlan(p *client.Plan, err error) (*client.Plan, error) {
	if err != nil {
		return nil, err
	}
	p.Changes, p.Warnings = httpjson.ListOf(p.Changes), httpjson.ListOf(p.Warnings)
	return p, nil
}

type raisedLevels struct {
	Raised []admin.Raised `json:"raised"`
}

func upgradeRealm(ctx context.Context, c *call) (*raisedLevels, error) {
	done, err := c.admin.RaiseLevels(ctx)
	result := &raisedLevels{httpjson.ListOf(done)}
	if err != nil {
		return nil, after(err, result, len(done) > 0)
	}
	return result, nil
}
